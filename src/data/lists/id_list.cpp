// Reads a table that lists user or item ids, and looks up each id in the model. The model's ids also help to identify a
// column that has no name.
#include "data/lists/id_list.hpp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string_view>
#include <unordered_set>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "concerto/base/error.hpp"

#include "table/bytes/encoding.hpp"
#include "table/input/text_table.hpp"
#include "table/layout/column_names.hpp"
#include "table/layout/columns.hpp"
#include "table/text/ids.hpp"
#include "table/text/lists.hpp"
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
    if (ids.text(row).contains(' ')) return true;
  }
  return false;
}

class ListReader {
 public:
  ListReader(const IdMap& known, Side side, const ListOptions& options)
      : known_(known),
        options_(options),
        own_(kRoles[side == Side::kUsers ? 0 : 1]),
        other_(kRoles[side == Side::kUsers ? 1 : 0]),
        given_(options.given.columns.*own_.setting),
        trained_(options.trained.columns.*own_.setting) {}

  /// Returns what the detection of the table needs to know. It refers to this object.
  [[nodiscard]] TableOptions table_options() const;
  [[nodiscard]] ListReadResult read(const Table& table) &&;

 private:
  [[nodiscard]] std::optional<RowIndex> find_row(std::string_view id) const {
    const std::optional<RowIndex> row = known_.find(id);
    return row && known_.is_used(*row) ? row : std::nullopt;
  }
  [[nodiscard]] std::size_t count_known(std::span<const Fields> rows, std::size_t column) const;
  [[nodiscard]] bool names_columns(std::span<const Fields> rows) const;

  [[nodiscard]] bool has_known(std::size_t column) const { return counts_[column] > 0; }
  [[nodiscard]] bool has_numbers(std::size_t column) const { return has_whole_numbers(rows_, column); }
  [[nodiscard]] ListColumn find_by_name(std::string_view wanted) const;
  [[nodiscard]] ListColumn find_by_number(std::string_view setting) const;
  [[nodiscard]] ListColumn find_given_column() const;
  [[nodiscard]] ListColumn find_named_column() const;
  [[nodiscard]] std::size_t guess_column();
  void check_single_column();
  void choose_column();
  void describe_column();
  [[noreturn]] void reject(const std::string& problem) const { throw Error(ErrorCode::kBadInput, problem, file_); }
  [[nodiscard]] std::string quoted_names() const { return quote(fmt::format("{}", fmt::join(names_, ", "))); }

  void add_cell(std::string_view cell);
  void add_id(std::string_view id);
  bool add_if_known(std::string_view id);

  const IdMap& known_;
  const ListOptions& options_;
  const RoleSetting& own_;
  const RoleSetting& other_;
  const std::string& given_;  // The settings of the column.
  const std::string& trained_;

  std::string file_;
  const TextShape* shape_ = nullptr;  // Null unless the table is text.
  bool is_delimited_ = false;
  LineForm form_ = LineForm::kFields;
  Fields names_;  // Empty if the table has no header.
  std::vector<Fields> rows_;
  std::vector<std::size_t> counts_;  // The number of known ids in each column of `rows_`.
  std::size_t column_ = 0;
  bool takes_rest_ = false;   // Whether the cells after `column_` are ids too.
  bool has_numbers_ = false;  // Whether the ids are numbers, so that a word such as "None" is a missing value.

  std::function<std::string()> place_;  // Returns the location of the current row.
  std::vector<bool> is_listed_ = std::vector<bool>(known_.size());
  std::unordered_set<std::string> unknown_;
  std::uint64_t missing_ = 0;
  ListSplitter splitter_;
  ListReadResult result_;
};

TableOptions ListReader::table_options() const {
  const ReadOptions& given = options_.given;
  TableOptions table{.use = TableUse::kIds, .likely_separators = {given.separator, options_.trained.separator}};
  table.reading.encoding = given.encoding.empty() ? options_.trained.encoding : given.encoding;
  table.reading.prefers_utf8 = given.encoding.empty() || options_.is_shared;
  (options_.is_shared ? table.likely_header : table.reading.header) = given.header;
  if (given.header == HeaderLine::kAuto && options_.trained.header == HeaderLine::kNo)
    table.likely_header = HeaderLine::kNo;
  table.is_id = [this](std::string_view cell) { return find_row(cell).has_value(); };
  table.names_columns = std::bind_front(&ListReader::names_columns, this);
  table.has_string_ids = known_.kind() == IdKind::kLabel && (options_.is_shared || !is_digits(given_));
  table.has_spaced_ids = given.separator.empty() && has_spaced_ids(known_);
  table.may_have_caption = own_.role == ColumnRole::kItem;
  return table;
}

