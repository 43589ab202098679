// Data, solvers and layouts for the tests of synchronous jobs, and the checks of their results.
#pragma once

#include <algorithm>
#include <cmath>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include <gtest/gtest.h>

#include "compute/backends.hpp"
#include "data/partition.hpp"
#include "support/same_bytes.hpp"
#include "train/features/ridge.hpp"
#include "train/row_store.hpp"
#include "train/shards.hpp"
#include "train/state.hpp"
#include "unit/train/small_data.hpp"

namespace concerto::test {

/// Held-out entries of the same planted model, some of users and items that training does not know.
inline HeldOut planted_test(const Dataset& data) {
  const RowIndex users = data.users().size();
  const RowIndex items = data.items().size();
  HeldOut part = held_out_of(users, items, planted_entries(users, items, 0.03, 9));
  part.unknown = {{kNoRow, 3, 4.0F}, {5, kNoRow, 2.0F}, {kNoRow, kNoRow, 3.0F}, {users - 1, kNoRow, 1.0F}};
  part.unknown_users = 2;
  return part;
}

/// Ratings whose rows have very different degrees, so that a worker names only some rows of either side. Some rows have
/// no interactions.
struct SkewedData {
  SkewedData(RowIndex users, RowIndex items) : SkewedData(users, items, split(users, items)) {}

  /// Returns the interactions in the form that `objective` takes.
  [[nodiscard]] const Dataset& of(const Objective& objective) const {
    if (objective.kind == ObjectiveKind::kImplicitAlpha) return with_dislikes;
    return objective.is_implicit() ? clicks : ratings;
  }

  Dataset ratings;
  Dataset clicks;
  Dataset with_dislikes;  ///< Its negative values do not count for the penalty.
  HeldOut test;
  HeldOut of_few_users;  ///< It has so few users that they visit the owners of the items to be ranked.

 private:
  struct Parts {
    std::vector<Entry> train;
    std::vector<Entry> test;
    std::vector<Entry> of_few_users;
  };

