// Splitting by each delimiter, and quoting.
#include "table/text/text_fields.hpp"

#include <algorithm>
#include <array>

#include <fmt/format.h>

#include "table/text/ids.hpp"

namespace concerto::data {
namespace {

constexpr std::size_t kMostQuotedBytes = std::size_t{1} << 20U;

/// Does a line or a field end at `place`?
bool is_end(std::string_view text, std::size_t place, char delimiter) {
  if (place >= text.size() || text[place] == delimiter || text[place] == '\n') return true;
  return text[place] == '\r' && (place + 1 == text.size() || text[place + 1] == '\n');
}

/// Whether the content of a quoted field is JSON with doubled quotes. Its backslashes then belong to the JSON.
bool is_json_with_doubled_quotes(std::string_view content) {
  const std::size_t start = content.find_first_not_of("[{");
  return start > 0 && start != std::string_view::npos && content.substr(start).starts_with(R"("")");
}

/// The length of a quoted field at the beginning of `rest`, blanks around it included, or 0 if none is properly closed
/// before a delimiter or the end. Between spaces a blank ends the field.
std::size_t quoted_length(std::string_view rest, char delimiter) {
  const std::string_view blanks = delimiter == '\t' ? " " : " \t";
  const std::size_t open = delimiter == ' ' ? 0 : rest.find_first_not_of(blanks);
  if (open == std::string_view::npos || open >= rest.size() || rest[open] != '"') return 0;
  // Where the field ends if the quote at `close` closes it, else 0.
  const auto end_at = [&](std::size_t close) -> std::size_t {
    const std::size_t next =
        delimiter == ' ' ? close + 1 : std::min(rest.find_first_not_of(blanks, close + 1), rest.size());
    return is_end(rest, next, delimiter) || (delimiter == ' ' && rest[next] == '\t') ? next : 0;
  };
  for (std::size_t close = rest.find('"', open + 1); close != std::string_view::npos;) {
    const bool is_doubled = close + 1 < rest.size() && rest[close + 1] == '"';
    const bool is_escaped = rest[close - 1] == '\\' && !is_json_with_doubled_quotes(rest.substr(open + 1));
    if (const std::size_t end = is_doubled && !is_escaped ? 0 : end_at(close + (is_doubled ? 1 : 0)); end != 0)
      return end;
    if (!is_doubled && !is_escaped) return 0;
    close = rest.find('"', close + (is_doubled ? 2 : 1));
  }
  return 0;
}

QuoteFacts split_spaces(std::string_view line, bool may_quote, Fields& fields) {
  QuoteFacts facts;
  std::size_t begin = line.find_first_not_of(" \t");
  while (begin != std::string_view::npos) {
    const std::size_t closed = may_quote ? quoted_length(line.substr(begin), ' ') : 0;
    const std::size_t end = closed != 0 ? begin + closed : std::min(line.find_first_of(" \t", begin), line.size());
    fields.push_back(closed != 0 ? line.substr(begin + 1, closed - 2) : line.substr(begin, end - begin));
    facts.has_escapes = facts.has_escapes || (closed != 0 && fields.back().contains('"'));
    begin = line.find_first_not_of(" \t", end);
  }
  return facts;
}

QuoteFacts split_quoted(std::string_view line, char delimiter, Fields& fields) {
  QuoteFacts facts;
  for (std::size_t begin = 0;;) {
    const std::string_view rest = line.substr(begin);
    const std::size_t closed = quoted_length(rest, delimiter);
    const std::size_t length = closed != 0 ? closed : std::min(rest.find(delimiter), rest.size());
    std::string_view field = trimmed(rest.substr(0, length));
    if (closed != 0) {
      field = field.substr(1, field.size() - 2);
      facts.has_escapes = facts.has_escapes || field.contains('"');
    } else {
      facts.is_open = facts.is_open || field.starts_with('"');
    }
    fields.push_back(field);
    if (length == rest.size()) return facts;
    begin += length + 1;
  }
}

void split_by(std::string_view line, std::string_view delimiter, Fields& fields) {
  for (std::size_t begin = 0;;) {
    const std::size_t end = line.find(delimiter, begin);
    fields.push_back(trimmed(line.substr(begin, end == std::string_view::npos ? end : end - begin)));
    if (end == std::string_view::npos) return;
    begin = end + delimiter.size();
  }
}

}  // namespace

std::string_view trimmed(std::string_view text) {
  while (text.ends_with(' ') || text.ends_with('\t')) text.remove_suffix(1);
  while (text.starts_with(' ') || text.starts_with('\t')) text.remove_prefix(1);
  return text;
}

std::string_view without_return(std::string_view line) {
  if (line.ends_with('\r')) line.remove_suffix(1);
  return line;
}

std::string_view without_byte_order_mark(std::string_view text) {
  if (text.starts_with(kByteOrderMark)) text.remove_prefix(kByteOrderMark.size());
  return text;
}

std::string_view take_first_line(std::string_view& text) {
  const std::string_view line = text.substr(0, text.find('\n'));
  text.remove_prefix(std::min(line.size() + 1, text.size()));
  return line;
}

bool has_digit(std::string_view text) {
  return text.find_first_of("0123456789") != std::string_view::npos;
}

std::string in_lower_case(std::string_view text) {
  std::string lower(text);
  for (char& letter : lower) {
    if (letter >= 'A' && letter <= 'Z') letter = static_cast<char>(letter - 'A' + 'a');
  }
  return lower;
}

bool starts_with_ignoring_case(std::string_view text, std::string_view prefix) {
  return in_lower_case(text.substr(0, prefix.size())) == prefix;
}

std::string_view delimiter_text(Delimiter delimiter) noexcept {
  constexpr std::array<std::string_view, 8> kTexts = {"\t", ";", ",", "::", "|", " ", "\t", " "};  // as enumerated
  return kTexts[static_cast<std::size_t>(delimiter)];
}

bool has_quotes(Delimiter delimiter) noexcept {
  return delimiter != Delimiter::kTab && delimiter != Delimiter::kSpace && delimiter != Delimiter::kDoubleColon;
}

QuoteFacts split_fields(std::string_view line, Delimiter delimiter, Fields& fields) {
  fields.clear();
  line = without_return(line);
  if (trimmed(line).empty()) return {};
  const std::string_view text = delimiter_text(delimiter);
  if (text == " ") return split_spaces(line, delimiter == Delimiter::kQuotedSpace, fields);
  if (has_quotes(delimiter)) return split_quoted(line, text.front(), fields);
  split_by(line, text, fields);
  return {};
}

void unescape_quotes(std::string_view line, Fields& fields, std::string& scratch) {
  scratch.clear();
  scratch.reserve(line.size());  // the fields stay where they are written
  for (std::string_view& field : fields) {
    const bool is_quoted = field.data() > line.data() && *(field.data() - 1) == '"';
    if (!is_quoted || !field.contains('"')) continue;
    const std::size_t begin = scratch.size();
    for (std::size_t place = 0; place < field.size(); ++place) {
      const bool is_escape = field[place] == '"' || (field[place] == '\\' && !is_json_with_doubled_quotes(field));
      if (is_escape && place + 1 < field.size() && field[place + 1] == '"') ++place;
      scratch += field[place];
    }
    field = std::string_view(scratch).substr(begin);
  }
}

std::size_t quoted_line_end(std::string_view text, Delimiter delimiter, bool is_whole) {
  std::size_t newline = text.find('\n');
  const std::string_view mark = delimiter_text(delimiter);
  const bool may_break = has_quotes(delimiter) && mark != " ";
  if (!may_break || !text.substr(0, newline).contains('"')) return newline;
  for (std::size_t begin = 0; newline != std::string_view::npos;) {
    const std::string_view rest = text.substr(begin);
    const std::size_t closed = quoted_length(rest.substr(0, std::max(kMostQuotedBytes, newline - begin)), mark.front());
    if (closed == 0) {
      const std::size_t open = rest.find_first_not_of(" \t");
      const bool is_open = open != std::string_view::npos && rest[open] == '"';
      if (is_open && !is_whole && rest.size() <= kMostQuotedBytes) return std::string_view::npos;
    }
    begin = closed != 0 ? begin + closed : std::min(text.find(mark.front(), begin), newline);
    if (begin > newline) newline = text.find('\n', begin);
    if (begin >= text.size() || text[begin] != mark.front()) return newline;
    ++begin;
  }
  return newline;
}

std::string quote(std::string_view text) {
  constexpr std::size_t kMost = 40;
  std::string out = "\"";
  for (std::size_t shown = 0; shown < kMost && !text.empty(); ++shown) {
    const std::size_t length = visible_length(text);
    if (length > 0) {
      out += text.substr(0, length);
    } else {
      out += text.front() == '\t' ? "\\t" : fmt::format("\\x{:02x}", static_cast<unsigned char>(text.front()));
    }
    text.remove_prefix(std::max<std::size_t>(length, 1));
  }
  return out + (text.empty() ? "\"" : "...\"");
}

std::string counted(std::uint64_t count, std::string_view noun) {
  return fmt::format("{} {}{}", count, noun, count == 1 ? "" : "s");
}

std::string place(const std::string& file, std::uint64_t line, std::uint64_t field) {
  return field == 0 ? fmt::format("{}:{}", file, line) : fmt::format("{}:{}: field {}", file, line, field);
}

std::string on_one_line(std::string text) {
  constexpr std::size_t kMostShown = 60;
  for (std::size_t at = 0; at < text.size();) {
    const std::size_t length = visible_length(std::string_view(text).substr(at));
    if (length == 0) text[at] = '?';
    const std::size_t next = at + std::max<std::size_t>(length, 1);
    if (next > kMostShown) return text.substr(0, at) + "...";
    at = next;
  }
  return text;
}

}  // namespace concerto::data