std::size_t ListReader::count_known(std::span<const Fields> rows, std::size_t column) const {
  std::set<RowIndex> found;
  for (const Fields& cells : rows) {
    if (const std::optional<RowIndex> row = find_row(cell_at(cells, column))) found.insert(*row);
  }
  return found.size();
}

bool ListReader::names_columns(std::span<const Fields> rows) const {
  const Fields& top = rows.front();
  // pandas uses numbers as the names of unnamed columns, and an empty name for its index.
  const bool is_declared =
      options_.given.header == HeaderLine::kYes || (options_.trained.header == HeaderLine::kYes && top.size() > 1);
  std::size_t number = 0;
  const auto is_numbered = [&number](std::string_view name) {
    return name.empty() || name == std::to_string(number++);
  };
  if ((is_declared && std::ranges::all_of(top, is_numbered)) || top == Fields{"", "0"}) return true;
  if (has_user_and_item_names(top)) return true;
  if (find_row(cell_at(top, 0))) return false;
  const bool has_id = std::ranges::any_of(top, [this](std::string_view cell) { return find_row(cell).has_value(); });
  for (std::size_t column = 0; column < top.size(); ++column) {
    const std::string_view name = top[column];
    const bool is_name = is_name_for_role(name, own_.role) || is_selected_name(name, given_) ||
                         is_selected_name(name, trained_) || name_key(name) == "id" ||
                         (is_id_heading(name) && ((column == 0 && !has_id) || count_known(rows, column) > 0));
    // A word such as "Customer" is data if the next line repeats it, as in "Customer 1" and "Customer 2".
    if (is_name && !find_row(name) && (rows.size() == 1 || cell_at(rows[1], column) != name)) return true;
  }
  return false;
}

ListColumn ListReader::find_by_name(std::string_view wanted) const {
  auto found = wanted.empty() || is_digits(wanted) ? names_.end() : std::ranges::find(names_, wanted);
  if (found == names_.end())
    found = std::ranges::find_if(names_, [wanted](std::string_view name) { return is_selected_name(name, wanted); });
  return found == names_.end() ? std::nullopt : ListColumn(found - names_.begin());
}

ListColumn ListReader::find_by_number(std::string_view setting) const {
  const std::uint64_t number = is_digits(setting) ? digits_value(setting).value_or(0) : 0;
  return number >= 1 && number <= counts_.size() ? ListColumn(number - 1) : std::nullopt;
}

ListColumn ListReader::find_given_column() const {
  const ListColumn numbered = find_by_number(given_);
  if (!numbered) return find_by_name(given_);
  if (!options_.is_shared) return numbered;
  // The column numbers in the options may be meant for another input file. Ignore them if they contradict this list's
  // header, or if they select a column without known ids while another column has some.
  const ListColumn other = find_by_number(options_.given.columns.*other_.setting);
  if (other && is_name_for_role(cell_at(names_, *other), own_.role) && !has_user_and_item_names(names_))
    return std::nullopt;
  return has_known(*numbered) || std::ranges::max(counts_) == 0 ? numbered : std::nullopt;
}

ListColumn ListReader::find_named_column() const {
  if (const ListColumn column = find_by_name(trained_)) return column;
  const ListColumn id = find_by_name("id");
  for (const std::string_view name : known_names(own_.role)) {
    const ListColumn column = find_by_name(name);
    if (!column) continue;
    // With the header `id,product`, the product column may hold titles, so prefer `id` if it has known ids and the
    // other column has none. If the model has string ids, do not trust numbers in `id`, which may be just row numbers.
    const bool has_titles = id && !has_known(*column) && !has_numbers(*column) && has_known(*id) &&
                            (known_.kind() != IdKind::kLabel || !has_numbers(*id));
    return has_titles ? id : column;
  }
  for (const std::string_view name : known_names(own_.role)) {  // Try nested fields, such as "order.sku".
    const auto found = std::ranges::find(names_, name, [](auto path) { return name_key(innermost_name(path)); });
    if (!is_delimited_ && found != names_.end()) return found - names_.begin();
  }
  if (!id) {
    const auto score = [this](std::string_view name) { return name_score(name, own_.role); };
    const auto best = std::ranges::max_element(names_, {}, score);
    const bool is_clear = best != names_.end() && score(*best) >= kClearNameScore && has_known(best - names_.begin());
    return is_clear ? ListColumn(best - names_.begin()) : std::nullopt;
  }
  // If `id` has no ids that the model knows, either all ids are new or they are in another column. Keep `id` if no
  // column has known ids, or if the matches are numbers that may agree by chance.
  const std::size_t best = std::ranges::max_element(counts_) - counts_.begin();
  const bool counts_rows = counts_[best] == rows_.size() && rows_.back()[*id] == std::to_string(rows_.size());
  return has_known(*id) || !has_known(best) || (has_numbers(*id) && has_numbers(best) && !counts_rows) ? id
                                                                                                       : std::nullopt;
}

