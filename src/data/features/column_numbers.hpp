// Reads a column as amounts or dates. The cells that have only one reading decide how the others are read.
#pragma once

#include <string>

#include "data/features/feature_table.hpp"

namespace concerto {

/// How a column is written. A model stores this, because a file of a few new items may not show it.
struct NumberStyle {
  bool has_dates = false;  ///< The numbers are days since 1970.
  bool is_day_first = false;
  bool is_order_known = false;      ///< Whether the dates have shown if the day or the month is first.
  bool has_decimal_comma = false;   ///< "1,299" is less than 2.
  bool has_grouping_point = false;  ///< "1.299" is 1299.
  std::string unit{};
};

struct NumberReading {
  NumberStyle style;
  std::string doubt{};  ///< What had to be guessed, as the end of a sentence about the column.
};

/// Fills `column.numbers`. `trained` is the style of the column in a model, or null. See FeatureEncoding for
/// `is_first_version`.
NumberReading read_column_numbers(FeatureColumn& column, const NumberStyle* trained, bool is_first_version = false);

}  // namespace concerto
