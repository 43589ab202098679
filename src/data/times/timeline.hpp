// Statistics derived from the timestamps of interactions: recent item counts, and weights for a user's latest items.
//
// A span named `seconds` holds the time of each interaction of a matrix whose rows are users. A repeated user-item pair
// has its latest time. If a team is given, all members call the function with their own users, and the statistics cover
// the users of the whole team.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "data/dataset.hpp"
#include "data/own_users.hpp"
#include "data/times/log_end.hpp"

namespace concerto::data {

/// An earlier occurrence of a user-item pair that was repeated later.
struct EarlierTime {
  EntryIndex entry;
  double seconds;
};

/// Converts a column of times to seconds. Small counts of an unknown unit, such as positions, stay as they are.
[[nodiscard]] std::vector<double> times_to_seconds(std::span<const std::int64_t> times, const Team& team = {});

/// Returns the approximate time at which the latest `fraction` of the interactions begins.
[[nodiscard]] double latest_fraction_start(std::span<const double> seconds, double fraction);
[[nodiscard]] double latest_fraction_start(const RowLengths& by_user, std::span<const double> seconds, double fraction,
                                           const OwnUsers& own);

/// Returns a weighted count of each item's interactions. The weights halve with every `half_life` of age, are 0 for
/// values that are not positive, and are scaled to a mean of 1. A small constant is added to each weight, so that no
/// item's count vanishes. The half-life is doubled until the unscaled weights add up to at least `least_weight`, or
/// until it reaches ten years.
[[nodiscard]] std::vector<float> trend_counts(const CompressedRows& by_user, std::span<const double> seconds,
                                              double end, double half_life, const Team& team = {},
                                              double least_weight = 0.0);

/// Counts each item's interactions with a positive value in the last week. The period is extended or shortened to cover
/// between 1 % and 25 % of all interactions. Earlier interactions only break ties.
[[nodiscard]] std::vector<float> recent_counts(const CompressedRows& by_user, std::span<const double> seconds,
                                               double end, const OwnUsers& own = {});

/// Counts the days on which a user interacted with an item. A day's weight halves for every `half_life` before `end`. A
/// half-life of 0 disables this decay. With a half-life of less than a week, a "day" is a seventh of the half-life.
struct RepeatCountRule {
  double end;
  double half_life;

  [[nodiscard]] float weight(double seconds) const;
  /// Returns what an interaction at `seconds` adds to the count of its user-item pair. `before` is the time of the
  /// pair's previous interaction, or `kUndated` if there is none.
  [[nodiscard]] float increment(double before, double seconds) const;
  /// Returns the weighted number of days for each entry of `by_user`, or 0 for an entry with a negative value.
  /// `earlier` must be sorted by entry and time.
  [[nodiscard]] std::vector<float> counts(const CompressedRows& by_user, std::span<const double> seconds,
                                          std::span<const EarlierTime> earlier) const;
};

/// Multiplies the value of each user's k-th newest item by k^-exponent, and keeps the user's total weight. Items with
/// equal times share their mean k.
void weigh_by_recency(CompressedMatrix& by_user, std::span<const double> seconds, double exponent);

/// Returns the part of `by_user.columns` that holds a user-item pair. It has several elements if duplicates are kept.
/// The user and the item may be `kNoRow`.
[[nodiscard]] std::span<const RowIndex> entries_of_pair(const CompressedRows& by_user, RowIndex user, RowIndex item);

/// Raises the time of a pair to `time`, if the matrix has that pair. The user and the item may be kNoRow.
void update_latest_time(const CompressedRows& by_user, RowIndex user, RowIndex item, double time,
                        std::span<double> seconds);

/// An interaction whose user and item are given as row numbers of a model.
struct DatedPair {
  RowIndex user;
  RowIndex item;
  double time;
};

/// Returns the interactions whose values `rules` accept, except for product returns (see `nets_returns`). Interactions
/// without a timestamp get the time `undated`.
[[nodiscard]] std::vector<DatedPair> dated_pairs(const RawRatings& raw, const IdMap& users, const IdMap& items,
                                                 const DataSpec& rules, double undated, ThreadPool& pool);

}  // namespace concerto::data