std::size_t ListReader::guess_column() {
  if (options_.must_be_certain)
    reject(fmt::format("no column is named {0}; add a header line that names it, or pass --columns {0}=NUMBER",
                       own_.name));
  std::vector<std::size_t> counts = counts_;
  for (std::size_t column = 0; column < names_.size(); ++column) {
    if (is_name_for_role(names_[column], other_.role) || is_name_for_role(names_[column], ColumnRole::kValue))
      counts[column] = 0;
  }
  const auto best = std::ranges::max_element(counts);
  if (*best == 0 && (!is_delimited_ || is_name_for_role(cell_at(names_, 0), other_.role))) {
    reject(fmt::format("cannot identify the {0} column among {1}; specify it with --columns {0}=COLUMN", own_.name,
                       quoted_names()));
  }

  // If the file holds interactions, assume the column order of the training data. Repeated users indicate interactions,
  // since a plain list has each id once.
  const ListColumn given_item = find_by_number(options_.trained.columns.item);
  const std::size_t user = find_by_number(options_.trained.columns.user).value_or(given_item == 0U ? 1 : 0);
  const std::size_t item = given_item.value_or(user == 1 ? 0 : 1);
  const bool is_of_users = own_.role == ColumnRole::kUser;
  const std::size_t place = is_of_users ? user : item;
  const bool is_adjacency = names_.empty() && are_adjacency_lines(shape_->rows, shape_->delimiter, false);
  const auto has_other_id = [&](const Fields& cells) {
    const std::optional<RowIndex> row = options_.other_ids->find(cell_at(cells, is_of_users ? item : user));
    return row && options_.other_ids->is_used(*row);
  };
  const bool are_pairs = options_.other_ids == nullptr || std::ranges::any_of(rows_, has_other_id);
  const bool is_like_training = !are_cells_distinct(rows_, user) || is_adjacency || find_by_number(trained_);
  if (is_like_training && are_pairs && place < counts.size() && (counts[place] > 0 || *best == 0)) {
    takes_rest_ = is_adjacency && !is_of_users;
    return place;
  }
  const auto second = std::find(best + 1, counts.end(), *best);
  if (*best == 0 || second == counts.end()) return best - counts.begin();
  reject(
      fmt::format("columns {0} and {1} both contain {2} ids; add a header line that names the correct column "
                  "{2}_id, or pass --columns {2}=NUMBER",
                  best - counts.begin() + 1, second - counts.begin() + 1, own_.name));
}

/// Throws if the first line of a single column is ambiguous, and the list must be certain.
void ListReader::check_single_column() {
  const std::string_view name = cell_at(names_, 0);
  result_.has_given_column = is_selected_name(name, given_);
  // pandas writes the header "0" above an unnamed column.
  const bool may_be_header = names_.empty() && rows_.size() > 1 && rows_.front()[0] == "0" && find_row("0") &&
                             options_.given.header == HeaderLine::kAuto;
  const bool names_other_side =
      is_name_for_role(name, other_.role) && !is_name_for_role(name, own_.role) && name != trained_;
  if (options_.must_be_certain && !result_.has_given_column && (names_other_side || may_be_header)) {
    reject(fmt::format(R"(the first line {0} is ambiguous in a list of {1}s; begin the file with the header "{1}")",
                       quote(may_be_header ? "0" : name), own_.name));
  }
}

void ListReader::choose_column() {
  if (counts_.empty()) reject("the table has no column of ids");
  takes_rest_ = form_ == LineForm::kOneLine;
  if (form_ == LineForm::kWhole || (shape_ == nullptr && counts_.size() == 1)) return check_single_column();
  if (rows_.empty() || form_ != LineForm::kFields) return;
  ListColumn column = find_given_column();
  result_.has_given_column = column.has_value();
  if (shape_ != nullptr && shape_->format == FileFormat::kMatrixMarket) column = static_cast<std::size_t>(own_.role);
  if (!column) column = find_named_column();
  column_ = column ? *column : guess_column();
  if (!given_.empty() && !result_.has_given_column && !options_.is_shared) {
    reject(fmt::format("there is no column {} for the {} among {}; correct --columns", quote(given_), own_.name,
                       names_.empty() ? counted(counts_.size(), "unnamed column") : quoted_names()));
  }
}

void ListReader::describe_column() {
  std::string& text = result_.list.read_as;
  if (!is_delimited_) {
    text = fmt::format("in the {} {}", shape_ != nullptr ? "JSON field" : "column", quote(names_[column_]));
    return;
  }
  text = rows_.empty() && names_.empty() ? "because the file is empty"
         : form_ == LineForm::kWhole     ? "one per line"
         : form_ == LineForm::kOneLine   ? "all on one line"
         : form_ == LineForm::kBrackets  ? "in brackets"
                                         : fmt::format("in column {}{}", column_ + 1, takes_rest_ ? " and on" : "");
  if (!shape_->header.empty()) text += ", below the header " + quote(shape_->header);
}

