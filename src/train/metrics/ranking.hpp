// Ranking metrics over ranked lists, whoever made the lists: the model (metrics.cpp), or popularity and other scores
// (popularity.cpp);
// and what popularity adds to the sums of metrics.
// It adds up per-user values in the order in which users are given; it does not rank.
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <utility>
#include <vector>

#include "base/progress/long_step.hpp"
#include "compute/device_ranking.hpp"
#include "data/dataset.hpp"
#include "train/metrics/metrics.hpp"

namespace concerto {

/// Held-out entries of known users whose item is unknown, counted by user row. Empty when there are none.
[[nodiscard]] std::vector<std::uint32_t> unknown_items_by_user(const HeldOut& held_out);

/// Returns the sampling ratio that leaves about `wanted` of the `users`, or 1 if `wanted` is 0.
[[nodiscard]] RowIndex sampling_ratio(RowIndex users, std::uint32_t wanted) noexcept;

/// Shows the progress of an evaluation, and suggests a sample if it is long.
[[nodiscard]] LongStep ranking_step();

/// Returns how many users to rank in one call. Their lists take 8 bytes for each place, and at most about 8 MiB.
[[nodiscard]] inline std::size_t users_of_query(std::uint32_t k) {
  return std::clamp<std::size_t>((std::size_t{1} << 20U) / std::max(k, 1U), 64, 8192);
}

class RankingSums {
 public:
  /// Keeps the ranking metrics of `metrics`; the others are ignored.
  RankingSums(const std::vector<Metric>& metrics, RowIndex items, RowIndex test_users = 0);

  /// The longest list that any metric looks at; 0 when there is no ranking metric.
  [[nodiscard]] std::uint32_t longest() const noexcept { return longest_; }

  /// Whether lists are to contain the items that users have seen.
  [[nodiscard]] bool includes_seen() const noexcept { return includes_seen_; }
  [[nodiscard]] std::span<const RowIndex> masked(const CompressedRows& seen, RowIndex user) const noexcept {
    return includes_seen_ ? std::span<const RowIndex>() : seen.row_columns(user);
  }
  void count_users_from(RowIndex first) noexcept { first_user_ = first; }
  void number_users(LocalRows numbers) { numbers_ = std::move(numbers); }
  [[nodiscard]] RowIndex one_in() const noexcept { return one_in_; }
  /// Returns the ascending rows of the sampled users that have a held-out item, known to the model or not. `one_in` may
  /// ask for a smaller sample than the metrics do.
  [[nodiscard]] std::vector<RowIndex> users_to_rank(const HeldOut& held_out,
                                                    std::span<const std::uint32_t> unknown_items,
                                                    RowIndex one_in = 1) const;

  /// Adds one user, unless all of their held-out items are masked. `ranked` is best first, and may be short or contain
  /// kNoRow. `unknown` is the result of unknown_items_by_user.
  void add(RowIndex user, std::span<const RowIndex> ranked, const CompressedRows& held_out, const CompressedRows& seen,
           std::span<const std::uint32_t> unknown);

  /// Describes these metrics for a GPU, with the users that add() would count.
  [[nodiscard]] RankingTask task_for(const HeldOut& held_out, const CompressedRows& seen, RowIndex one_in);
  /// Counts more users, and returns the totals of each metric, to which the caller adds their values.
  [[nodiscard]] std::vector<ListTotals*> add_users(RowIndex count);
  [[nodiscard]] std::string names() const;
  [[nodiscard]] bool includes_shown() const noexcept { return metrics_.front().metric.includes_shown; }
  [[nodiscard]] bool keeps_users() const noexcept { return metrics_.front().metric.keeps_users; }

  /// The sums as bytes, and added from there: users, then of each metric its sum or its seen items.
  [[nodiscard]] std::size_t bytes() const noexcept;
  void write(std::span<std::byte> out) const;
  void add(std::span<const std::byte> sums);

  /// Appends the results of the ranking metric with this position among them.
  void append(std::size_t position, MetricValues& out) const;
  [[nodiscard]] std::uint64_t users() const noexcept { return users_; }

 private:
  struct One : ListTotals {
    Metric metric;
    std::vector<double> by_user{};
  };
  /// Returns the number of the user's held-out items that are not masked.
  [[nodiscard]] std::uint64_t count_wanted(RowIndex user, const CompressedRows& held_out, const CompressedRows& seen,
                                           std::span<const std::uint32_t> unknown) const;
  [[nodiscard]] double user_divisor(const Metric& metric, std::uint64_t wanted);
  [[nodiscard]] double ideal_gain(std::uint64_t places);

  std::vector<One> metrics_;
  RowIndex items_ = 0;
  std::uint32_t longest_ = 0;
  std::uint64_t users_ = 0;
  bool includes_seen_ = false;
  RowIndex first_user_ = 0;
  LocalRows numbers_;
  RowIndex one_in_ = 1;
  std::vector<RowIndex> kept_users_;
  std::vector<double> ideal_{0.0};   // gain of k hits in the first k places; grows as asked for
  std::vector<std::uint32_t> hits_;  // the places of the present list that are hits
  std::vector<bool> is_relevant_;    // by item, for the present user
};

/// Ranks by popularity for the users of a part, and its errors of prediction.
void rank_by_popularity(const ItemPopularity& popularity, const HeldOut& part, const CompressedRows& train_by_user,
                        RankingSums& sums);
/// Likewise by scores.
[[nodiscard]] bool rank_by_scores(const MetricSums::ScoreItems& score, std::span<const RowIndex> item_order,
                                  const HeldOut& part, const CompressedRows& train_by_user, RankingSums& sums,
                                  ThreadPool& pool, const std::stop_token& stop);
[[nodiscard]] ErrorSums popularity_errors(const ItemPopularity& popularity, const HeldOut& part);

/// Measures lists that were made elsewhere. Each row of `lists` has a user's items, best first.
[[nodiscard]] MetricValues evaluate_lists(const CompressedRows& lists, const HeldOut& held_out,
                                          const CompressedRows& seen, const std::vector<Metric>& metrics);

/// Removes the ranking metrics if they cover no user, and returns whether it did.
bool drop_empty_rankings(MetricValues& values);

}  // namespace concerto
