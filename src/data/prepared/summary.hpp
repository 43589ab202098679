// Statistics of the training data, on which its sanity checks are based. The builder collects them, and a
// prepared directory stores them, so the checks give the same warnings whether or not the interactions are in memory.
#pragma once

#include <span>
#include <string>
#include <utility>
#include <vector>

#include "base/team.hpp"
#include "data/dataset.hpp"
#include "data/pair_sample.hpp"

namespace concerto {

/// Statistics of a test set, collected while it is built.
struct PreparedTestFacts {
  EntryIndex entries = 0;
  EntryIndex known = 0;  ///< Interactions whose user and item both occur in the training data.
  /// The pairs counted in `known` that are also in the training set. Not counted if the test set was split from the
  /// training input.
  EntryIndex trained = 0;
  IdMatch user_ids;  ///< `user_ids` and `item_ids` have the same meaning as in `HeldOut`.
  IdMatch item_ids;
  EntryIndex merged = 0;  ///< The number of duplicates that were merged in a separate test file.
};

}  // namespace concerto

namespace concerto::prepared {

struct TrainingSummary {
  static constexpr std::size_t kMostLevels = 101;
  /// The number of interaction values that are sampled for `levels`. Users are in random order, so the values of the
  /// first users are a random sample.
  static constexpr EntryIndex kSampledValues = 250'000;

  RowIndex users = 0;  ///< The number of users that have interactions. `items` is counted likewise.
  RowIndex items = 0;
  EntryIndex entries = 0;
  bool has_repeats = false;
  std::vector<float> extremes;  ///< The lowest and the highest value, or empty if there are no values.
  /// The distinct values among the first `kSampledValues` interactions in ascending order, with their counts. Counting
  /// stops once there are more than `kMostLevels` distinct values.
  std::vector<std::pair<float, EntryIndex>> levels;
  EntryIndex largest_user_count = 0;
  EntryIndex second_largest_user_count = 0;
  RowIndex busiest_row = 0;
  std::string busiest_user;  ///< The id of `busiest_row`. The builder sets it only if `has_dominant_user` is true.
  std::string latest_time;   ///< A log message about the latest timestamp.

  /// Adds the interactions of the next users to the statistics. `first` is the row of the first of these users. `rows`
  /// may have only row offsets, without columns or values.
  void add(RowIndex first, const CompressedRows& rows);
  /// Combines the summaries of all workers, which must hold consecutive row ranges in worker order. `first_values`
  /// holds the first values that this worker has added, up to `kSampledValues` of them.
  void merge_across_team(std::span<const float> first_values, const data::Team& team);
  /// Sets `latest_time` from a sample of the timestamps that includes the latest one (see `TimeBatches::sample`).
  void set_latest_time(std::span<const std::int64_t> sample);
  [[nodiscard]] bool has_equal_values() const {
    return entries > 1 && !extremes.empty() && extremes.front() == extremes.back();
  }
  [[nodiscard]] bool has_dominant_user() const noexcept {
    return 10 * largest_user_count > entries && largest_user_count > 20 * second_largest_user_count;
  }
};

struct BuildResults {
  BuildCounts counts;
  TrainingSummary summary;
  /// A sample of the pairs in the training set. Set only if a prepared directory is written or read.
  PairSample pairs;
  PreparedTestFacts test_facts;
  PreparedTestFacts validation_facts;
  std::uint64_t unknown_validation_users = 0;
  /// The interactions of a sample of the test users that are not in the training data. See `HeldOut::visits`.
  std::vector<VisitEntry> test_visits;
  std::vector<VisitEntry> validation_visits;
  std::optional<double> reference_time;  ///< With a half-life, the time in seconds from which ages were measured.
  /// Whether some input line has a missing value in its time column. Set only if the lines are stored.
  bool has_undated_lines = false;
  /// Whether some input line is marked with `kMissingValue`. Set only if the lines are stored.
  bool has_missing_values = false;
  /// Whether the dropped and held-out pairs with an unknown user or item were omitted because they did not fit in
  /// memory.
  bool lacks_unknown_left_out = false;
};

/// Adds the counts for `part`, a range of users of a held-out set, to `facts`. If `train` is not null, it must hold the
/// same users, and the pairs that are in both are counted too.
void count_held_out(const CompressedRows& part, const CompressedRows* train, PreparedTestFacts& facts);

}  // namespace concerto::prepared
