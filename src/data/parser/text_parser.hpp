// Parses one chunk of lines into interactions. Each thread has its own parser, whose results depend only on the chunk
// and the rules. Line numbers are relative to the first line of the chunk.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/base/ids.hpp"

#include "data/labels/label_list.hpp"
#include "data/labels/label_table.hpp"
#include "data/parser/coded_labels.hpp"
#include "data/parser/line_chunks.hpp"
#include "data/parser/text_layout.hpp"
#include "data/text/ids.hpp"
#include "data/text/lists.hpp"
#include "data/text/missing.hpp"

namespace concerto::data {

/// The parsing rules, which are the same for all chunks of one pass over a file. The arrays have one element for users
/// and one for items.
struct ParseRules {
  TextLayout layout;
  bool keep_times = false;
  bool may_lack_times = false;                    ///< See `ReadOptions`.
  std::array<bool, 2> is_label = {false, false};  ///< Whether the ids are read as strings (labels).
  /// The exclusive upper bound of an integer id minus the index base.
  std::array<std::uint32_t, 2> limit = {kNoRow, kNoRow};
  std::array<bool, 2> is_declared = {false, false};  ///< Whether `limit` was declared by the file or the options.
  /// Whether all ids are numbers, so that "None" is a missing id.
  std::array<bool, 2> are_numbers = {false, false};
  MissingEntries missing = MissingEntries::kError;
  /// Ids such as "None" that an earlier pass found to be missing.
  std::array<std::vector<std::string>, 2> missing_words;
  std::optional<float> missing_value;  ///< Replaces missing values if they are allowed.
  EventWeights events{};

  /// The labels of a frame keep their spelling until all of them are known. See data/spellings.hpp.
  [[nodiscard]] bool keeps_spellings() const noexcept { return layout.read_as.is_frame; }
  [[nodiscard]] bool keeps_any_id() const noexcept { return keeps_spellings() && missing == MissingEntries::kKeep; }
};

/// An error in a line. The reader adds the file name and the number of lines before the chunk.
struct LineProblem {
  std::uint64_t line = 0;
  unsigned field = 0;
  std::string message;
};

class TextParser {
 public:
  explicit TextParser(const ParseRules& rules) : rules_(rules) {}

  /// Parses the lines of `chunk` up to the first problem. The chunk must stay valid until its labels have been
  /// numbered.
  void parse(const TextChunk& chunk);
  /// Inserts the string ids of a side into `table`. Afterwards, `ids(side)` holds their numbers in that table.
  void number_labels(std::size_t side, LabelTable& table);
  /// Returns the string id of an interaction. Do not call this after `number_labels` for the same side.
  [[nodiscard]] std::string_view label(std::size_t side, std::size_t entry) const {
    return coded_[side].text(ids_[side][entry], labels_[side]);
  }

  [[nodiscard]] std::size_t size() const noexcept { return count_; }
  [[nodiscard]] std::uint64_t lines() const noexcept { return lines_; }
  /// Returns the ids of a side. For string ids, the numbers are meaningful only after `number_labels`.
  [[nodiscard]] const std::uint32_t* ids(std::size_t side) const noexcept { return ids_[side].get(); }
  [[nodiscard]] const float* values() const noexcept { return values_.get(); }
  [[nodiscard]] const std::int64_t* times() const noexcept { return times_.get(); }

  [[nodiscard]] const std::optional<LineProblem>& problem() const noexcept { return problem_; }
  /// Whether parsing stopped at an id that cannot be stored as an integer.
  [[nodiscard]] bool needs_labels(std::size_t side) const noexcept { return needs_labels_[side]; }
  /// `saw_text` returns whether a column of labels had an id that is neither a number nor a word for a missing value.
  /// `no_number` returns the error for the first such word, such as "None". It applies if the whole column has no text.
  [[nodiscard]] bool saw_text(std::size_t side) const noexcept { return saw_text_[side]; }
  [[nodiscard]] const std::optional<LineProblem>& no_number(std::size_t side) const noexcept {
    return no_number_[side];
  }
  /// Whether a column of labels had an id such as "15.0", which may be the same as "15".
  [[nodiscard]] bool saw_decimal(std::size_t side) const noexcept { return saw_decimal_[side]; }
  /// Whether parsing stopped at a quoted field that may continue on the next line.
  [[nodiscard]] bool saw_line_break() const noexcept { return saw_line_break_; }
  /// Returns the number of lines or list elements that were skipped because of a missing or unreadable field.
  [[nodiscard]] std::uint64_t skipped() const noexcept { return skipped_; }
  /// `unreadable` returns the number of lines with an unreadable cell, and `first_unreadable` describes the first. They
  /// are recorded only with `MissingEntries::kSkip`. Otherwise such a line is a `problem`.
  [[nodiscard]] std::uint64_t unreadable() const noexcept { return unreadable_; }
  [[nodiscard]] const std::optional<LineProblem>& first_unreadable() const noexcept { return first_unreadable_; }
  /// Whether a typed batch had ids that are not numbers.
  [[nodiscard]] bool saw_strings(std::size_t side) const noexcept { return saw_strings_[side] && count_ > 0; }
  /// Returns the number of events that were left out because of their type.
  [[nodiscard]] std::uint64_t skipped_events() const noexcept { return skipped_events_; }

