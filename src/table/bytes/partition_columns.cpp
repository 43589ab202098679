// Appends partition values to delimited lines and to JSON lines.
#include "table/bytes/partition_columns.hpp"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "base/delimited.hpp"
#include "table/layout/dialect.hpp"
#include "table/layout/header.hpp"
#include "table/layout/sample.hpp"

namespace concerto::data {
namespace {

std::string json_string(std::string_view text) {
  std::string quoted = "\"";
  for (const char letter : text) {
    const bool is_special = letter == '"' || letter == '\\' || static_cast<unsigned char>(letter) < ' ';
    quoted += is_special ? fmt::format("\\u{:04x}", static_cast<int>(letter)) : std::string(1, letter);
  }
  return quoted + '"';
}

/// Escapes a value for a format without quoting. Separators and control characters become %XX, as in Hive.
std::string escape_unquoted_field(std::string_view text, char separator) {
  if (text.empty() && separator == ' ') return "NULL";
  std::string field;
  for (const char letter : text) {
    const bool is_special = letter == separator || static_cast<unsigned char>(letter) < ' ';
    field += is_special ? fmt::format("%{:02X}", static_cast<int>(letter)) : std::string(1, letter);
  }
  return field;
}

std::string_view strip_carriage_return(std::string_view line) {
  return line.substr(0, line.size() - (line.ends_with('\r') ? 1 : 0));
}

}  // namespace

PartStyle style_of_part(std::string_view head, const std::string& separator, HeaderLine header) {
  if (head.starts_with('{')) return {};
  const std::vector<std::string_view> lines = sample_lines(head, head.find('\n') == std::string_view::npos, 0).text;
  if (lines.empty()) return {Delimiter::kComma, {}};
  Delimiter delimiter = separator.empty() ? detect_delimiter(lines) : parse_separator(separator, lines);
  std::vector<Fields> fields = split_lines(lines, delimiter);
  if (fields.front().size() == 1 && separator.empty()) delimiter = Delimiter::kComma;
  const bool has_header = header == HeaderLine::kYes || (header == HeaderLine::kAuto && is_header(fields));
  return {delimiter, has_header ? std::string(strip_carriage_return(lines.front())) : std::string()};
}

PartitionColumns::PartitionColumns(std::unique_ptr<ByteSource> text, PartStyle style,
                                   const std::vector<Partition>& partitions)
    : ConvertingSource(std::move(text)), style_(std::move(style)) {
  for (const Partition& partition : partitions) {
    if (!style_.delimiter) {
      values_ += fmt::format(",{}:{}", json_string(partition.name), json_string(partition.value));
      continue;
    }
    const std::string_view mark = delimiter_text(*style_.delimiter);
    const auto field = [&](const std::string& plain) {
      return std::string(mark) + (has_quotes(*style_.delimiter) ? delimited_field(plain, mark.front())
                                                                : escape_unquoted_field(plain, mark.front()));
    };
    Fields header;
    split_fields(style_.header, *style_.delimiter, header);
    if (std::ranges::count(header, partition.name) > 0) continue;  // Some writers also keep the column in the files.
    names_ += field(partition.name);
    values_ += field(partition.value);
  }
}

void PartitionColumns::append_line(std::string_view line, std::string& text) const {
  line = strip_carriage_return(line);
  const std::size_t end = style_.delimiter ? line.size() : std::min(line.rfind('}'), line.size());
  text += line.substr(0, end);
  if (line.find_first_not_of(" \t{}") != std::string_view::npos) text += line == style_.header ? names_ : values_;
  text += line.substr(end);
  text += '\n';
}

void PartitionColumns::convert(std::string& text) {
  constexpr std::size_t kPieceBytes = std::size_t{1} << 16U;
  while (text.empty() && !at_end_) {
    const std::size_t kept = waiting_.size();
    waiting_.resize(kept + std::max(kPieceBytes, kept));
    waiting_.resize(kept + source().read(waiting_.data() + kept, waiting_.size() - kept));
    at_end_ = waiting_.size() == kept;
    if (at_end_ && !waiting_.empty() && !waiting_.ends_with('\n')) waiting_ += '\n';
    std::string_view rest = waiting_;
    const bool may_quote =
        style_.delimiter && has_quotes(*style_.delimiter) && rest.find('"') != std::string_view::npos;
    for (;;) {
      const std::size_t end = may_quote ? quoted_line_end(rest, *style_.delimiter, at_end_) : rest.find('\n');
      if (end == std::string_view::npos) break;
      append_line(rest.substr(0, end), text);
      rest.remove_prefix(end + 1);
    }
    waiting_.erase(0, waiting_.size() - rest.size());
  }
}

}  // namespace concerto::data
