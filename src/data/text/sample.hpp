// The first lines of a text file, from which its layout is told, and what stands above its table.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "data/text/text_fields.hpp"

namespace concerto::data {

/// Lines that are neither blank nor remarks at the top.
struct SampleLines {
  std::vector<std::string_view> text;
  std::vector<std::uint64_t> numbers;  ///< from 0, all lines counted
  bool is_whole = false;               ///< there are no other lines
  std::string_view remark;             ///< the last remark at the top, without its mark; it may name the columns
  std::string_view separator;          ///< what a line "sep=;" says

  void drop_first(std::size_t count);
};

/// `sample` is the beginning of a file, or all of it; its lines are taken from `begin` on.
[[nodiscard]] SampleLines sample_lines(std::string_view sample, bool is_whole, std::size_t begin);

/// "# made by hand": a line of remarks, not data.
[[nodiscard]] bool is_remark(std::string_view line) noexcept;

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
};
[[nodiscard]] std::optional<SizeLine> find_size_line(const std::vector<Fields>& lines, bool is_whole);

}  // namespace concerto::data
