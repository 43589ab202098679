// Applies `DataSpec::outliers` to interaction values, both for data in memory and for data that is processed in
// batches.
#pragma once

#include <cstdint>
#include <functional>
#include <span>
#include <string>

#include "data/dataset.hpp"
#include "data/outliers/extremes.hpp"

namespace concerto::data {

/// A function that returns the original id for a number in the user or item column. The workers of a team call it
/// together, with the same arguments.
using IdFormatter = std::function<std::string(Side, std::uint32_t)>;
[[nodiscard]] inline IdFormatter make_id_formatter(const RawRatings& ratings) {
  return [&ratings](Side side, std::uint32_t id) {
    return (side == Side::kUsers ? ratings.users : ratings.items).text(id);
  };
}

/// Describes the outliers of one column, with the most extreme one as an example.
struct Outliers {
  EntryIndex count = 0;
  std::string column;  ///< Either "value" or "timestamp".
  std::string extreme;
  std::string user;
  std::string item;
  std::string others;  ///< A clause about the ordinary values, such as "which range from 1 to 5".

  /// Returns a message such as "the value 9999 of user 7 and item 3 lies far outside all others, which range from 1 to
  /// 5".
  [[nodiscard]] std::string describe() const;
};

/// Records the outliers and a warning in `counts` for `OutlierAction::kCap`, or throws Error{kBadInput} for
/// `OutlierAction::kError`. Does nothing for `OutlierAction::kKeep` or if there are no outliers.
void report_outliers(const Outliers& outliers, OutlierAction action, BuildCounts& counts);

/// Clamps outlying values to the range of the ordinary ones, in two passes. First pass all values to `survey`. If
/// `detect_outliers` returns true, pass all interactions to `cap` and then call `report`.
///
/// Values that the options filter out are ignored. `entries` is the total number of interactions, and each worker of a
/// team passes only its own share of them.
class ValueCapping {
 public:
  ValueCapping(const DataSpec& options, EntryIndex entries, Team team = {});

  [[nodiscard]] static bool is_enabled(const DataSpec& options) noexcept {
    return options.use_values && options.events.empty() && options.outliers != OutlierAction::kKeep;
  }
  void survey(std::span<const float> values);
  /// Ends the first pass, combines the results of all workers, and returns whether there are outliers.
  [[nodiscard]] bool detect_outliers();
  void cap(std::span<const std::uint32_t> users, std::span<const std::uint32_t> items, std::span<float> values);
  /// Reports the outliers of all workers with `report_outliers`. `id_text` returns the original id for a user or item
  /// number that was passed to `cap`.
  void report(const IdFormatter& id_text, BuildCounts& counts) const;

 private:
  const DataSpec& options_;
  ValueSurvey survey_;
  Team team_;
  OrdinaryRange range_;
  EntryIndex count_ = 0;
  float extreme_ = 0.0F;
  std::uint32_t user_ = 0;
  std::uint32_t item_ = 0;
};

/// Finds the outliers of a matrix without changing it.
[[nodiscard]] Outliers find_outliers(const CompressedRows& matrix, const IdMap& users, const IdMap& items,
                                     bool are_ratings);

}  // namespace concerto::data
