// Lines, separators, titles and headers are detected as in training data. Unlike training data, a list may have a
// single column or a single line, and the model's ids help to identify a column that has no name.
#include "data/lists/list_layout.hpp"

#include <algorithm>
#include <array>
#include <set>
#include <utility>
#include <vector>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "concerto/base/error.hpp"

#include "table/layout/adjacency.hpp"
#include "table/layout/columns.hpp"
#include "table/layout/dialect.hpp"
#include "table/layout/header.hpp"
#include "table/layout/sample.hpp"
#include "table/layout/unsupported_formats.hpp"
#include "table/parser/text_layout.hpp"
#include "table/text/ids.hpp"
#include "table/text/missing.hpp"
#include "table/text/parse_number.hpp"

namespace concerto::data {
namespace {

using ListColumn = std::optional<std::size_t>;

bool is_name_for_role(std::string_view text, ColumnRole role) {
  const auto names = known_names(role);
  const std::string key = name_key(text);
  return name_score(text, role) >= kClearNameScore || std::ranges::any_of(names, [&](std::string_view name) {
           return key == name || key == std::string(name) + 's';
         });
}

/// Whether `text` looks like the name of a column of ids.
bool is_id_heading(std::string_view text) {
  constexpr auto kKeys = std::to_array<std::string_view>({"id", "ids", "email", "name", "title", "code", "uuid"});
  constexpr auto kEndings = std::to_array<std::string_view>({"_id", "_ID", "_ids", " id", " ID", "-ID", ".id", "Id"});
  return is_name_for_role(text, ColumnRole::kUser) || is_name_for_role(text, ColumnRole::kItem) ||
         std::ranges::find(kKeys, name_key(text)) != kKeys.end() ||
         std::ranges::any_of(kEndings, [&](std::string_view ending) { return text.ends_with(ending); });
}

/// Whether some of the first ids contain a space, as titles and names do.
bool has_spaced_ids(const IdMap& ids) {
  constexpr RowIndex kSampledIds = 10'000;
  for (RowIndex row = 0; ids.kind() == IdKind::kLabel && row < std::min(ids.size(), kSampledIds); ++row) {
    if (ids.text(row).find(' ') != std::string::npos) return true;
  }
  return false;
}

Fields column_cells(const std::vector<Fields>& lines, std::size_t column) {
  Fields cells;
  cells.reserve(lines.size());
  for (const Fields& fields : lines) cells.push_back(cell_at(fields, column));
  return cells;
}

/// Whether most of the cells that are not missing are whole numbers.
bool are_whole_numbers(const Fields& cells) {
  const auto numbers = std::ranges::count_if(cells, [](auto cell) { return !whole_number(cell).empty(); });
  const auto filled = std::ranges::count_if(cells, [](auto cell) { return cell_kind(cell) == CellKind::kData; });
  return numbers > 0 && 2 * numbers >= filled;
}

class ListLayoutDetector {
 public:
  ListLayoutDetector(const IdMap& known, Side side, const ListOptions& options)
      : known_(known), is_of_users_(side == Side::kUsers), options_(options) {}

  std::optional<ListLayout> find(TextInput& input);
  ListLayout find(const Table& table);

 private:
  void detect_json_layout(const TextSample& sample);
  void detect_text_layout();
  Fields lines_as_ids();
  void split_into_fields();
  void start_at_first_line();
  bool find_column_names();
  void skip_header();
  void check_single_column_name(std::string_view name, bool may_be_id);
  void use_whole_lines(const Fields& cells);
  void use_column(std::size_t column);
  [[nodiscard]] ListColumn find_column_by_name(std::string_view wanted) const;
  [[nodiscard]] ListColumn find_column_by_number(const std::string& setting) const;
  [[nodiscard]] ListColumn requested_column() const;
  [[nodiscard]] ListColumn find_named_column();
  [[nodiscard]] std::pair<std::size_t, std::size_t> training_column_positions() const;
  [[nodiscard]] std::size_t guess_column_from_ids();
  [[nodiscard]] bool are_whole_lines_ids(const Fields& whole) const;
  [[nodiscard]] bool is_heading(const Fields& cells) const;
  [[nodiscard]] std::size_t count_known(const Fields& cells) const;
  [[nodiscard]] std::vector<std::size_t> known_id_counts() const;
  [[nodiscard]] bool has_known(std::size_t column) const { return count_known(column_cells(fields_, column)) > 0; }
  [[nodiscard]] const std::string& column_setting(const ReadOptions& options) const {
    return is_of_users_ ? options.columns.user : options.columns.item;
  }
  [[nodiscard]] ColumnRole role() const { return is_of_users_ ? ColumnRole::kUser : ColumnRole::kItem; }
  [[nodiscard]] const char* side_name() const { return is_of_users_ ? "user" : "item"; }
  [[noreturn]] void throw_bad_input(const std::string& problem) const {
    throw Error(ErrorCode::kBadInput, problem, file_);
  }