bool ListReader::add_if_known(std::string_view id) {
  const std::optional<RowIndex> row = find_row(id);
  if (row) is_listed_[*row] = true;
  return row.has_value();
}

void ListReader::add_id(std::string_view id) {
  if (add_if_known(id)) return;
  std::string scratch;
  id = normalize_id(id, scratch);
  const bool keeps_words = options_.given.missing == MissingEntries::kKeep;
  const CellKind kind = keeps_words && !id.empty() ? CellKind::kData : cell_kind(id);
  if (kind == CellKind::kMissing || (kind == CellKind::kMissingAmongNumbers && has_numbers_)) {
    missing_ += id.empty() && takes_rest_ ? 0 : 1;
    return;
  }
  if (has_control_character(id))
    throw Error(ErrorCode::kBadInput, quote(id) + " is not a valid id: it contains a control character", place_());
  if (has_numbers_ && !whole_number(id).empty()) id = whole_number(id);
  if (unknown_.emplace(id).second) result_.list.unknown.emplace_back(id);
}

void ListReader::add_cell(std::string_view cell) {
  if (shape_ != nullptr && !is_utf8(cell)) throw Error(ErrorCode::kBadInput, not_utf8_message(cell), place_());
  if (add_if_known(cell)) return;
  std::string bracketed;
  if (form_ == LineForm::kBrackets) {  // The line may hold only a part of a list.
    cell = cell.substr(0, cell.find_last_not_of(" \t,") + 1).substr(cell.find_first_not_of(" \t,"));
    cell = bracketed = fmt::format("{}{}{}", cell.starts_with('[') ? "" : "[", cell, cell.ends_with(']') ? "" : "]");
  }
  const ListKind kind = splitter_.split(cell);
  const Fields& elements = splitter_.elements();
  if (kind == ListKind::kNested || kind == ListKind::kAbbreviated) {
    throw Error(ErrorCode::kBadInput,
                fmt::format("the list {} is {}; write one id per line", quote(cell),
                            kind == ListKind::kNested ? "nested" : "abbreviated"),
                place_());
  }
  // An id such as "[deleted]" is not a list.
  const bool is_list = kind == ListKind::kFlat && (form_ == LineForm::kBrackets || splitter_.is_certain() ||
                                                   elements.size() != 1 || find_row(elements.front()));
  if (!is_list) return add_id(cell);
  for (const std::string_view element : elements) {
    const bool is_null = (element == "null" || element == "None") && !find_row(element);
    add_id(is_null ? std::string_view() : element);
  }
}

ListReadResult ListReader::read(const Table& table) && {
  file_ = table.name;
  if (const auto* const text = dynamic_cast<const TextTable*>(&table)) {
    shape_ = &text->shape();
    is_delimited_ = !text->is_json();
    form_ = shape_->form;
  }
  const std::vector<std::vector<std::string>> sample = table.first_rows(table.all_columns());
  for (const std::vector<std::string>& row : sample) rows_.emplace_back(row.begin(), row.end());
  for (const TableColumn& column : table.columns) {
    if (table.has_header) names_.emplace_back(column.name);
    counts_.push_back(count_known(rows_, counts_.size()));
  }
  choose_column();
  if (const std::string_view name = cell_at(names_, column_); is_delimited_ && !is_utf8(name))
    throw Error(ErrorCode::kBadInput, not_utf8_message(name), place(file_, shape_->header_line, 0));
  describe_column();
  has_numbers_ = known_.kind() != IdKind::kLabel || has_numbers(column_);

  const std::unique_ptr<TableRows> pass = table.rows({{column_}});
  std::uint64_t current = 0;
  place_ = [&] { return pass->format_location(current); };
  pass->for_each([&](const Fields& cells, std::uint64_t row) {
    current = row;
    add_cell(cell_at(cells, column_));
    for (std::size_t column = column_ + 1; takes_rest_ && column < cells.size(); ++column) add_cell(cells[column]);
  });

  IdList& list = result_.list;
  for (RowIndex row = 0; row < known_.size(); ++row) {
    if (is_listed_[row]) list.rows.push_back(row);
  }
  list.match.unknown = list.unknown.size();
  list.match.ids = list.rows.size() + list.unknown.size();
  if (missing_ > 0) list.read_as += "; skipped " + counted(missing_, "missing id");
  return std::move(result_);
}

}  // namespace

ListReadResult read_id_list(const std::filesystem::path& path, const IdMap& known, Side side,
                            const ListOptions& options) {
  ListReader reader(known, side, options);
  return read_table(path, reader.table_options(), [&](const Table& table) { return std::move(reader).read(table); });
}

}  // namespace concerto::data
