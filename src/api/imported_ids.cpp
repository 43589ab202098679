// Collects the ids of imported factors (see imported_ids.hpp).
#include "api/imported_ids.hpp"

#include <charconv>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/base/ids.hpp"

namespace concerto {

void ImportedIds::add(std::string_view text) {
  std::int64_t number = 0;
  std::from_chars(text.data(), text.data() + text.size(), number);
  !keeps_type_&& std::to_string(number) == text ? add_number(number) : add_name(std::string(text));
}

void ImportedIds::add(const data::Cells& cells, std::size_t row, const std::string& where) {
  if (keeps_type_ || cells.holds_numbers()) ids_.type = cells.holds_numbers() ? IdType::kInteger : IdType::kString;
  if (std::int64_t number = 0; cells.read_integer(row, number)) return add_number(number);
  const std::string text = cells.is_text() ? std::string(cells.text(row)) : cells.to_text(row);
  if (text.empty()) {
    throw Error(ErrorCode::kBadInput, fmt::format("the id at position {} is missing or empty", ids_.values.size()),
                where);
  }
  if (cells.is_real()) {
    throw Error(ErrorCode::kBadInput, text + " is fractional or too large to be exact; pass ids as integers or strings",
                where);
  }
  add(text);
}

void ImportedIds::add_number(std::int64_t number) {
  if (!ids_.names.empty() || number < 0 || number >= kNoRow) return add_name(std::to_string(number));
  ids_.values.push_back(static_cast<std::uint32_t>(number));
}

void ImportedIds::add_name(std::string name) {
  for (std::size_t row = ids_.names.size(); row < ids_.values.size(); ++row)
    ids_.names.push_back(std::to_string(std::exchange(ids_.values[row], static_cast<std::uint32_t>(row))));
  ids_.values.push_back(static_cast<std::uint32_t>(ids_.names.size()));
  ids_.names.push_back(std::move(name));
}

}  // namespace concerto
