// Parses a feature column as amounts or dates. The unambiguous cells determine how the ambiguous ones are interpreted.
#pragma once

#include <string>

#include "data/features/feature_table.hpp"

namespace concerto {

/// The number or date format of a column. A model stores it, because a later file with only a few new items may not
/// reveal the format.
struct NumberStyle {
  bool has_dates = false;  ///< Whether the cells are dates, which are converted to days since 1970.
  bool is_day_first = false;
  bool is_order_known = false;      ///< Whether the dates showed unambiguously that the day or the month is first.
  bool has_decimal_comma = false;   ///< Whether "1,299" means 1.299.
  bool has_grouping_point = false;  ///< Whether "1.299" means 1299.
  std::string unit{};
};

struct DetectedNumberStyle {
  NumberStyle style;
  std::string doubt{};  ///< Why the numbers must not be used, or empty. It continues the phrase "the column X".
};

/// Parses the texts of `column` into `column.numbers`, and returns the format that was used. `trained` is the format
/// that a model has stored for the column, or null to detect the format. Unambiguous cells can override its decimal
/// mark and date order. For `is_first_version`, see `FeatureEncoding`.
DetectedNumberStyle read_column_numbers(FeatureColumn& column, const NumberStyle* trained,
                                        bool is_first_version = false);

}  // namespace concerto
