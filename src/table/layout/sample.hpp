// Samples the first lines of a text file for layout detection, and recognizes the lines that precede its table.
#pragma once

#include <cstdint>
#include <optional>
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

  void drop_first(std::size_t count);
};

/// Collects the lines of `sample` from the byte offset `begin` on. `sample` is the beginning of a file, or all of it if
/// `is_whole` is true.
[[nodiscard]] SampleLines sample_lines(std::string_view sample, bool is_whole, std::size_t begin);

/// Returns whether `line` is a comment, such as "# made by hand".
[[nodiscard]] bool is_comment_line(std::string_view line) noexcept;

/// Returns whether `line` is something that SQL clients print around a table, such as "+----+----+", "(3 rows)" or "3
/// rows in set (0.00 sec)".
[[nodiscard]] bool is_sql_client_decoration(std::string_view line) noexcept;

/// Returns the length in bytes of the first few records of `text`, whose quoted fields may contain line breaks. Returns
/// npos if `text` does not contain that many whole records. `is_whole` says that no more text follows.
[[nodiscard]] std::size_t end_of_first_records(std::string_view text, bool is_whole);

/// Returns `lines` after joining those whose line break is inside a quoted field. The lines must be views into the
/// same text, in order.
[[nodiscard]] std::vector<std::string_view> join_quoted(const std::vector<std::string_view>& lines,
                                                        Delimiter delimiter);
/// Joins, in place, the lines whose line break is inside a quoted field. Returns false if there are none.
bool join_quoted(SampleLines& lines, Delimiter delimiter);

/// Returns how many of the first lines precede the table, such as titles and the names of column groups.
[[nodiscard]] std::size_t count_title_lines(const std::vector<Fields>& lines);

/// Describes a first line that gives the numbers of users, items and interactions, or only some of them.
struct SizeLine {
  /// The declared number of interactions. Set only if the line could also be read as an interaction. In that case, the
  /// line is taken as a size declaration only if exactly this many lines follow it.
  std::optional<std::uint64_t> entries;
  std::size_t lines = 1;  ///< The number of lines that declare sizes, which is 3 in the UCI bag-of-words format.
};
[[nodiscard]] std::optional<SizeLine> find_size_line(const std::vector<Fields>& lines, bool is_whole);

}  // namespace concerto::data
