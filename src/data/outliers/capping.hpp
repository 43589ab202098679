// Carrying out DatasetOptions::outliers, for data in memory and for data that is processed in batches.
#pragma once

#include <cstdint>
#include <functional>
#include <span>
#include <string>

#include "concerto/data/dataset.hpp"

#include "data/outliers/extremes.hpp"

namespace concerto::data {

/// Returns the id that a number in a column of users or items stands for.
using IdText = std::function<std::string(Side, std::uint32_t)>;
[[nodiscard]] inline IdText id_text_of(const RawRatings& ratings) {
  return [&ratings](Side side, std::uint32_t id) {
    return (side == Side::kUsers ? ratings.users : ratings.items).text(id);
  };
}

/// The outliers of one column, and the most extreme of them.
struct Outliers {
  EntryIndex count = 0;
  std::string column;  ///< "value" or "timestamp"
  std::string extreme;
  std::string user;
  std::string item;
  std::string others;  ///< the ordinary ones, as in "which range from 1 to 5"

  /// "the value 9999 of user 7 and item 3 lies far outside all others, which range from 1 to 5"
  [[nodiscard]] std::string describe() const;
};

/// Adds outliers that were capped to `counts`, or throws Error{kBadInput} for OutlierAction::kError.
void report_outliers(const Outliers& outliers, OutlierAction action, BuildCounts& counts);

/// Show all values to `survey` first. If there are outliers, show all interactions to `cap` and then call `report`.
/// Values that the options drop are left alone. Each member of a team shows its own share of the `entries`.
class ValueCapping {
 public:
  ValueCapping(const DatasetOptions& options, EntryIndex entries, Team team = {});

  [[nodiscard]] static bool is_wanted(const DatasetOptions& options) noexcept {
    return options.use_values && options.events.empty() && options.outliers != OutlierAction::kKeep;
  }
  void survey(std::span<const float> values);
  /// Ends the survey.
  [[nodiscard]] bool finds_outliers();
  void cap(std::span<const std::uint32_t> users, std::span<const std::uint32_t> items, std::span<float> values);
  /// `id_text` returns the id that a number given to `cap` stands for.
  void report(const std::function<std::string(Side, std::uint32_t)>& id_text, BuildCounts& counts) const;

 private:
  const DatasetOptions& options_;
  ValueSurvey survey_;
  Team team_;
  OrdinaryRange range_;
  EntryIndex count_ = 0;
  float extreme_ = 0.0F;
  std::uint32_t user_ = 0;
  std::uint32_t item_ = 0;
};

/// All of these steps for data in memory.
void cap_values(RawRatings& ratings, const DatasetOptions& options, BuildCounts& counts);

/// Finds the outliers of a matrix without changing it.
[[nodiscard]] Outliers find_outliers(const CompressedRows& matrix, const IdMap& users, const IdMap& items,
                                     bool are_ratings);

}  // namespace concerto::data
