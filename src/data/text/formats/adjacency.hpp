// Adjacency lines, `user item item ...`, told from the lines of a table.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "data/text/text_fields.hpp"

namespace concerto::data {

/// How many fields lines have.
struct FieldCounts {
  std::size_t modal = 0;  ///< the most frequent number; among equals the one that came first
  std::size_t modal_lines = 0;
  std::size_t distinct = 0;
};
[[nodiscard]] FieldCounts count_fields(const std::vector<Fields>& lines);

/// Are these lines lists of ids, and can they be no table? `is_expected`: files beside this one are such lists, so that
/// its lines need not differ in length.
[[nodiscard]] bool are_adjacency_lines(const std::vector<Fields>& lines, const FieldCounts& counts, Delimiter delimiter,
                                       bool is_expected);

/// Error{kBadInput} for lines `count item item ...`, whose user is the number of the line.
void refuse_counts_as_users(const std::vector<Fields>& lines, const std::string& where);

}  // namespace concerto::data
