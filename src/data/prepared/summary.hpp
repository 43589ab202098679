// What the checks of training data need to know about it. Both builders collect this, and a prepared directory stores
// it, so the checks give the same warnings whether or not the interactions are in memory.
#pragma once

#include <span>
#include <string>
#include <utility>
#include <vector>

#include "concerto/data/pair_sample.hpp"
#include "concerto/data/spill.hpp"

#include "data/team/team.hpp"

namespace concerto::prepared {

struct TrainingSummary {
  static constexpr std::size_t kMostLevels = 101;
  static constexpr EntryIndex kSampledValues = 250'000;  ///< Users are in random order, so the first ones are a sample.

  RowIndex users = 0;  ///< Only those with interactions count, as for `items`.
  RowIndex items = 0;
  EntryIndex entries = 0;
  bool has_repeats = false;
  std::vector<float> extremes;  ///< The lowest and the highest value, if there are values.
  /// The ascending values of the first users, with their counts. Counting stops beyond kMostLevels distinct values.
  std::vector<std::pair<float, EntryIndex>> levels;
  EntryIndex most_of_user = 0;
  EntryIndex second_most_of_user = 0;
  RowIndex busiest_row = 0;
  std::string busiest_user;  ///< The builder sets this id if there is a dominant user.
  std::string latest_time;   ///< A line for the log.

  /// Adds the next users, who begin at row `first`. `rows` may have only offsets.
  void add(RowIndex first, const CompressedRows& rows);
  /// Adds the users of the other members, whose rows are in their order. `first_values` are up to kSampledValues of the
  /// values that this one has added.
  void add_up(std::span<const float> first_values, const data::Team& team);
  /// Sets `latest_time` from TimeBatches::sample.
  void note_times(std::span<const std::int64_t> sample);
  [[nodiscard]] bool has_dominant_user() const noexcept {
    return 10 * most_of_user > entries && most_of_user > 20 * second_most_of_user;
  }
};

struct BuildResults {
  BuildCounts counts;
  TrainingSummary summary;
  PairSample pairs;  ///< of the training set. It is empty unless the data is prepared.
  PreparedTestFacts test_facts;
  PreparedTestFacts validation_facts;
  std::uint64_t unknown_validation_users = 0;
  std::vector<VisitEntry> test_visits;  ///< See HeldOut::visits.
  std::vector<VisitEntry> validation_visits;
  std::optional<double> reference_time;  ///< See BuiltDataset.
  bool has_undated_lines = false;        ///< It is set only if the lines are stored.
  bool has_missing_values = false;       ///< Likewise.
  bool lacks_unknown_left_out = false;   ///< The left-out pairs whose user or item has no row did not fit in memory.
};

/// Adds the known entries of some users to `facts`. If `train` is not null, it has the same users.
void count_held_out(const CompressedRows& part, const CompressedRows* train, PreparedTestFacts& facts);

}  // namespace concerto::prepared
