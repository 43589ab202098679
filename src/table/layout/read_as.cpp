// Formats a one-line description of how a data file was interpreted.
#include <array>
#include <utility>

#include <fmt/format.h>

#include "table/layout/columns.hpp"
#include "table/reader.hpp"
#include "table/text/text_fields.hpp"

namespace concerto {
namespace {

std::string separator_name(const std::string& separator) {
  static constexpr std::array<std::pair<std::string_view, const char*>, 4> kNames = {
      {{",", "comma"}, {";", "semicolon"}, {"\t", "tab"}, {" ", "space"}}};
  for (const auto& [text, name] : kNames) {
    if (separator == text) return name;
  }
  return separator;
}

}  // namespace

std::string describe(const ReadAs& read_as) {
  if (read_as.encoding.empty()) return {};

  const char* const named = read_as.is_parquet ? "Parquet" : read_as.is_frame ? "table" : "JSON lines";
  std::string text = read_as.separator.empty() ? named
                                               : fmt::format("{}-separated, {}", separator_name(read_as.separator),
                                                             read_as.has_header ? "header" : "no header");
  if (read_as.encoding != "UTF-8") text += ", " + data::on_one_line(read_as.encoding);
  if (read_as.is_by_position) text += ", columns by position";
  std::string first;
  for (const auto& [kind, name, member, place] : data::kRoles) {
    const std::string& column = read_as.columns.*member;
    if (column.empty()) continue;
    const char* const role = member == &ColumnNames::value && !read_as.columns.event.empty() ? "event" : name;
    text += fmt::format(", {} = {}{}", role, read_as.has_header ? "" : "column ", data::on_one_line(column));
    first += fmt::format("{}{} {}", first.empty() ? "" : ", ", role, data::on_one_line(read_as.first.*member));
  }
  if (read_as.item_separator != '\0') text += fmt::format(R"(, items split at "{}")", read_as.item_separator);
  if (!read_as.ignored.empty()) {
    constexpr std::size_t kMostNamed = 10;
    std::string ignored;
    for (std::size_t index = 0; index < read_as.ignored.size() && index < kMostNamed; ++index) {
      ignored += (index == 0 ? "" : ", ") + data::on_one_line(read_as.ignored[index]);
    }
    if (read_as.ignored.size() > kMostNamed) ignored += ", ...";
    text += fmt::format(" (ignored: {})", ignored);
  }
  if (!read_as.date_order.empty()) text += ", date order = " + read_as.date_order;
  text += "; first interaction: " + first;
  const auto append_lines = [&](std::uint64_t count, const char* what) {
    if (count > 0) text += fmt::format("; {} line{} {}", count, count == 1 ? "" : "s", what);
  };
  append_lines(read_as.lines_above, "skipped before the data");
  append_lines(read_as.skipped_lines, "skipped because of missing or unreadable fields");
  append_lines(read_as.skipped_events, "skipped because of the event type");
  return text;
}

}  // namespace concerto