  static Parts split(RowIndex users, RowIndex items) {
    const auto activity = [](RowIndex row) { return 1.0 / (1.0 + row * 7 % 11); };
    Random random(3);
    Parts parts;
    for (const Entry& entry : planted_entries(users, items, 0.4, 5)) {
      if (random.uniform() >= 1.25 * activity(entry.user) * activity(entry.item)) continue;
      (random.below(5) > 0 ? parts.train : entry.user % 16 == 0 ? parts.of_few_users : parts.test).push_back(entry);
    }
    return parts;
  }
  static std::vector<Entry> centered(std::vector<Entry> entries) {
    for (Entry& entry : entries) entry.value -= 2.5F;
    return entries;
  }
  SkewedData(RowIndex users, RowIndex items, const Parts& parts)
      : ratings(dataset_of(users, items, parts.train)),
        clicks(dataset_of(users, items, parts.train, false)),
        with_dislikes(dataset_of(users, items, centered(parts.train))),
        test(held_out_of(users, items, parts.test)),
        of_few_users(held_out_of(users, items, parts.of_few_users)) {
    test.unknown = {{kNoRow, 3, 4.0F}, {5, kNoRow, 2.0F}, {kNoRow, kNoRow, 3.0F}, {kNoRow, items - 1, 1.0F}};
    test.unknown_users = 3;
  }
};

inline const SkewedData& skewed_data() {
  static const SkewedData data(384, 320);
  return data;
}

/// Gives each row that has interactions two of nine features.
inline std::shared_ptr<const RowFeatures> planted_features(const RowLengths& lengths) {
  std::vector<Entry> entries;
  for (RowIndex row = 0; row < lengths.rows; ++row) {
    if (lengths.count(row) > 0) entries.insert(entries.end(), {{row, row % 4, 1.0F}, {row, 4 + row % 5, 0.5F}});
  }
  return std::make_shared<RowFeatures>(matrix_of(lengths.rows, 9, entries));
}

/// Returns the options of three epochs with each solver that solves rows, by name.
inline std::map<std::string, TrainOptions> row_solvers(const SkewedData& data) {
  TrainOptions ratings;
  ratings.objective.regularization = ratings.objective.bias_regularization = 0.1;
  ratings.objective.biases = true;
  ratings.rank = 6;
  ratings.slice = 4;
  ratings.epochs = 3;
  ratings.threads = 1;
  ratings.init_stddev = 0.5;
  ratings.metrics = {parse_metric("rmse"), parse_metric("mae"), parse_metric("recall@5")};
  TrainOptions clicks = ratings;  // The penalty of a row depends on the number of rows of the other side.
  clicks.objective = {.kind = ObjectiveKind::kImplicitUnobserved, .regularization = 0.01};
  clicks.objective.regularization_exponent = 1.0;
  clicks.objective.unobserved_weight = 0.1;
  clicks.metrics = {parse_metric("recall@5"), parse_metric("ndcg@5"), parse_metric("coverage@5")};

  std::map<std::string, TrainOptions> all{{"Ratings", ratings}, {"Clicks", clicks}};
  (all["Momentum"] = ratings).momentum = 0.3;
  (all["Cholesky"] = ratings).inner = InnerSolver::kCholesky;
  (all["Preconditioned"] = clicks).preconditions = true;
  all["Preconditioned"].accelerate = true;
  (all["Dislikes"] = clicks).objective = {.kind = ObjectiveKind::kImplicitAlpha, .regularization = 0.1};
  all["Dislikes"].objective.alpha = 4.0;
  (all["Subspace"] = clicks).solver = SolverKind::kSubspace;
  (all["SubspaceOfRatings"] = ratings).solver = SolverKind::kSubspace;
  (all["Nonnegative"] = clicks).inner = InnerSolver::kCholesky;
  all["Nonnegative"].nonnegative = all["Nonnegative"].objective.nonnegative = true;
  (all["Priors"] = ratings).features = {planted_features(data.ratings.lengths(Side::kUsers)),
                                        planted_features(data.ratings.lengths(Side::kItems))};
  (all["PriorsOfClicks"] = clicks).features = all["Priors"].features;
  all["PriorsOfClicks"].inner = InnerSolver::kCholesky;
  (all["Softmax"] = clicks).solver = SolverKind::kSoftmax;
  all["Softmax"].objective = {.kind = ObjectiveKind::kImplicitSoftmax, .temperature = 0.3, .balance = 1.0};
  return all;
}

/// The replicated layout in which all items are solved from the workers' partial systems.
inline ShardedOptions summed_systems() {
  return {.wide_above = 0, .sums_systems = true};
}

/// Returns the partitioned layouts that `options` allow. They differ in the home side, the threshold, the form of the
/// sums, and in whether the mirrors are kept.
inline std::vector<ShardedOptions> partitioned_layouts(const TrainOptions& options) {
  const bool has_products = options.solver == SolverKind::kAls && options.inner == InnerSolver::kCg;
  std::vector<ShardedOptions> all;
  for (const Side home : {Side::kUsers, Side::kItems}) {
    if (home == Side::kItems && options.solver == SolverKind::kSoftmax) continue;
    for (const auto& [threshold, sums_systems] :
         {std::pair(kNoWideRows, true), {8, true}, {8, false}, {0, true}, {0, false}}) {
      if ((!sums_systems && !has_products) || (threshold != kNoWideRows && !options.traits().sums_over_users)) continue;
      for (const std::uint32_t fetch_rounds : {0U, 2U}) {
        all.push_back({.is_partitioned = true,
                       .home = home,
                       .wide_above = threshold,
                       .sums_systems = sums_systems,
                       .fetch_rounds = fetch_rounds});
      }
    }
  }
  return all;
}

inline std::string describe(const ShardedOptions& layout) {
  const auto number = [](const char* name, std::uint64_t value) { return name + std::to_string(value); };
  return std::string(layout.is_partitioned ? "partitioned" : "replicated") +
         (layout.home == Side::kItems ? ", items at home" : "") +
         (layout.has_wide_rows()
              ? number(layout.sums_systems ? ", systems above " : ", products above ", layout.wide_above)
              : "") +
         number(", tiles ", layout.wide_tiles) + number(", fetch rounds ", layout.fetch_rounds) +
         number(", item batches ", layout.item_batches) + (layout.sends_changes ? ", 8 bits" : "");
}

inline const FactorTable& factors_of(const TrainResult& result, Side side) {
  return side == Side::kUsers ? result.users : result.items;
}

/// Returns the largest difference between two factors or biases of these rows. It is NaN if any of them is.
inline float largest_difference(const FactorTable& a, const FactorTable& b, RowRange rows) {
  float largest = 0.0F;
  const auto add = [&](float difference) {
    if (std::isnan(difference) || std::fabs(difference) > largest) largest = std::fabs(difference);
  };
  for (RowIndex row = rows.begin; row < rows.end; ++row) {
    add(a.bias(row) - b.bias(row));
    for (std::uint32_t k = 0; k < a.rank(); ++k) add(a.row(row)[k] - b.row(row)[k]);
  }
  return largest;
}

/// Returns the first worker's result with the rows of all. Expects that some worker has each row, and that everything
/// that several workers have is equal.
inline TrainResult join_results(std::span<const TrainResult> results) {
  TrainResult whole = results.front();
  for (const Side side : {Side::kUsers, Side::kItems}) {
    FactorTable& joined = side == Side::kUsers ? whole.users : whole.items;
    if (!joined.is_partial()) {
      for (const TrainResult& result : results) EXPECT_TRUE(same_bytes(factors_of(result, side), joined));
      continue;
    }
    FactorTable all = FactorTable::partial(joined.shape());
    for (const TrainResult& result : results) {
      const FactorTable& part = factors_of(result, side);
      for (const RowRange rows : part.held()) {
        for (const RowRange known : rows_within(all.held(), rows))
          EXPECT_EQ(largest_difference(all, part, known), 0.0F);
        all.copy_rows(part, rows, rows.begin);
      }
    }
    EXPECT_TRUE(all.holds({0, all.rows()})) << side_name(side);
    joined = FactorTable(all.shape());
    joined.copy_rows(all, {0, all.rows()}, 0);
  }
  for (const TrainResult& result : results) {
    EXPECT_EQ(result.kept_epoch, whole.kept_epoch);
    EXPECT_TRUE(std::ranges::equal(result.epochs, whole.epochs, {}, &EpochRecord::loss, &EpochRecord::loss));
    EXPECT_EQ(result.final_test.value_or(MetricValues{}).values, whole.final_test.value_or(MetricValues{}).values);
  }
  return whole;
}

/// Returns a partial matrix with these rows of `table`.
inline FactorTable held_rows(const FactorTable& table, std::span<const RowRange> held) {
  FactorTable part = FactorTable::partial(table.shape());
  for (const RowRange rows : held) part.copy_rows(table, rows, rows.begin);
  return part;
}

/// Returns what a worker of a partitioned job reads of a checkpoint.
inline TrainingState own_part(TrainingState state, const ShardPlan& plan, Rank rank) {
  for (const Side side : {Side::kUsers, Side::kItems}) {
    for (FactorTable* table : {&state.of(side).factors, &state.of(side).best}) {
      if (table->rows() > 0) *table = held_rows(*table, owned_rows(plan.of(side), rank));
    }
  }
  return state;
}

inline bool same_factors(const TrainResult& a, const TrainResult& b) {
  return same_bytes(a.users, b.users) && same_bytes(a.items, b.items);
}

/// Expects the factors, the losses and the metrics of another run, up to rounding. A ranking can change with the last
/// bits of two scores, so `expect_true_metrics` checks rankings more closely.
inline void expect_near_run(const TrainResult& actual, const TrainResult& expected) {
  EXPECT_LE(largest_difference(actual.users, expected.users, {0, expected.users.rows()}), 2e-3F);
  EXPECT_LE(largest_difference(actual.items, expected.items, {0, expected.items.rows()}), 2e-3F);
  EXPECT_EQ(actual.kept_epoch, expected.kept_epoch);
  ASSERT_EQ(actual.epochs.size(), expected.epochs.size());
  const auto expect_metrics = [](const auto& values, const auto& wanted) {
    ASSERT_EQ(values.size(), wanted.size());
    for (std::size_t k = 0; k < wanted.size(); ++k)
      EXPECT_NEAR(values[k].second, wanted[k].second, wanted[k].first.contains('@') ? 5e-3 : 1e-4) << wanted[k].first;
  };
  for (std::size_t e = 0; e < expected.epochs.size(); ++e) {
    const double loss = expected.epochs[e].loss.value_or(0.0);
    EXPECT_NEAR(actual.epochs[e].loss.value_or(0.0), loss, 1e-4 * std::fabs(loss)) << "epoch " << e + 1;
    expect_metrics(actual.epochs[e].test, expected.epochs[e].test);
    expect_metrics(actual.epochs[e].validation, expected.epochs[e].validation);
  }
}

/// The whole matrices of a result in one backend, which measures them without any worker.
class WholeModel {
 public:
  WholeModel(const Dataset& data, const TrainResult& result) : data_(data), result_(result) {}

