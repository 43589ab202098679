// Parsing one chunk of lines into entries. One parser belongs to one thread; what it says about a chunk depends on the
// chunk and the rules alone. It knows neither files nor other chunks: line numbers count from the chunk's first line.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/base/ids.hpp"

#include "table/labels/label_list.hpp"
#include "table/labels/label_table.hpp"
#include "table/parser/coded_labels.hpp"
#include "table/parser/text_layout.hpp"
#include "table/text/ids.hpp"
#include "table/text/lists.hpp"
#include "table/text/missing.hpp"
#include "table/typed/table.hpp"

namespace concerto::data {

/// How lines are to be read, the same for all chunks of one pass over a file.
struct ParseRules {
  TextLayout layout;
  bool keep_times = false;
  bool may_lack_times = false;                            ///< see ReadOptions
  std::array<bool, 2> is_label = {false, false};          ///< users, items
  std::array<std::uint32_t, 2> limit = {kNoRow, kNoRow};  ///< numeric ids, less the base, stay below it
  std::array<bool, 2> is_declared = {false, false};       ///< the limit is a count that was declared
  std::array<bool, 2> are_numbers = {false, false};       ///< no id is a word, so "None" is a missing one
  MissingEntries missing = MissingEntries::kError;
  std::array<std::vector<std::string>, 2> missing_words;  ///< ids such as "None" that turned out to be missing ones
  std::optional<float> missing_value;                     ///< see ReadOptions
  EventWeights events{};

  /// The labels of a frame keep their spelling until all of them are known. See data/spellings.hpp.
  [[nodiscard]] bool keeps_spellings() const noexcept { return layout.read_as.is_frame; }
  [[nodiscard]] bool keeps_any_id() const noexcept { return keeps_spellings() && missing == MissingEntries::kKeep; }
};

/// What is wrong with a line; the reader adds the file and the lines before the chunk.
struct LineProblem {
  std::uint64_t line = 0;
  unsigned field = 0;
  std::string message;
};

/// What the parsing of a chunk, or of all chunks so far, has found besides interactions. Arrays have an element for the
/// users and one for the items.
struct ParseFacts {
  std::uint64_t lines = 0;
  std::uint64_t skipped = 0;         ///< The number of lines left out because something is missing or unreadable.
  std::uint64_t skipped_events = 0;  ///< The number of events left out because of their type.
  std::uint64_t unreadable = 0;      ///< The number of skipped lines with a cell that could not be read.
  std::optional<LineProblem> first_unreadable;
  std::uint64_t bad_dates = 0;  ///< The number of lines that are left out although data.missing is not "skip".
  std::optional<LineProblem> first_bad_date;

  // The reasons for which parsing stops.
  std::optional<LineProblem> problem;
  std::array<bool, 2> needs_labels{};  ///< An id can be held only by a column of labels.
  bool saw_line_break = false;         ///< A quoted field may go on in the next line.

  // The ids in a column of labels.
  std::array<bool, 2> saw_text{};     ///< Whether an id can only be text.
  std::array<bool, 2> saw_decimal{};  ///< Whether an id is like "15.0", which may be the same as "15".
  /// The first word such as "None", which is a missing id unless other ids are text.
  std::array<std::optional<LineProblem>, 2> no_number;
  std::array<bool, 2> saw_strings{};  ///< Whether a typed batch had ids that are not numbers.
};

class TextParser {
 public:
  explicit TextParser(const ParseRules& rules) : rules_(rules) {}

  /// Parses all lines of `chunk`, up to the first problem. The chunk must stay until labels have their numbers.
  void parse(const TableChunk& chunk);
  /// Puts the ids of a column of labels into `table`; `ids(side)` are then their numbers in it.
  void number_labels(std::size_t side, LabelTable& table);
  /// Returns the label of an entry. It must not have been numbered.
  [[nodiscard]] std::string_view label(std::size_t side, std::size_t entry) const {
    return coded_[side].text(ids_[side][entry], labels_[side]);
  }

  [[nodiscard]] std::size_t size() const noexcept { return count_; }

  /// Numbers; in a column of labels they mean something after `number_labels`.
  [[nodiscard]] const std::uint32_t* ids(std::size_t side) const noexcept { return ids_[side].get(); }
  [[nodiscard]] const float* values() const noexcept { return values_.get(); }
  [[nodiscard]] const std::int64_t* times() const noexcept { return times_.get(); }

  [[nodiscard]] const ParseFacts& facts() const noexcept { return facts_; }

