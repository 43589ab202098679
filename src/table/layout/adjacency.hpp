// Distinguishes adjacency lists, whose lines have the form `user item item ...`, from tabular data.
#pragma once

#include <cstddef>
#include <span>
#include <string>
#include <vector>

#include "table/text/text_fields.hpp"

namespace concerto::data {

/// Statistics of the number of fields per line.
struct FieldCounts {
  std::size_t modal = 0;  ///< The most frequent number of fields. Ties go to the one that occurs first.
  std::size_t modal_lines = 0;
  std::size_t distinct = 0;
};
[[nodiscard]] FieldCounts count_fields(std::span<const Fields> lines);

/// Returns true if the lines are lists of ids that do not look like tabular data. Set `is_expected` if the training
/// data had this format. The lines then need not differ in length.
[[nodiscard]] bool are_adjacency_lines(const std::vector<Fields>& lines, const FieldCounts& counts, Delimiter delimiter,
                                       bool is_expected);

/// Throws Error{kBadInput} if the lines look like `count item item ...`, a format that identifies users by line number.
void reject_leading_counts(const std::vector<Fields>& lines, const std::string& where);

}  // namespace concerto::data