 private:
  /// Clears the results and reserves space for `most` interactions.
  void reset(std::size_t most);
  void parse_batch(const RowBatch& batch);
  void parse_chunk(const TextChunk& chunk);
  template <bool kTwoCharacters, bool kHasValue>
  void parse_rows(const char* at, const char* end);
  template <bool kTwoCharacters>
  void parse_columns(const char* at, const char* end);
  void parse_adjacency(const char* at, const char* end);
  void parse_slowly(const char* at, const char* end);

  // Parses one line on the general path, and advances `at` to the next line. Returns false if parsing must stop.
  bool take_line(const char*& at, const char* end);
  bool take_row(std::string_view line);
  bool take_entry();
  bool take_lists();
  /// Begins a line with lists. `is_repeated` tells for each side whether all elements share one id.
  void begin_elements(std::array<bool, 2> is_repeated);
  bool take_adjacency();
  /// Sets `keys_[side]`, which the functions for ids below look at.
  void tidy_key(std::size_t side, unsigned field);
  [[nodiscard]] bool is_missing(std::size_t side) const;
  [[nodiscard]] std::optional<unsigned> missing_field() const;
  /// Counts the line as skipped if missing fields are skipped. Otherwise records an error and returns false.
  bool skip_missing(unsigned field);
  bool take_id(std::size_t side, unsigned field, std::uint32_t& id);
  bool take_index(std::size_t side, unsigned field, std::uint32_t& id);
  bool take_label(std::size_t side, unsigned field, std::uint32_t& id);
  /// Parses up to `count` rows on the fast path, and returns their number. Stops at the first row that is not plain.
  std::size_t take_plain_rows(const RowBatch& batch, std::size_t first, std::size_t count);
  bool take_plain_id(const Cells& cells, std::size_t row, std::size_t side, std::uint32_t& id);
  std::size_t take_plain_labels(const Cells& cells, std::size_t first, std::size_t count, std::size_t side);
  /// Parses rows that have no lists. `lines` holds the source row of each, or is empty if no lists were expanded.
  bool take_flat_rows(const RowBatch& batch, std::span<const std::int32_t> lines);
  /// Converts a row to text in `fields_`, which may point into `written_`.
  bool write_row(const RowBatch& batch, std::size_t row);
  /// Whether the fast path can store `label`, which must be printable ASCII, unchanged. The first id of a chunk that is
  /// text or looks like "15.0" is left to `take_label`, which records it.
  [[nodiscard, gnu::always_inline]] bool is_plain_label(std::size_t side, std::string_view label) const noexcept {
    if (label.empty() || label.front() == ' ') return false;
    const bool ends_with_digit = label.back() >= '0' && label.back() <= '9';  // No marker of a missing value does.
    if (!ends_with_digit && (label.back() == ' ' || cell_kind(label) != CellKind::kData)) return false;
    if (label.front() > '9') return saw_text_[side];
    return (saw_text_[side] || !whole_number(label).empty()) &&
           (saw_decimal_[side] || !label.ends_with('0') || label.find('.') == std::string_view::npos);
  }
  /// Stores the weight of a type. Returns false if the type is unlisted or skipped, which `take_entry` handles.
  bool take_plain_event(std::string_view type, float& value) const;
  bool check_key(std::size_t side, unsigned field);
  bool take_value(unsigned field, float& value);
  bool take_time(unsigned field, std::int64_t& time);
  /// Counts a line that cannot be read if such lines are skipped, and otherwise fails. Always returns false.
  bool reject_line(unsigned field, std::string message);
  bool fail(unsigned field, std::string message);
  [[nodiscard]] std::string beyond_limit(std::size_t side, std::string_view text) const;

  const ParseRules& rules_;
  RowBatch batch_;  // The current batch, into which labels may point.
  std::size_t capacity_ = 0;
  std::size_t count_ = 0;
  std::uint64_t lines_ = 0;
  std::array<std::unique_ptr<std::uint32_t[]>, 2> ids_;
  std::unique_ptr<float[]> values_;
  std::unique_ptr<std::int64_t[]> times_;
  std::array<LabelList, 2> labels_;
  std::array<DictionaryLabelCache, 2> coded_;
  std::vector<std::string_view> fields_;
  std::optional<LineProblem> problem_;
  std::array<bool, 2> needs_labels_ = {false, false};
  std::array<bool, 2> saw_text_ = {false, false};
  std::array<bool, 2> saw_decimal_ = {false, false};
  std::array<bool, 2> saw_strings_ = {false, false};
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
  std::array<ListSplitter, 4> lists_;  // One for each of `layout.lists`.
  // Within a line with lists: whether a side has one id for all elements, and its label once it has been stored.
  std::array<bool, 2> is_repeated_ = {false, false};
  std::array<std::optional<std::uint32_t>, 2> repeated_label_;
  std::array<std::optional<LineProblem>, 2> no_number_;
  bool saw_line_break_ = false;
  std::optional<LineProblem> first_unreadable_;
  std::uint64_t unreadable_ = 0;
  std::uint64_t skipped_ = 0;
  std::uint64_t skipped_events_ = 0;
};

}  // namespace concerto::data