  /// Returns the loss without the terms of priors.
  [[nodiscard]] double loss(Objective objective) const {
    objective.mean = result_.mean;
    const auto by_user = backend_->load_ratings(data_.by_user());
    const RowRange users{0, result_.users.rows()};
    const double sum = backend_->entry_loss(*by_user, users, users_.buffer(), items_.buffer(), objective) +
                       backend_->penalty(*by_user, users, users_.buffer(), objective) +
                       backend_->penalty(*backend_->load_ratings(data_.by_item()), {0, result_.items.rows()},
                                         items_.buffer(), objective);
    if (!objective.needs_gram()) return sum;
    return sum + objective.base_weight() *
                     backend_->inner_product(*backend_->gram(users_.buffer()), *backend_->gram(items_.buffer()));
  }

  void expect_true_metrics(const HeldOut& part, const std::vector<Metric>& metrics,
                           const std::optional<MetricValues>& reported) const {
    Scorer scorer{backend_.get(), &users_.buffer(), &items_.buffer(), &result_.users, &result_.items, result_.mean};
    scorer.item_order = data_.items().rank_order();
    const MetricValues expected = evaluate(scorer, part, data_.by_user(), metrics);
    ASSERT_TRUE(reported);
    EXPECT_EQ(reported->users_evaluated, expected.users_evaluated);
    for (const auto& [name, value] : expected.values) EXPECT_NEAR(reported->at(name), value, 1e-6) << name;
  }

 private:
  const Dataset& data_;
  const TrainResult& result_;
  ThreadPool pool_{1};
  std::unique_ptr<Backend> backend_ = make_cpu_backend(pool_);
  RowStore users_{*backend_, result_.users};
  RowStore items_{*backend_, result_.items};
};

}  // namespace concerto::test