  TextInput* input_ = nullptr;  // Null if the input is a typed table.
  std::string file_;
  // Whether the format itself names the columns, as JSON and Parquet do. `fields_` then has no header line.
  bool has_named_fields_ = false;
  const IdMap& known_;
  bool is_of_users_;
  const ListOptions& options_;
  std::string text_;
  SampleLines lines_;           // The sampled lines, which point into `text_`.
  std::vector<Fields> fields_;  // The fields of each line in `lines_`.
  Fields names_;                // The candidate column names, which come from the header if there is one.
  ListLayout layout_;
};

std::size_t ListLayoutDetector::count_known(const Fields& cells) const {
  std::set<RowIndex> rows;
  for (const std::string_view cell : cells) {
    if (const auto row = find_trained_row(cell, known_)) rows.insert(*row);
  }
  return rows.size();
}

std::vector<std::size_t> ListLayoutDetector::known_id_counts() const {
  std::vector<std::size_t> counts(std::max(layout_.columns, names_.size()));
  for (std::size_t column = 0; column < counts.size(); ++column)
    counts[column] = count_known(column_cells(fields_, column));
  return counts;
}

ListColumn ListLayoutDetector::find_column_by_name(std::string_view wanted) const {
  if (wanted.empty() || is_digits(wanted)) return std::nullopt;
  const std::string key = name_key(wanted);
  auto found = std::ranges::find(names_, wanted);
  if (found == names_.end() && !key.empty()) found = std::ranges::find(names_, key, name_key);
  if (found == names_.end()) return std::nullopt;
  const auto column = static_cast<std::size_t>(found - names_.begin());
  // A match such as "Customer" is data rather than a column name if the next line repeats it ("Customer 1", "Customer
  // 2"), or if it is next to a known id.
  const bool is_repeated = fields_.size() > 1 && column < fields_[1].size() && fields_[1][column] == *found;
  const bool is_beside_id = !has_known(column) && find_trained_row(names_.front(), known_).has_value();
  const bool is_data = is_repeated || is_beside_id || find_trained_row(*found, known_).has_value();
  return is_data && !has_named_fields_ && !has_user_and_item_names(names_) ? std::nullopt : ListColumn(column);
}

ListColumn ListLayoutDetector::find_column_by_number(const std::string& setting) const {
  const std::uint64_t number = is_digits(setting) ? digits_value(setting).value_or(0) : 0;
  return number >= 1 && number <= layout_.columns ? ListColumn(number - 1) : std::nullopt;
}

ListColumn ListLayoutDetector::requested_column() const {
  const std::string& wanted = column_setting(options_.given);
  const ListColumn numbered = find_column_by_number(wanted);
  if (!numbered) return find_column_by_name(wanted);
  if (!options_.is_shared) return numbered;
  // The column numbers in the options may be meant for another input file. Ignore them if they contradict this list's
  // header, or if they select a column without known ids while another column has some.
  const ColumnNames& columns = options_.given.columns;
  const ListColumn other = find_column_by_number(is_of_users_ ? columns.item : columns.user);
  if (other && *other < names_.size() && is_name_for_role(names_[*other], role()) && !has_user_and_item_names(names_))
    return std::nullopt;
  return has_known(*numbered) || std::ranges::max(known_id_counts()) == 0 ? numbered : std::nullopt;
}

ListColumn ListLayoutDetector::find_named_column() {
  if (const ListColumn column = requested_column()) {
    layout_.has_given_column = true;
    return column;
  }
  if (const ListColumn column = find_column_by_name(column_setting(options_.trained))) return column;
  const ListColumn id = find_column_by_name("id");
  const auto has_numbers = [this](std::size_t column) { return are_whole_numbers(column_cells(fields_, column)); };
  for (const std::string_view name : known_names(role())) {
    const ListColumn column = find_column_by_name(name);
    if (!column) continue;
    // With the header `id,product`, the product column may hold titles, so prefer `id` if it has known ids and the
    // other column has none. If the model has string ids, do not trust numbers in `id`, which may be just row numbers.
    const bool has_titles = id && !has_known(*column) && !has_numbers(*column) && has_known(*id) &&
                            (known_.kind() != IdKind::kLabel || !has_numbers(*id));
    return has_titles ? id : column;
  }
  for (const std::string_view name : known_names(role())) {  // Try nested fields, such as "order.sku".
    const auto is_inner = [&](std::string_view path) { return name_key(path.substr(path.rfind('.') + 1)) == name; };
    const auto found = std::ranges::find_if(names_, is_inner);
    if (has_named_fields_ && found != names_.end()) return static_cast<std::size_t>(found - names_.begin());
  }
  const auto score = [this](std::string_view name) { return name_score(name, role()); };
  if (const auto best = std::ranges::max_element(names_, {}, score);
      !id && best != names_.end() && score(*best) >= kClearNameScore) {
    if (const ListColumn column = find_column_by_name(*best); column && has_known(*column)) return column;
  }
  if (!id || has_known(*id)) return id;
  // The `id` column has no ids that the model knows, so either all ids are new or they are in another column. Keep `id`
  // if no column has known ids, or if the matches are numbers that may agree by chance.
  const std::vector<std::size_t> counts = known_id_counts();
  const auto best = static_cast<std::size_t>(std::ranges::max_element(counts) - counts.begin());
  const std::size_t rows = fields_.size() - (has_named_fields_ ? 0 : 1);
  const bool counts_rows = counts[best] == rows && column_cells(fields_, *id).back() == std::to_string(rows);
  return counts[best] == 0 || (has_numbers(*id) && has_numbers(best) && !counts_rows) ? id : std::nullopt;
}

/// Returns the user and item column positions of the training data, assuming that it had no header. The position for
/// the kind of id in this list comes first.
std::pair<std::size_t, std::size_t> ListLayoutDetector::training_column_positions() const {
  const ListColumn item = find_column_by_number(options_.trained.columns.item);
  const std::size_t user = find_column_by_number(options_.trained.columns.user).value_or(item == 0U ? 1 : 0);
  const std::pair places(user, item.value_or(user == 1 ? 0 : 1));
  return is_of_users_ ? places : std::pair(places.second, places.first);
}

std::size_t ListLayoutDetector::guess_column_from_ids() {
  if (options_.must_be_certain)
    throw_bad_input(fmt::format("no column is named {0}; add a header line that names it, or pass --columns {0}=NUMBER",
                                side_name()));
  std::vector<std::size_t> counts = known_id_counts();
  const ColumnRole other_role = is_of_users_ ? ColumnRole::kItem : ColumnRole::kUser;
  const bool has_names = has_named_fields_ || is_header(fields_);
  for (std::size_t column = 0; has_names && column < names_.size(); ++column) {
    if (is_name_for_role(names_[column], other_role) || is_name_for_role(names_[column], ColumnRole::kValue))
      counts[column] = 0;
  }
  const std::size_t most = std::ranges::max(counts);
  const auto best = static_cast<std::size_t>(std::ranges::find(counts, most) - counts.begin());
  const auto [place, other_place] = training_column_positions();
  if (most == 0 && has_names && (has_named_fields_ || is_name_for_role(names_.front(), other_role))) {
    throw_bad_input(fmt::format("cannot identify the {0} column among {1}; specify it with --columns {0}=COLUMN",
                                side_name(), quote(fmt::format("{}", fmt::join(names_, ", ")))));
  }

  // If the file holds interactions, assume the column order of the training data. Repeated users indicate interactions,
  // since a plain list has each id once.
  const Fields users = column_cells(fields_, is_of_users_ ? place : other_place);
  const bool has_repeats = std::set(users.begin(), users.end()).size() < users.size();
  const bool is_adjacency = !has_names && are_adjacency_lines(fields_, count_fields(fields_), layout_.delimiter, false);
  const auto is_other_id = [this](std::string_view cell) {
    return find_trained_row(cell, *options_.other_ids).has_value();
  };
  const bool are_pairs =
      options_.other_ids == nullptr || std::ranges::any_of(column_cells(fields_, other_place), is_other_id);
  const bool is_like_training = has_repeats || is_adjacency || find_column_by_number(column_setting(options_.trained));
  if (is_like_training && are_pairs && place < counts.size() && (counts[place] > 0 || most == 0)) {
    if (is_adjacency && !is_of_users_) layout_.shape = ListShape::kFields;
    return place;
  }
  const auto second = std::find(counts.begin() + static_cast<std::ptrdiff_t>(best) + 1, counts.end(), most);
  if (most == 0 || second == counts.end()) return best;
  throw_bad_input(
      fmt::format("columns {0} and {1} both contain {2} ids; add a header line that names the correct column "
                  "{2}_id, or pass --columns {2}=NUMBER",
                  best + 1, second - counts.begin() + 1, side_name()));
}

/// Returns whether the first of `cells` is a header. An unclear cell counts as an id, because a user must not be
/// dropped silently.
bool ListLayoutDetector::is_heading(const Fields& cells) const {
  const std::string_view first = cells.front();
  const bool is_declared = options_.given.header == HeaderLine::kYes ||
                           (options_.trained.header == HeaderLine::kYes && layout_.shape == ListShape::kColumn);
  // pandas uses numbers as the names of unnamed columns, and an empty name for its index.
  if (is_declared && first == std::to_string(layout_.column)) return true;
  if (layout_.shape == ListShape::kColumn && names_ == Fields{"", "0"}) return true;
  if (find_trained_row(first, known_) || (options_.given.header == HeaderLine::kNo && !options_.is_shared))
    return false;
  const auto is_setting = [&](const ReadOptions& options) {
    return !is_digits(column_setting(options)) &&
           contains_configured_names({first}, {column_setting(options), {}, {}, {}});
  };
  if (is_id_heading(first) || is_setting(options_.given) || is_setting(options_.trained)) return true;
  if (options_.given.header == HeaderLine::kYes && !options_.is_shared) return true;
  if (first.find_first_of("0123456789") != std::string_view::npos || cell_kind(first) != CellKind::kData) return false;
  const Fields rest(cells.begin() + 1, cells.end());
  const bool is_caption = !is_of_users_ && first.find(' ') != std::string_view::npos && count_known(rest) > 0;
  return is_caption || are_whole_numbers(rest);
}

/// Drops the lines above the table and sets `names_`. Returns whether the names came from a comment line, which is how
/// NumPy writes a header.
bool ListLayoutDetector::find_column_names() {
  const auto size = find_size_line(fields_, lines_.is_whole);
  const bool has_size = size && (!size->entries || lines_.is_whole) &&
                        (size->lines > 1 || !find_trained_row(lines_.text.front(), known_));
  const std::size_t above = has_size ? size->lines : count_title_lines(fields_);
  lines_.drop_first(above);
  fields_.erase(fields_.begin(), fields_.begin() + static_cast<std::ptrdiff_t>(above));
  split_fields(lines_.last_comment, layout_.delimiter, names_);
  if (names_.size() == layout_.columns && has_user_and_item_names(names_) && !is_header(fields_)) return true;
  names_ = fields_.front();
  if (names_.size() + 1 == layout_.columns && fields_.size() > 1 && fields_[1].front() == "1" &&
      fields_.back().front() == std::to_string(fields_.size() - 1)) {
    names_.insert(names_.begin(), std::string_view());  // R writes no name for its row numbers.
  }
  return false;
}

void ListLayoutDetector::skip_header() {
  std::string_view line = lines_.text.front();
  layout_.skip_bytes = static_cast<std::uint64_t>(line.data() - text_.data()) + line.size() + 1;
  layout_.skip_lines = lines_.numbers.front() + 1;
  input_->set_preamble({text_.substr(0, layout_.skip_bytes), layout_.delimiter});
  if (line.ends_with('\r')) line.remove_suffix(1);
  layout_.header = line;
  layout_.read_as += fmt::format(", below the header {}", quote(line));
}

/// Checks the possible header of a single-column list. Records whether it is the requested column, and throws if it is
/// ambiguous and `must_be_certain` is set.
void ListLayoutDetector::check_single_column_name(std::string_view name, bool may_be_id) {
  layout_.has_given_column = contains_configured_names({name}, {column_setting(options_.given), {}, {}, {}});
  const bool names_other_side = is_name_for_role(name, is_of_users_ ? ColumnRole::kItem : ColumnRole::kUser) &&
                                !is_name_for_role(name, role()) && name != column_setting(options_.trained);
  if (options_.must_be_certain && !layout_.has_given_column && (names_other_side || may_be_id)) {
    throw_bad_input(
        fmt::format(R"(the first line {} is ambiguous in a list of {}s; begin the file with the header "{}")",
                    quote(name), side_name(), side_name()));
  }
}

void ListLayoutDetector::use_whole_lines(const Fields& cells) {
  layout_.delimiter = Delimiter::kComma;
  layout_.has_numbers = are_whole_numbers(cells);
  layout_.read_as = "one per line";
  // pandas writes the header "0" above an unnamed column.
  const bool may_be_header = cells.front() == "0" && cells.size() > 1 && find_trained_row("0", known_) &&
                             options_.given.header == HeaderLine::kAuto;
  check_single_column_name(cells.front(), may_be_header);
  if (is_heading(cells)) {
    skip_header();
  } else if (may_be_header && std::ranges::count(cells, "0") == 1) {
    layout_.warning = fmt::format(
        R"(the first line was read as {0} 0, but pandas also writes "0" as the header of an unnamed column; )"
        R"(begin the file with the header "{0}" to be certain)",
        side_name());
  }
}

void ListLayoutDetector::use_column(std::size_t column) {
  const std::string& wanted = column_setting(options_.given);
  if (!wanted.empty() && !layout_.has_given_column && !options_.is_shared) {
    throw_bad_input(fmt::format("there is no column {} for the {} among {}; correct --columns", quote(wanted),
                                side_name(), quote(fmt::format("{}", fmt::join(names_, ", ")))));
  }
  if (layout_.shape != ListShape::kFields) layout_.shape = ListShape::kColumn;
  layout_.column = column;
  layout_.has_numbers = are_whole_numbers(column_cells(fields_, column));
  layout_.read_as = fmt::format("in column {}{}", column + 1, layout_.shape == ListShape::kFields ? " and on" : "");
}

void ListLayoutDetector::split_into_fields() {
  const auto split_at = [this](Delimiter delimiter) {
    layout_.delimiter = delimiter;
    fields_ = split_lines(join_quoted(lines_.text, delimiter), delimiter);
    return count_fields(fields_).modal > 1;
  };
  const auto divides = [&](const std::string& separator) {
    return !separator.empty() && split_at(parse_separator(separator, lines_.text));
  };
  if (!divides(options_.given.separator) && !divides(std::string(lines_.separator)) &&
      !divides(options_.trained.separator)) {
    split_at(detect_delimiter(lines_.text));
  }
  join_quoted(lines_, layout_.delimiter);
  layout_.columns = fields_.size() == 2 ? fields_.back().size() : count_fields(fields_).modal;
}

/// Removes comments from the sample, and returns each remaining line as one id.
Fields ListLayoutDetector::lines_as_ids() {
  for (std::size_t line = lines_.text.size(); line-- > 1;) {
    if (!is_list_comment(lines_.text[line]) || lines_.text[line].find('"') != std::string_view::npos) continue;
    lines_.text.erase(lines_.text.begin() + static_cast<std::ptrdiff_t>(line));
    lines_.numbers.erase(lines_.numbers.begin() + static_cast<std::ptrdiff_t>(line));
  }
  if (lines_.text.size() > 1 && lines_.text.front().starts_with("+--")) lines_.drop_first(1);
  Fields whole;
  Fields parts;
  for (const std::string_view line : join_quoted(lines_.text, Delimiter::kComma)) {
    split_fields(line, Delimiter::kComma, parts);
    whole.push_back(parts.size() == 1 ? parts.front() : line.substr(0, line.find_last_not_of(" \t\r") + 1));
  }
  return whole;
}

/// Returns whether each whole line is one id, even if it contains the separator.
bool ListLayoutDetector::are_whole_lines_ids(const Fields& whole) const {
  const bool is_spaced = delimiter_text(layout_.delimiter) == " ";
  const bool has_one_name = fields_.front().size() == 1;
  if (layout_.columns == 1 && (is_spaced || has_one_name)) return true;
  const std::string_view first = whole.front();
  const bool is_name = has_one_name ? is_id_heading(first) : is_spaced && is_name_for_role(first, role());
  const bool has_spaces = is_spaced || whole.back().find(", ") != std::string_view::npos;
  if (is_name && has_spaces && count_title_lines(fields_) == 0) return true;
  const bool is_enclosed =
      (first.starts_with('(') && first.ends_with(')')) || (first.starts_with('{') && first.ends_with('}'));
  const std::size_t known_lines = count_known(whole);
  const bool is_plain = options_.given.separator.empty() && text_.find_first_of("\"\t") == std::string::npos;
  if (is_spaced && is_plain && has_spaced_ids(known_)) return true;
  if (whole.size() == 1) return known_lines > 0 || is_enclosed;
  return known_lines > 0 && known_lines >= std::ranges::max(known_id_counts());
}

void ListLayoutDetector::start_at_first_line() {
  layout_.skip_bytes = static_cast<std::uint64_t>(lines_.text.front().data() - text_.data());
  layout_.skip_lines = lines_.numbers.front();
}

void ListLayoutDetector::detect_text_layout() {
  const Fields whole = lines_as_ids();
  const std::string_view first = whole.front();
  start_at_first_line();
  const std::string_view line = lines_.text.front();
  // Decide whether the file consists of lists in brackets. A first line such as "[deleted]" above plain ids is just an
  // id.
  const bool is_open = first.find(']') == std::string_view::npos;
  const bool is_closed = first.ends_with(']') && (whole.size() == 1 || whole[1].starts_with('['));
  const bool has_bracket = line[line.find_first_not_of(" \t")] == '[';
  if (has_bracket && (is_open || is_closed) && !find_trained_row(first, known_)) {
    layout_.shape = ListShape::kBrackets;
    layout_.read_as = "in brackets";
    return;
  }
  split_into_fields();
  if (are_whole_lines_ids(whole)) return use_whole_lines(whole);

  const SampleLines all_lines = lines_;
  const bool is_one_line = fields_.size() == 1;
  const bool has_known_ids = is_one_line ? count_known(fields_.front()) > 0 : std::ranges::max(known_id_counts()) > 0;
  const bool has_remark_header = find_column_names();
  const ListColumn named = find_named_column();
  const bool is_by_name = named && !(layout_.has_given_column && is_digits(column_setting(options_.given)));
  // Do not split unknown ids such as "Ann Lee" and "Lee, Ann".
  const bool has_spaces = delimiter_text(layout_.delimiter) == " " || first.find(", ") != std::string_view::npos;
  if (!named && !has_known_ids && has_spaces && known_.kind() == IdKind::kLabel) {
    lines_ = all_lines;
    return use_whole_lines(whole);
  }
  if (is_one_line && !has_remark_header && (has_known_ids || !is_by_name)) {
    layout_.shape = ListShape::kFields;
    layout_.has_numbers = are_whole_numbers(fields_.front());
    layout_.read_as = "all on one line";
    return;
  }
  use_column(named ? *named : guess_column_from_ids());
  start_at_first_line();
  if (has_remark_header) return;
  const Fields cells = column_cells(fields_, layout_.column);
  const HeaderLine said = options_.given.header;
  const bool may_detect = said == HeaderLine::kAuto && options_.trained.header != HeaderLine::kNo;
  const bool is_detected = said == HeaderLine::kYes || (may_detect && is_header(fields_));
  if (is_by_name || (is_detected && !find_trained_row(cells.front(), known_)) || is_heading(cells)) skip_header();
}

void ListLayoutDetector::detect_json_layout(const TextSample& sample) {
  std::vector<JsonField> fields = json_fields(sample.text);
  text_ = json_rows(sample.text, fields);
  lines_ = sample_lines(text_, true, 0);
  if (fields.empty() || lines_.text.empty()) {
    throw_bad_input(
        fmt::format(R"(found no JSON object with a {0} id; write one object per line, such as {{"{0}": 17}}, or )"
                    "one list such as [17, 18]",
                    side_name()));
  }
  has_named_fields_ = true;
  layout_.delimiter = Delimiter::kTab;
  layout_.columns = fields.size();
  fields_ = split_lines(lines_.text, layout_.delimiter);
  for (const JsonField& field : fields) names_.emplace_back(field.name);
  const ListColumn named = find_named_column();
  use_column(named ? *named : guess_column_from_ids());
  layout_.read_as = fmt::format("in the JSON field {}", quote(names_[layout_.column]));
  for (std::size_t column = 0; column < fields.size(); ++column) fields[column].is_wanted = column == layout_.column;
  input_->set_json_fields(fields);
}

ListLayout ListLayoutDetector::find(const Table& table) {
  file_ = table.name;
  has_named_fields_ = true;
  const std::vector<std::vector<std::string>> sample = table.first_rows(table.all_columns());
  for (const std::vector<std::string>& row : sample) fields_.emplace_back(row.begin(), row.end());
  for (const TableColumn& column : table.columns) names_.emplace_back(column.name);
  layout_.columns = names_.size();
  if (names_.empty()) throw_bad_input("the table has no column of ids");
  if (names_.size() == 1 || sample.empty()) {
    layout_.has_numbers = are_whole_numbers(column_cells(fields_, 0));
    if (!sample.empty()) check_single_column_name(names_.front(), false);
  } else {
    const ListColumn named = find_named_column();
    use_column(named ? *named : guess_column_from_ids());
  }
  layout_.read_as = "in the column " + quote(names_[layout_.column]);
  return layout_;
}

std::optional<ListLayout> ListLayoutDetector::find(TextInput& input) {
  input_ = &input;
  TextSample sample = input.sample(kSampleBytes);
  file_ = input.file().string();
  if (is_json_lines(sample.text, input_->file())) {
    if (!sample.is_whole && sample.text.find('\n') == std::string::npos) {
      sample = input_->sample(kLongestListLine);
      if (!sample.is_whole && sample.text.find('\n') == std::string::npos) throw_bad_input(kListLineTooLong);
      sample.text.resize(std::min(sample.text.find('\n'), sample.text.size()));
    }
    detect_json_layout(sample);
    return layout_;
  }
  text_ = std::move(sample.text);
  reject_unsupported_text(text_, file_);
  if (is_matrix_market(text_)) {
    const TextLayout matrix = matrix_market_layout(text_, file_);
    layout_.delimiter = matrix.delimiter;
    layout_.skip_bytes = matrix.skip_bytes;
    layout_.skip_lines = matrix.skip_lines;
    use_column(is_of_users_ ? 0 : 1);
    return layout_;
  }
  lines_ = sample_lines(text_, sample.is_whole, 0);
  if (lines_.text.empty() && sample.is_whole) return std::nullopt;
  if (!lines_.text.empty()) detect_text_layout();
  return layout_;
}

}  // namespace

std::optional<RowIndex> find_trained_row(std::string_view id, const IdMap& known) {
  const auto row = known.find(id);
  return row && known.is_used(*row) ? row : std::nullopt;
}

bool is_list_comment(std::string_view line) {
  if (is_comment_line(line) || is_sql_client_decoration(line)) return true;
  return line.size() > 2 && line.find_first_not_of("-+| \t\r") == std::string_view::npos;
}

std::optional<ListLayout> find_list_layout(TextInput& input, const IdMap& known, Side side,
                                           const ListOptions& options) {
  return ListLayoutDetector(known, side, options).find(input);
}

ListLayout find_list_layout(const Table& table, const IdMap& known, Side side, const ListOptions& options) {
  return ListLayoutDetector(known, side, options).find(table);
}

}  // namespace concerto::data
