// What training and evaluation measure: the values of metrics, and the record of an epoch.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "concerto/base/ids.hpp"

namespace concerto {

struct MetricValues {
  std::vector<std::pair<std::string, double>> values;  ///< in the order asked for
  std::uint64_t users_evaluated = 0;                   ///< ranking
  std::uint64_t users_skipped = 0;                     ///< known users with nothing held out
  std::uint64_t unknown_entries = 0;                   ///< rating metrics: predicted by fall-back
  std::uint64_t unknown_users = 0;
  std::vector<std::pair<std::string, double>> standard_errors{};  ///< of each metric but coverage
  std::vector<RowIndex> users{};  ///< With Metric::keeps_users, the ascending rows of the evaluated users.
  /// Their values of each ranking metric but coverage.
  std::vector<std::pair<std::string, std::vector<double>>> by_user{};
  RowIndex ranked_one_in = 1;  ///< The sampling ratio that Metric::sampled_users has led to.
  /// What was not measured is a bug.
  [[nodiscard]] double at(std::string_view name) const;
  [[nodiscard]] std::optional<double> find(std::string_view name) const;
};

/// The metrics on one part of a test set. The parts of a model with features rank only the items of that part.
struct PartMetrics {
  /// "warm", "cold_items", "cold_users", or "new_users" for those who are folded in from their first items.
  std::string name;
  std::uint64_t interactions = 0;
  MetricValues model;
  /// What a model without features can do for a cold part. Ratings are the mean plus the known bias, cold items are in
  /// random order, and cold users get the most popular items.
  std::optional<MetricValues> without_features{};
  /// Ranks cold items by the similarity of their features to those of the user's items.
  std::optional<MetricValues> content_only{};
  std::optional<MetricValues> popularity{};  ///< This and the next are the baselines for new users.
  std::optional<MetricValues> recent_popularity{};
};

struct EpochRecord {
  std::uint32_t epoch = 0;  ///< from 1
  double seconds = 0.0;     ///< training only
  double eval_seconds = 0.0;
  std::optional<double> loss;                        ///< the objective, regularization included; where evaluated
  std::vector<std::pair<std::string, double>> test;  ///< by metric name; empty where not evaluated
  std::vector<std::pair<std::string, double>> validation;
  RowIndex ranked_one_in = 1;    ///< the test part's rankings are of one user in so many
  std::uint32_t last_epoch = 0;  ///< The epoch with which training ends, once the tolerance has decided it.
};

}  // namespace concerto
