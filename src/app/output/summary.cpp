// Summaries for people: fixed columns, four digits.
#include "app/output/summary.hpp"

#include <algorithm>
#include <iterator>

#include <fmt/format.h>

#include "pipeline/cold_evaluation.hpp"

namespace concerto {

namespace {

const double* value_of(const MetricValues& values, const std::string& name) {
  const auto found = std::ranges::find(values.values, name, &std::pair<std::string, double>::first);
  return found == values.values.end() ? nullptr : &found->second;
}

/// Says that a simple model does better, which a table may hide.
void print_better(std::ostream& out, const MetricValues& model, const Baseline& baseline) {
  for (const auto& [name, value] : model.values) {
    const double* const simple = value_of(*baseline.values, name);
    if (simple == nullptr) continue;
    const bool is_better = parse_metric(name).higher_is_better() ? *simple > value : *simple < value;
    if (is_better) {
      out << fmt::format(
          "the {} baseline beats this model on {}; run `concerto tune` to search for better hyperparameters\n",
          baseline.name, name);
    }
    return;
  }
}

/// Returns the baselines that were measured.
std::vector<Baseline> print_table(std::ostream& out, const MetricValues& model,
                                  const std::vector<Baseline>& baselines) {
  std::vector<Baseline> measured;
  std::ranges::copy_if(baselines, std::back_inserter(measured),
                       [](const Baseline& one) { return one.values != nullptr; });
  out << fmt::format("{:<20}{:>12}", "", "model");
  for (const Baseline& one : measured) out << fmt::format("{:>14}", one.name);
  out << '\n';
  for (const auto& [name, value] : model.values) {
    out << fmt::format("{:<20}{:>12.4f}", name, value);
    for (const Baseline& one : measured) {
      const double* const beside = value_of(*one.values, name);
      out << fmt::format("{:>14}", beside != nullptr ? fmt::format("{:.4f}", *beside) : "-");
    }
    out << '\n';
  }
  return measured;
}

}  // namespace

void print_metrics(std::ostream& out, const MetricValues& model, const std::vector<Baseline>& baselines) {
  const std::vector<Baseline> measured = print_table(out, model, baselines);
  if (model.users_evaluated > 0) {
    out << fmt::format("ranking metrics cover {} users; {} were skipped because they have no held-out interactions\n",
                       model.users_evaluated, model.users_skipped);
  }
  if (model.unknown_entries > 0) {
    out << fmt::format("{} held-out interactions have an unknown user or item (unknown users: {})\n",
                       model.unknown_entries, model.unknown_users);
  }
  for (const Baseline& one : measured) print_better(out, model, one);
}

void print_parts(std::ostream& out, const std::vector<PartMetrics>& parts) {
  for (const PartMetrics& part : parts) {
    const char* const name = part.name == "warm"         ? "warm users and items"
                             : part.name == "cold_items" ? "cold items"
                                                         : "cold users";
    out << fmt::format("\non the {} ({} interactions):\n", name, part.interactions);
    (void)print_table(out, part.model,
                      {{"no features", part.without_features ? &*part.without_features : nullptr},
                       {"content only", part.content_only ? &*part.content_only : nullptr}});
    if (!do_features_help(part))
      out << fmt::format("the features do not help the {}; try other columns, or run `concerto tune`\n", name);
  }
}

void print_row(std::ostream& out, const std::string& name, const std::string& value) {
  out << fmt::format("{:<18}  {}\n", name, value);
}

void print_setting(std::ostream& out, const std::string& key, const std::string& value) {
  out << fmt::format("  {:<30}  {}\n", key, value);
}

}  // namespace concerto
