// Samples the first lines of a text file, and classifies them: comments, titles, headers, sizes and adjacency lists.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "table/text/text_fields.hpp"

namespace concerto::data {

inline constexpr std::size_t kSampleLines = 1000;

/// The first lines of a file, without blank lines, comments and the decoration that SQL clients print.
struct SampleLines {
  std::vector<std::string_view> text;
  std::vector<std::uint64_t> numbers;  ///< The 0-based line number of each line in the file.
  bool is_whole = false;               ///< Whether the sample reaches the end of the file.
  std::string_view last_comment;       ///< The last leading comment, without its marker. It may name the columns.
  std::string_view separator;          ///< The separator that a line such as "sep=;" declares.
  bool is_boxed = false;               ///< Whether the table has a frame, as MySQL and Spark print it.
  bool is_cut = false;                 ///< Whether the only line continues past the end of the sample.
};

/// Collects the lines of `sample`, which is the beginning of a file, or all of it if `is_whole` is true.
[[nodiscard]] SampleLines sample_lines(std::string_view sample, bool is_whole);

/// Returns whether a line has only blanks and separators, which is how spreadsheets write an empty row.
[[nodiscard]] bool is_blank_line(std::string_view line) noexcept;

/// Returns whether `line` is a comment, such as "# made by hand".
[[nodiscard]] bool is_comment_line(std::string_view line) noexcept;

/// Returns whether `line` is something that SQL clients print around a table, such as "+----+----+", "(3 rows)" or "3
/// rows in set (0.00 sec)".
[[nodiscard]] bool is_sql_client_decoration(std::string_view line) noexcept;

/// Returns the length in bytes of the first few records of `text`, whose quoted fields may contain line breaks. Returns
/// npos if `text` does not contain that many whole records. `is_whole` says that no more text follows.
[[nodiscard]] std::size_t end_of_first_records(std::string_view text, bool is_whole);

/// Joins the lines whose line break is inside a quoted field. Returns false if there are none.
bool join_quoted(SampleLines& lines, Delimiter delimiter);

[[nodiscard]] std::vector<Fields> split_lines(const std::vector<std::string_view>& lines, Delimiter delimiter);

/// Statistics of the number of fields per line.
struct FieldCounts {
  std::size_t modal = 0;  ///< The most frequent number of fields. Ties go to the one that occurs first.
  std::size_t modal_lines = 0;
  std::size_t distinct = 0;
};

[[nodiscard]] FieldCounts count_fields(std::span<const Fields> lines);

[[nodiscard]] std::size_t count_filled_fields(const Fields& fields);

/// Returns whether most of the cells of a column that are not missing are whole numbers.
[[nodiscard]] bool has_whole_numbers(std::span<const Fields> lines, std::size_t column);

/// Returns whether no two lines have the same cell in a column.
[[nodiscard]] bool are_cells_distinct(std::span<const Fields> lines, std::size_t column);

/// A test of the first of some lines, which may compare it with the others.
using FirstLineTest = std::function<bool(std::span<const Fields>)>;

/// Returns whether the first line is a header, judging only by the lines.
[[nodiscard]] bool is_header(std::span<const Fields> lines);

/// Returns how many of the first lines precede the table, such as titles and the names of column groups. `starts_table`
/// may recognize beginnings of a table other than a header or integer ids.
[[nodiscard]] std::size_t count_title_lines(std::span<const Fields> lines, const FirstLineTest& starts_table = {});

/// Describes a first line that gives the numbers of users, items and interactions, or only some of them.
struct SizeLine {
  /// The declared number of interactions. Set only if the line could also be read as an interaction. In that case, the
  /// line is taken as a size declaration only if exactly this many lines follow it.
  std::optional<std::uint64_t> entries;
  std::size_t lines = 1;  ///< The number of lines that declare sizes, which is 3 in the UCI bag-of-words format.
};

[[nodiscard]] std::optional<SizeLine> find_size_line(std::span<const Fields> lines, bool is_whole);

/// Returns true if the lines have the form `user item item ...` and do not look like tabular data. Set `is_expected` if
/// the training data had this format. The lines then need not differ in length.
[[nodiscard]] bool are_adjacency_lines(std::span<const Fields> lines, Delimiter delimiter, bool is_expected);

}  // namespace concerto::data
