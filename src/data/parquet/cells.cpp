// Views of Arrow arrays, and the text of their cells.
#include "data/parquet/cells.hpp"

#include <algorithm>
#include <chrono>

#include <fmt/format.h>

namespace concerto::data {
namespace {

Cells::Type type_of_format(std::string_view format) {
  if (format == "l") return Cells::Type::kInteger;
  if (format == "f") return Cells::Type::kFloat;
  if (format == "g") return Cells::Type::kDouble;
  return format.starts_with("tsu") ? Cells::Type::kMicroseconds : Cells::Type::kText;
}

std::string date_text(std::int64_t microseconds) {
  constexpr std::int64_t kFarthest = 200'000'000'000'000'000;  // about the year 8300, which is rejected as a time too
  const std::chrono::sys_time<std::chrono::microseconds> time{
      std::chrono::microseconds(std::clamp(microseconds, -kFarthest, kFarthest))};
  const auto day = std::chrono::floor<std::chrono::days>(time);
  const std::chrono::year_month_day date(day);
  const std::chrono::hh_mm_ss clock(time - day);
  std::string text = fmt::format("{:04}-{:02}-{:02} {:02}:{:02}:{:02}", static_cast<int>(date.year()),
                                 static_cast<unsigned>(date.month()), static_cast<unsigned>(date.day()),
                                 clock.hours().count(), clock.minutes().count(), clock.seconds().count());
  if (clock.subseconds().count() != 0) text += fmt::format(".{:06}", clock.subseconds().count());
  return text;
}

}  // namespace

Cells::Cells(const arrow::Array& array, std::string_view format)
    : type_(type_of_format(format)),
      first_(static_cast<std::size_t>(array.offset)),
      validity_(array.null_count == 0 ? nullptr : static_cast<const std::uint8_t*>(array.buffers[0])),
      values_(array.buffers[1]),
      characters_(type_ == Type::kText ? static_cast<const char*>(array.buffers[2]) : nullptr) {}

std::string Cells::written(std::size_t row) const {
  if (is_null(row)) return {};
  switch (type_) {
    case Type::kInteger:
      return std::to_string(number<std::int64_t>(row));
    case Type::kFloat:
      return fmt::format("{}", number<float>(row));
    case Type::kDouble:
      return fmt::format("{}", number<double>(row));
    case Type::kMicroseconds:
      return date_text(number<std::int64_t>(row));
    case Type::kText:
      break;
  }
  std::string_view cell = text(row);
  cell.remove_prefix(std::min(cell.find_first_not_of(" \t"), cell.size()));
  return std::string(cell.substr(0, cell.find_last_not_of(" \t") + 1));
}

}  // namespace concerto::data
