// The values of one column as a sparse matrix, before they are weighted and scaled.
#pragma once

#include <string>
#include <vector>

#include "data/features/encoding.hpp"

namespace concerto {

/// Decides the role of a column unless it is given, and collects its tokens or knots. The weights become 1. If
/// `is_one_of_many_numbers`, a number with many distinct values gets no knots. Errors name `source`.
[[nodiscard]] ColumnEncoding survey_column(const FeatureColumn& column, const std::vector<bool>& is_trained,
                                           std::optional<FeatureRole> given, bool is_one_of_many_numbers,
                                           const std::string& source);

/// A row for each row of the table. The features of a row are in no order, and may repeat.
[[nodiscard]] CompressedMatrix values_of_column(const FeatureTable& table, const FeatureColumn& column,
                                                const ColumnEncoding& encoding);

}  // namespace concerto
