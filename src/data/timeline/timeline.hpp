// What follows from the times of interactions: recent counts of items, and the weights of a user's latest items.
//
// Throughout, `seconds` has the time of each entry of a matrix by user. A repeated pair has its latest time. If a
// team is given, all members call the function with their own users, and get the result for all users.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "concerto/data/dataset.hpp"

#include "data/owners/own_users.hpp"
#include "data/times/log_end.hpp"

namespace concerto::data {

/// An interaction of a pair before its latest one.
struct EarlierTime {
  EntryIndex entry;
  double seconds;
};

/// Converts a column of times to seconds. Small counts of an unknown unit, such as positions, stay as they are.
[[nodiscard]] std::vector<double> seconds_of(std::span<const std::int64_t> times, const Team& team = {});

/// Returns the time at which about the latest `fraction` of the interactions begins.
[[nodiscard]] double start_of_latest(std::span<const double> seconds, double fraction);
[[nodiscard]] double start_of_latest(const RowLengths& by_user, std::span<const double> seconds, double fraction,
                                     const OwnUsers& own);

/// Counts the interactions of each item with weights that halve with every `half_life` of age, and have a mean of 1. A
/// small constant is added to each weight, so that no item vanishes. The half-life is doubled until the weights add
/// up to `least_weight` before they are scaled.
[[nodiscard]] std::vector<float> trend_counts(const CompressedRows& by_user, std::span<const double> seconds,
                                              double end, double half_life, const Team& team = {},
                                              double least_weight = 0.0);

/// Counts the interactions of each item in the last week, or in the latest 1 % to 25 % of the interactions if a week
/// has fewer or more. Earlier interactions only break ties.
[[nodiscard]] std::vector<float> recent_counts(const CompressedRows& by_user, std::span<const double> seconds,
                                               double end, const OwnUsers& own = {});

/// Counts the days on which a user had an item. Each counts half for every `half_life` before the end, unless that is
/// 0. With a half-life of less than a week, a "day" is a seventh of it.
struct DayCounting {
  double end;
  double half_life;

  [[nodiscard]] float weight(double seconds) const;
  /// Returns what an interaction adds to a pair whose latest one was at `before`, which may be kUndated.
  [[nodiscard]] float added(double before, double seconds) const;
  /// Returns the count of each entry. `earlier` is sorted by entry and time.
  [[nodiscard]] std::vector<float> counts(const CompressedRows& by_user, std::span<const double> seconds,
                                          std::span<const EarlierTime> earlier) const;
};

/// Multiplies the value of each user's k-th newest item by k^-exponent, and keeps the user's total weight. Items with
/// equal times share their mean k.
void weigh_by_recency(CompressedMatrix& by_user, std::span<const double> seconds, double exponent);

/// Returns the columns of a pair, of which there are several if duplicates are kept. The user and the item may be
/// kNoRow.
[[nodiscard]] std::span<const RowIndex> entries_of_pair(const CompressedRows& by_user, RowIndex user, RowIndex item);

/// Raises the time of a pair to `time`, if the matrix has that pair. The user and the item may be kNoRow.
void note_time(const CompressedRows& by_user, RowIndex user, RowIndex item, double time, std::span<double> seconds);

/// An interaction in the rows of a model.
struct DatedPair {
  RowIndex user;
  RowIndex item;
  double time;
};

/// Returns the interactions whose values `rules` accept, except for returns. Those without a timestamp get the time
/// `undated`.
[[nodiscard]] std::vector<DatedPair> dated_pairs(const RawRatings& raw, const IdMap& users, const IdMap& items,
                                                 const DatasetOptions& rules, double undated, ThreadPool& pool);

}  // namespace concerto::data
