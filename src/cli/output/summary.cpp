// Summaries for people: fixed columns, four digits.
#include "cli/output/summary.hpp"

#include <algorithm>
#include <iterator>
#include <numeric>

#include <fmt/format.h>

#include "base/delimited.hpp"
#include "run/evaluation/cold_evaluation.hpp"
#include "train/metrics/statistics.hpp"

namespace concerto {

namespace {

/// Says that a simple model does better, which a table may hide.
void print_better(std::ostream& out, const MetricValues& model, const Baseline& baseline) {
  for (const auto& [name, value] : model.values) {
    const std::optional<double> simple = baseline.values.value().find(name);
    if (!simple) continue;
    constexpr double kRounding = 1e-11;
    const bool is_better = (parse_metric(name).higher_is_better() ? *simple - value : value - *simple) > kRounding;
    if (is_better && baseline.suggests_tuning) {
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
                       [](const Baseline& one) { return one.values.has_value(); });
  out << fmt::format("{:<20}{:>12}", "", "model");
  for (const Baseline& one : measured) out << fmt::format("  {:>12}", one.name);
  out << '\n';
  for (const auto& [name, value] : model.values) {
    out << fmt::format("{:<20}{:>12.4f}", name, value);
    for (const Baseline& one : measured) {
      const std::optional<double> beside = one.values.value().find(name);
      out << fmt::format("  {:>{}}", beside ? fmt::format("{:.4f}", *beside) : "-",
                         std::max<std::size_t>(one.name.size(), 12));
    }
    out << '\n';
  }
  return measured;
}

}  // namespace

std::vector<Baseline> named_baselines(const Baselines& baselines) {
  return {{"popularity", baselines.popularity},
          {"recent popularity", baselines.recent_popularity, false},
          {"own most frequent", baselines.own_most_frequent, false},
          {"item-to-item", baselines.item_to_item},
          {"other lists", baselines.other_lists, false}};
}

void print_metrics(std::ostream& out, const MetricValues& model, const std::vector<Baseline>& baselines,
                   bool may_be_sampled) {
  const std::vector<Baseline> measured = print_table(out, model, baselines);
  std::string errors;
  for (const auto& [name, error] : model.standard_errors)
    errors += fmt::format("{}{:.4f} ({})", errors.empty() ? "" : ", ", error, name);
  if (!errors.empty()) out << "standard errors of the model: " << errors << '\n';
  constexpr std::uint64_t kEnoughUsers = 30;
  if (model.users_evaluated > 0 && model.users_evaluated < kEnoughUsers)
    out << "there are too few users to judge a model by\n";
  if (model.ranked_one_in > 1 && !may_be_sampled) {
    out << fmt::format("ranking metrics cover a sample of {} users, which is 1 in {} (evaluate.final_users)\n",
                       model.users_evaluated, model.ranked_one_in);
  } else if (model.users_evaluated > 0) {
    out << fmt::format("ranking metrics cover {} users; {} were skipped because they have no held-out interactions{}\n",
                       model.users_evaluated, model.users_skipped, may_be_sampled ? " or are outside the sample" : "");
  }
  if (model.unknown_entries > 0) {
    out << fmt::format("{} held-out interactions have an unknown user or item (unknown users: {})\n",
                       model.unknown_entries, model.unknown_users);
  }
  for (const Baseline& one : measured) print_better(out, model, one);
}

void print_differences(std::ostream& out, const MetricValues& model, const MetricValues& other) {
  for (std::size_t k = 0; k < model.by_user.size(); ++k) {
    const auto [mean, error] = paired_difference(model.by_user[k].second, other.by_user[k].second);
    out << fmt::format("the model's {} differs from the other lists' by {:+.4f}, with a standard error of {:.4f}{}\n",
                       model.by_user[k].first, mean, error,
                       std::fabs(mean) > 2.0 * error ? "" : ", which may be chance");
  }
}

std::string per_user_table(const IdMap& users, const MetricValues& model, const std::vector<Baseline>& baselines,
                           char delimiter) {
  std::string text = "user";
  std::vector<const std::vector<double>*> columns;
  const auto add = [&](std::string prefix, const MetricValues& measured) {
    std::ranges::replace_if(
        prefix, [](char letter) { return letter == ' ' || letter == '-'; }, '_');
    for (const auto& [name, values] : measured.by_user) {
      text += fmt::format("{}{}{}", delimiter, prefix, name);
      columns.push_back(&values);
    }
  };
  add("", model);
  for (const Baseline& baseline : baselines) {
    if (baseline.values) add(baseline.name + "_", *baseline.values);
  }
  std::vector<std::size_t> order(model.users.size());
  std::iota(order.begin(), order.end(), std::size_t{0});
  std::ranges::sort(order, {}, [&](std::size_t k) { return users.rank_order()[model.users[k]]; });
  for (const std::size_t k : order) {
    text += '\n' + delimited_field(users.text(model.users[k]), delimiter);
    for (const std::vector<double>* column : columns) text += fmt::format("{}{:.6g}", delimiter, (*column)[k]);
  }
  return text + '\n';
}

void print_parts(std::ostream& out, const std::vector<PartMetrics>& parts) {
  for (const PartMetrics& part : parts) {
    if (part.name == kNewUsersPart) {
      out << fmt::format("\non {} new users, who are folded in from up to three items:\n", part.model.users_evaluated);
      (void)print_table(out, part.model,
                        {{"popularity", part.popularity}, {"recent popularity", part.recent_popularity}});
      continue;
    }
    const char* const name = part.name == "warm"         ? "warm users and items"
                             : part.name == "cold_items" ? "cold items"
                                                         : "cold users";
    out << fmt::format("\non the {} ({} interactions):\n", name, part.interactions);
    (void)print_table(out, part.model, {{"no features", part.without_features}, {"content only", part.content_only}});
    if (part.name == "cold_items" && part.model.users_evaluated > 0)
      out << "these metrics rank the cold items of the test set only against each other\n";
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