 private:
  /// Makes room for `most` entries.
  void reset(std::size_t most);
  void parse_batch(const RowBatch& batch);
  void parse_chunk(const TableChunk& chunk);
  template <bool kTwoCharacters, bool kHasValue>
  void parse_rows(const char* at, const char* end);
  template <bool kTwoCharacters>
  void parse_columns(const char* at, const char* end);
  void parse_adjacency(const char* at, const char* end);
  void parse_slowly(const char* at, const char* end);

  // One line in full; moves `at` to the next line. False where parsing stops.
  bool take_line(const char*& at, const char* end);
  bool take_row(std::string_view line);
  bool take_entry();
  bool take_lists();
  /// Begins a line in which these sides have one id for all elements.
  void begin_elements(std::array<bool, 2> is_repeated);
  bool take_adjacency();
  /// Sets `keys_[side]`, which the functions for ids below look at.
  void tidy_key(std::size_t side, unsigned field);
  [[nodiscard]] bool is_missing(std::size_t side) const;
  [[nodiscard]] std::optional<unsigned> missing_field() const;
  /// False where it is an error, which it then describes.
  bool skip_missing(unsigned field);
  bool take_id(std::size_t side, unsigned field, std::uint32_t& id);
  bool take_index(std::size_t side, unsigned field, std::uint32_t& id);
  bool take_label(std::size_t side, unsigned field, std::uint32_t& id);
  /// Takes up to `count` rows as long as they are plain, and returns their number.
  std::size_t take_plain_rows(const RowBatch& batch, std::size_t first, std::size_t count);
  bool take_plain_id(const Cells& cells, std::size_t row, std::size_t side, std::uint32_t& id);
  std::size_t take_plain_labels(const Cells& cells, std::size_t first, std::size_t count, std::size_t side);
  /// Takes rows without lists. `lines` has the line of each, or is empty if the rows are the lines.
  bool take_flat_rows(const RowBatch& batch, std::span<const std::int32_t> lines);
  /// Sets `fields_`, which may refer to `written_`.
  bool write_row(const RowBatch& batch, std::size_t row);
  /// Whether `take_label` would take this printable ASCII as it is. The first text and the first decimal are left to
  /// it.
  [[nodiscard, gnu::always_inline]] bool is_plain_label(std::size_t side, std::string_view label) const noexcept {
    if (label.empty() || label.front() == ' ') return false;
    const bool ends_with_digit = label.back() >= '0' && label.back() <= '9';  // No mark for a missing value does.
    if (!ends_with_digit && (label.back() == ' ' || cell_kind(label) != CellKind::kData)) return false;
    if (label.front() > '9') return facts_.saw_text[side];
    return (facts_.saw_text[side] || !whole_number(label).empty()) &&
           (facts_.saw_decimal[side] || !label.ends_with('0') || !label.contains('.'));
  }
  /// Stores the weight of a type. Returns false if the type is unlisted or skipped, which `take_entry` handles.
  bool take_plain_event(std::string_view type, float& value) const;
  bool check_key(std::size_t side, unsigned field);
  /// Fails if a field of a text is not UTF-8. Such a line is never skipped, because the file needs another encoding.
  bool check_encoding(unsigned field);
  bool take_value(unsigned field, float& value);
  bool take_time(unsigned field, std::int64_t& time);
  /// Counts a line that cannot be read if such lines are skipped, and otherwise fails. Always returns false.
  bool reject_line(unsigned field, std::string message);
  bool fail(unsigned field, std::string message);
  [[nodiscard]] std::string beyond_limit(std::size_t side, std::string_view text) const;

  const ParseRules& rules_;
  RowBatch batch_;  // which labels refer to
  std::size_t capacity_ = 0;
  std::size_t count_ = 0;
  bool has_other_bytes_ = false;  // Whether the chunk is text that is not all UTF-8.
  ParseFacts facts_;
  std::array<std::unique_ptr<std::uint32_t[]>, 2> ids_;
  std::unique_ptr<float[]> values_;
  std::unique_ptr<std::int64_t[]> times_;
  std::array<LabelList, 2> labels_;
  std::array<DictionaryLabelCache, 2> coded_;
  std::vector<std::string_view> fields_;
  struct Key {
    std::string_view text;  // The id in the form of `normalize_id`.
    std::string scratch;
    bool is_blank = false;  // Whether the cell is empty.
    bool is_damaged = false;
  };
  std::array<Key, 2> keys_;
  std::array<std::string, 4> written_;  // The user, item, value and time of a row of a batch.
  std::string scratch_;
  std::string unescaped_;
  std::array<ListSplitter, 4> lists_;  // one for each of `layout.lists`
  // Within a line with lists: whether a side has one id for all elements, and its label once it has been stored.
  std::array<bool, 2> is_repeated_ = {false, false};
  std::array<std::optional<std::uint32_t>, 2> repeated_label_;
};

}  // namespace concerto::data
