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

namespace concerto::data {

inline constexpr double kDayInSeconds = 86'400.0;
/// The time of an interaction without a timestamp, which is older than all others.
inline constexpr double kUndated = -9e12;

/// Converts a column of times to seconds. Small counts of an unknown unit, such as positions, stay as they are.
[[nodiscard]] std::vector<double> seconds_of(std::span<const std::int64_t> times, const Team& team = {});

/// Returns the newest time, except for a few that lie far after all others.
[[nodiscard]] double newest_time(std::span<const double> seconds, const Team& team = {});

/// Returns the time at which about the latest `fraction` of the interactions begins.
[[nodiscard]] double start_of_latest(std::span<const double> seconds, double fraction);
[[nodiscard]] double start_of_latest(const RowLengths& by_user, std::span<const double> seconds, double fraction,
                                     const OwnUsers& own);

/// Counts the interactions of each item with weights that halve with every `half_life` of age, and have a mean of 1. A
/// small constant is added to each weight, so that no item vanishes.
[[nodiscard]] std::vector<float> trend_counts(const CompressedRows& by_user, std::span<const double> seconds,
                                              double half_life, const Team& team = {});

/// Counts the interactions of each item in the last week, or in the latest 1 % to 25 % of the interactions if a week
/// has fewer or more. Earlier interactions only break ties.
[[nodiscard]] std::vector<float> recent_counts(const CompressedRows& by_user, std::span<const double> seconds,
                                               const OwnUsers& own = {});

/// Multiplies the value of each user's k-th newest item by k^-exponent, and keeps the user's total weight. Items with
/// equal times share their mean k.
void weigh_by_recency(CompressedMatrix& by_user, std::span<const double> seconds, double exponent);

/// Raises the time of a pair to `time`, if the matrix has that pair. The user and the item may be kNoRow.
void note_time(const CompressedRows& by_user, RowIndex user, RowIndex item, double time, std::span<double> seconds);

/// An interaction in the rows of a model.
struct DatedPair {
  RowIndex user;
  RowIndex item;
  double time;
};

/// Returns the interactions whose values `rules` accept. Those without a timestamp get the time `undated`.
[[nodiscard]] std::vector<DatedPair> dated_pairs(const RawRatings& raw, const IdMap& users, const IdMap& items,
                                                 const DatasetOptions& rules, double undated, ThreadPool& pool);

}  // namespace concerto::data
