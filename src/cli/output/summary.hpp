// Summaries for people, on standard output.
#pragma once

#include <optional>
#include <ostream>
#include <string>
#include <vector>

#include "run/evaluation/evaluation.hpp"

namespace concerto {

/// A simple model beside ours. It may have fewer metrics.
struct Baseline {
  std::string name;
  std::optional<MetricValues> values;  ///< nothing: it was not measured
  bool suggests_tuning = true;         ///< if it beats the model
};

[[nodiscard]] std::vector<Baseline> named_baselines(const Baselines& baselines);

/// A table of metrics with a column for the model and one for each baseline that was measured, and a line where one of
/// them is better by the first metric that both have.
void print_metrics(std::ostream& out, const MetricValues& model, const std::vector<Baseline>& baselines,
                   bool may_be_sampled = false);

/// A line for each metric with the difference between the model and other lists, and whether it is more than noise.
void print_differences(std::ostream& out, const MetricValues& model, const MetricValues& other);

/// Returns a table with the metrics of each user, for the model and for each baseline that was measured.
[[nodiscard]] std::string per_user_table(const IdMap& users, const MetricValues& model,
                                         const std::vector<Baseline>& baselines, char delimiter);

/// A table for each part of a test set, and a line if the features do not help there.
void print_parts(std::ostream& out, const std::vector<PartMetrics>& parts);

/// "name    value" with the values in one column. At least two spaces follow a name that is too long for it.
void print_row(std::ostream& out, const std::string& name, const std::string& value);

/// Prints an indented row of a configuration, as print_row does but with a wider column for the key.
void print_setting(std::ostream& out, const std::string& key, const std::string& value);

}  // namespace concerto
