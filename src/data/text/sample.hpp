// The first lines of a text file, from which its layout is told, and what stands above its table.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "data/text/text_fields.hpp"

namespace concerto::data {

inline constexpr std::size_t kSampleLines = 1000;

/// Lines that are neither blank nor remarks at the top.
struct SampleLines {
  std::vector<std::string_view> text;
  std::vector<std::uint64_t> numbers;  ///< from 0, all lines counted
  bool is_whole = false;               ///< there are no other lines
  std::string_view remark;             ///< the last remark at the top, without its mark; it may name the columns
  std::string_view separator;          ///< what a line "sep=;" says
  bool is_boxed = false;               ///< the table has a frame, as MySQL and Spark print it
  bool is_cut = false;                 ///< the only line continues after the end of the sample

  void drop_first(std::size_t count);
};

/// `sample` is the beginning of a file, or all of it; its lines are taken from `begin` on.
[[nodiscard]] SampleLines sample_lines(std::string_view sample, bool is_whole, std::size_t begin);

/// "# made by hand": a line of remarks, not data.
[[nodiscard]] bool is_remark(std::string_view line) noexcept;

/// True for what SQL clients print around a table: "+----+----+", "(3 rows)", "3 rows in set (0.00 sec)" and the like.
[[nodiscard]] bool is_client_output(std::string_view line) noexcept;

/// The number of bytes that the first few records of `text` take up, where quoted fields may contain line breaks. It is
/// npos if `text` does not contain that many whole records. `is_whole` says that no more text follows.
[[nodiscard]] std::size_t end_of_first_records(std::string_view text, bool is_whole);

/// `lines`, which follow one another in one text, with those joined whose line break stands in a quoted field.
[[nodiscard]] std::vector<std::string_view> join_quoted(const std::vector<std::string_view>& lines,
                                                        Delimiter delimiter);
/// The same; false if there are none such.
bool join_quoted(SampleLines& lines, Delimiter delimiter);

/// How many of the first lines stand above a table: titles, and the names of groups of columns.
[[nodiscard]] std::size_t lines_above(const std::vector<Fields>& lines);

/// A first line `users items entries`, or only some of them.
struct SizeLine {
  /// Given where the line could be an entry too, if there are not so many others.
  std::optional<std::uint64_t> entries;
  std::size_t lines = 1;  ///< 3 in the UCI bag-of-words format, which has each size on its own line
};
[[nodiscard]] std::optional<SizeLine> find_size_line(const std::vector<Fields>& lines, bool is_whole);

}  // namespace concerto::data
