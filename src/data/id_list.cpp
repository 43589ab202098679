// Finding the column of ids in a small table (see id_list.hpp).
#include "concerto/data/id_list.hpp"

#include <algorithm>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_set>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "data/bytes/encoding.hpp"
#include "data/bytes/text_input.hpp"
#include "data/text/dialect.hpp"
#include "data/text/header.hpp"
#include "data/text/ids.hpp"
#include "data/text/text_fields.hpp"

namespace concerto {
namespace {

using data::Delimiter;
using data::Fields;

/// Lines by which the column is chosen.
constexpr std::size_t kSampleLines = 1000;

std::string read_all(data::TextInput& input) {
  constexpr std::size_t kPiece = std::size_t{1} << 20;
  std::string text;
  const std::unique_ptr<data::ByteSource> source = input.open();
  for (std::size_t size = 0;; size = text.size()) {
    text.resize(size + kPiece);
    const std::size_t read = source->read(text.data() + size, kPiece);
    text.resize(size + read);
    if (read < kPiece) return text;
  }
}

std::string text_of(const std::filesystem::path& path) {
  data::TextInput input(path, "");
  try {
    return read_all(input);
  } catch (const data::NotUtf8&) {
    input.is_not_utf8();
  }
  return read_all(input);
}

std::vector<std::string_view> lines_of(std::string_view text) {
  std::vector<std::string_view> lines;
  while (!text.empty()) {
    const std::size_t end = std::min(text.find('\n'), text.size());
    std::string_view line = text.substr(0, end);
    if (line.ends_with('\r')) line.remove_suffix(1);
    if (line.find_first_not_of(" \t") != std::string_view::npos) lines.push_back(line);
    text.remove_prefix(std::min(end + 1, text.size()));
  }
  return lines;
}

std::optional<RowIndex> row_of(std::string_view id, const IdMap& known) {
  std::string scratch;
  const auto row = known.find(data::tidy_id(id, scratch));
  return row && known.is_used(*row) ? row : std::nullopt;
}

/// Where in a line the id is.
class ListColumn {
 public:
  ListColumn(const std::vector<std::string_view>& lines, const IdMap& ids, Side side)
      : is_of_users_(side == Side::kUsers) {
    const std::vector<std::string_view> sample(
        lines.begin(), lines.begin() + std::min<std::ptrdiff_t>(std::ssize(lines), kSampleLines));
    delimiter_ = data::detect_delimiter(sample);
    Fields names;
    split(lines.front(), names);
    if (names.size() > 1 && find_name(names, ids)) return;
    // Other columns may have ids of the other side, which are numbers too: what is meant differs from line to line.
    std::vector<std::vector<RowIndex>> known(names.size());
    std::vector<RowIndex> whole;
    for (const std::string_view line : sample) {
      Fields fields;
      split(line, fields);
      if (const auto row = row_of(unquoted(line), ids)) whole.push_back(*row);
      for (std::size_t k = 0; k < std::min(fields.size(), names.size()); ++k) {
        if (const auto row = row_of(fields[k], ids)) known[k].push_back(*row);
      }
    }
    std::size_t most = distinct(whole);
    for (std::size_t k = 0; k < known.size(); ++k) {
      const std::size_t count = distinct(known[k]);
      if (count == most && column_) other_column_ = k;
      if (count <= most) continue;
      most = count;
      column_ = k;
      other_column_.reset();
    }
    if (lines.size() == 1 && names.size() > 1 && column_) {
      are_all_ = true;
      other_column_.reset();
      return;
    }
    // A line of names that nobody knows is no id either.
    has_header_ = lines.size() > 1 && !row_of(ids_of(lines.front()).front(), ids) && most > 0;
  }

  [[nodiscard]] bool has_header() const noexcept { return has_header_; }
  /// Where two columns could be it, what to do.
  [[nodiscard]] std::string doubt() const {
    if (!other_column_) return {};
    const char* const noun = is_of_users_ ? "user" : "item";
    return fmt::format("columns {} and {} both contain {} ids; add a header line that names the correct column {}_id",
                       *column_ + 1, *other_column_ + 1, noun, noun);
  }
  /// The ids of a line: one, unless all stand in one line.
  [[nodiscard]] Fields ids_of(std::string_view line) const {
    if (!column_) return {unquoted(line)};
    Fields fields;
    split(line, fields);
    if (are_all_) return fields;
    return {*column_ < fields.size() ? fields[*column_] : std::string_view()};
  }
  /// For people: which column it is.
  [[nodiscard]] std::string describe() const {
    if (are_all_) return "all on one line";
    return column_ ? fmt::format("in column {}", *column_ + 1) : "one per line";
  }

 private:
  void split(std::string_view line, Fields& fields) const { data::split_fields(line, delimiter_, fields); }

  bool find_name(const Fields& names, const IdMap& ids) {
    const data::ColumnRole role = is_of_users_ ? data::ColumnRole::kUser : data::ColumnRole::kItem;
    for (const std::string_view known : data::known_names(role)) {
      const auto named = std::ranges::find(names, known, [](std::string_view name) { return data::name_key(name); });
      if (named == names.end() || row_of(*named, ids)) continue;
      column_ = static_cast<std::size_t>(named - names.begin());
      has_header_ = true;
      return true;
    }
    return false;
  }

  static std::string_view unquoted(std::string_view line) {
    const bool is_quoted = line.size() > 1 && line.front() == '"' && line.find('"', 1) == line.size() - 1;
    return is_quoted ? line.substr(1, line.size() - 2) : line;
  }

  static std::size_t distinct(std::vector<RowIndex>& rows) {
    std::ranges::sort(rows);
    return static_cast<std::size_t>(std::unique(rows.begin(), rows.end()) - rows.begin());
  }

  bool is_of_users_;
  Delimiter delimiter_ = Delimiter::kComma;
  std::optional<std::size_t> column_;  // none: the line is the id
  std::optional<std::size_t> other_column_;
  bool has_header_ = false;
  bool are_all_ = false;
};

}  // namespace

IdList read_id_list(const std::filesystem::path& path, const IdMap& known, Side side) {
  const std::string text = text_of(path);
  std::vector<std::string_view> lines = lines_of(text);
  IdList list;
  list.read_as = "because the file is empty";
  if (lines.empty()) return list;
  const ListColumn column(lines, known, side);
  if (const std::string doubt = column.doubt(); !doubt.empty()) {
    throw Error(ErrorCode::kBadInput, doubt, path.string());
  }
  if (column.has_header()) lines.erase(lines.begin());
  std::unordered_set<std::string> unknown;
  std::string scratch;
  const auto add = [&](std::string_view id) {
    if (id.empty()) return;
    if (const auto row = row_of(id, known)) {
      list.rows.push_back(*row);
    } else if (std::string tidy(data::tidy_id(id, scratch)); unknown.insert(tidy).second) {
      list.unknown.push_back(std::move(tidy));
    }
  };
  for (const std::string_view line : lines) std::ranges::for_each(column.ids_of(line), add);
  list.read_as = column.describe();
  std::ranges::sort(list.rows);
  list.rows.erase(std::unique(list.rows.begin(), list.rows.end()), list.rows.end());
  list.match.unknown = list.unknown.size();
  list.match.ids = list.rows.size() + list.unknown.size();
  return list;
}

}  // namespace concerto
