// Prints human-readable summaries.
#pragma once

#include <ostream>
#include <string>
#include <vector>

#include "concerto/train/metrics.hpp"

namespace concerto {

/// A baseline to compare the model with. It may have fewer metrics than the model.
struct Baseline {
  std::string name;
  const MetricValues* values = nullptr;  ///< Null if the baseline was not measured.
  bool suggests_tuning = true;           ///< Whether to suggest tuning if it beats the model.
};

/// Prints a table of metrics, with a column for the model and one for each baseline that was measured. Adds a line for
/// each baseline with `suggests_tuning` that beats the model on the first metric that both have.
void print_metrics(std::ostream& out, const MetricValues& model, const std::vector<Baseline>& baselines,
                   bool may_be_sampled = false);

/// Prints the difference between the model and other lists for each per-user metric, and whether it may be chance.
void print_differences(std::ostream& out, const MetricValues& model, const MetricValues& other);

/// Returns a CSV table with the metrics of each user, for the model and for each baseline that was measured.
[[nodiscard]] std::string per_user_table(const IdMap& users, const MetricValues& model,
                                         const std::vector<Baseline>& baselines);

/// Prints a table for each part of a test set, and a line if the features do not help there.
void print_parts(std::ostream& out, const std::vector<PartMetrics>& parts);

/// Prints a name and a value, with the values aligned in one column. At least two spaces follow the name.
void print_row(std::ostream& out, const std::string& name, const std::string& value);

/// Prints an indented row of a configuration, as print_row does but with a wider column for the key.
void print_setting(std::ostream& out, const std::string& key, const std::string& value);

}  // namespace concerto
