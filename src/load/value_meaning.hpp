// Decides what the values of the training data mean, before the data is built.
#pragma once

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "concerto/config/config.hpp"

#include "config/parsing/value_kind.hpp"
#include "data/build/columns.hpp"
#include "data/dataset.hpp"
#include "table/parser/value_scan.hpp"

namespace concerto {

/// Returns what the values of `data.train` mean, from the name of their column and from whether they vary. Errors from
/// reading propagate.
[[nodiscard]] config::ValueKind detect_value_kind(const Config& config);
/// Returns the meaning of the values in a column. A matrix has no column names, and a file without a header has
/// numbers.
[[nodiscard]] config::ValueKind kind_of_values(const std::string& name, const data::ValueVariety& values);
/// Returns a callback that calls `detect_value_kind` and stores the encryption key in `key`. Use it if the key is
/// needed again later, because a pipe or a prompt supplies it only once.
[[nodiscard]] inline auto make_value_kind_detector(SharedKey& key) {
  return [&key](const Config& config) {
    key = AtRestKey::held_or_read(config.security.at_rest_key);
    return detect_value_kind(config);
  };
}

/// Returns whether the values may be amounts, of which a return can cancel a part. Ratings are not.
[[nodiscard]] bool may_hold_amounts(const ReadAs& read_as);

/// Returns whether a time column that cannot be read begins with a word such as "weekend". It then orders no lines.
[[nodiscard]] bool has_words_as_times(const ReadAs& read_as);

/// Distinct values in ascending order, with their counts.
using ValueLevels = std::vector<std::pair<float, EntryIndex>>;

/// Counts the values of all workers. Each is cut to eight significant bits, which leaves any rating scale intact.
[[nodiscard]] ValueLevels count_levels(const builder::Column<float>& values, const data::Team& team);

/// Returns the marks for "not rated" among ratings, as the limits that drop them. A mark is a number such as -1 or 99
/// that a gap separates from the scale, or a 0 or -1 below the scale that is the commonest value.
[[nodiscard]] std::pair<std::optional<double>, std::optional<double>> limits_without_marks(const ValueLevels& levels);

/// Returns whether a run drops such marks from the column `read_as.columns.value`. A limit that was set is obeyed.
[[nodiscard]] bool drops_marks(const DataSpec& spec, const ReadAs& read_as);

}  // namespace concerto
