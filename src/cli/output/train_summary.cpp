// Formats the summary of a training run.
#include "cli/output/train_summary.hpp"

#include <algorithm>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "base/shell_quote.hpp"
#include "cli/output/progress.hpp"
#include "cli/output/summary.hpp"
#include "train/solvers/support.hpp"

namespace concerto {
namespace {

/// Returns a one-line summary, such as "my.model: epoch 12 of 15, recall@20 0.3046 (popularity 0.1203, previous
/// 0.3011), 3.2 s".
std::string one_line_summary(const Config& config, const TrainReport& report) {
  const Publication& publication = report.publication;
  if (publication.status == PublicationStatus::kRefused) return rejection_message(config.output.model, publication);
  std::string line =
      fmt::format("{}: epoch {} of {}", publication.model.string(), report.kept_epoch, config.solver.epochs);
  const std::optional<MetricValues>& measured = report.test ? report.test : report.validation;
  if (measured && !measured->values.empty()) {
    const auto& [name, value] = measured->values.front();
    line += fmt::format(", {} {:.4f}", name, value);
    std::string others;
    const auto popularity = report.popularity ? report.popularity->find(name) : std::nullopt;
    const auto previous = publication.previous ? publication.previous->find(name) : std::nullopt;
    if (popularity) others += fmt::format("popularity {:.4f}", *popularity);
    if (const auto recent = report.recent_popularity ? report.recent_popularity->find(name) : std::nullopt)
      others += fmt::format(", recent popularity {:.4f}", *recent);
    if (previous) others += fmt::format("{}previous {:.4f}", others.empty() ? "" : ", ", *previous);
    if (!others.empty()) line += fmt::format(" ({})", others);
  }
  line += ", " + duration_text(report.total_seconds);
  if (publication.status == PublicationStatus::kPartial) line += "; the run did not finish";
  return line;
}

/// Returns a line that summarizes the changes of the consistency level. `facts.changes` must not be empty.
std::string level_changes_line(const LevelControlFacts& facts) {
  double cost = 0.0;
  for (const LevelChangeFacts& one : facts.changes) cost += one.cost_seconds;
  // Some changes keep the consistency level, and affect only the steps or whether the level is chosen automatically.
  // This predicate skips them.
  const auto is_of_level = [](const LevelChangeFacts& one) {
    return describe(one.from) != describe(one.change.wish.setting);
  };
  const auto found = std::find_if(facts.changes.rbegin(), facts.changes.rend(), is_of_level);
  if (found == facts.changes.rend()) return fmt::format("level: {} throughout\n", describe(facts.changes.front().from));
  const DialChange& last = found->change;
  return fmt::format("level: {} at the start, {} from sweep {}; {} change{} cost {}\n",
                     describe(facts.changes.front().from), describe(last.wish.setting), last.counted_sweep(),
                     facts.changes.size(), facts.changes.size() == 1 ? "" : "s", duration_text(cost));
}

void print_model_selection(std::ostream& out, const SelectionReport& report) {
  if (report.choices.empty()) return;
  out << fmt::format("\nchosen by {}:\n", report.basis);
  std::vector<std::string> others;
  for (const tune::TriedChange& choice : report.choices) {
    std::erase(others, choice.name);
    if (!choice.is_chosen) {
      others.push_back(choice.name);
      continue;
    }
    const std::string gain = fmt::format("gain {:+.4f}, standard error {:.4f}", choice.gain, choice.standard_error);
    out << fmt::format("  {:<24}{:.4f}  {}\n", choice.name, choice.score,
                       &choice == report.choices.data() ? "the simplest model" : gain);
  }
  if (!others.empty()) out << fmt::format("  no clear gain from: {}\n", fmt::join(others, ", "));
}

/// Returns a `concerto recommend` command that can be pasted into a shell. An encryption key of the form "command:..."
/// is shown as KEY, because it may contain a secret.
std::string recommend_command(const Config& config, const TrainReport& report) {
  const std::string& user = report.data.first_user;
  const auto is_control = [](unsigned char letter) { return letter < ' ' || letter == 0x7F; };
  const bool is_printable = !user.empty() && std::ranges::none_of(user, is_control);
  std::string command =
      fmt::format("concerto recommend {} --users{}{}", shell_quote_path(report.publication.model.string()),
                  user.starts_with('-') ? "=" : " ", is_printable ? shell_quote(user) : "all");
  if (!config.output.keep_seen && !config.model.repeats) command += " --exclude " + shell_quote_path(config.data.train);
  if (const std::string& key = config.security.at_rest_key; !key.empty()) {
    command += " --at-rest-key " + (key.starts_with("command:") ? "KEY" : shell_quote_path(key));
  }
  return command;
}

}  // namespace

void print_summary(const Config& config, const TrainReport& report, Console& console) {
  std::ostream& out = console.out;
  if (events::is_json()) {
    events::Fields fields = {{"model", report.publication.model.string()}, {"epoch", std::uint64_t{report.kept_epoch}}};
    if (report.test) fields.emplace_back("test", report.test->values);
    if (report.validation) fields.emplace_back("validation", report.validation->values);
    for (const PartMetrics& part : report.parts) fields.emplace_back(part.name, part.model.values);
    return print_result(console, "summary", one_line_summary(config, report), fields);
  }
  if (console.is_quiet) {
    if (report.publication.status == PublicationStatus::kPublished)
      out << one_line_summary(config, report) << std::endl;
    return;  // If the model was not published, the log already says why.
  }
  out << fmt::format(
      "trained {} with {} factors: {} epoch{} in {} ({} per epoch, {} updates/s)\n",
      solver_named(config.model.loss, {}).key == "model.loss" ? "the " + config.model.loss + " loss"
                                                              : config.solver.kind,
      config.model.rank, report.epochs.size(), report.epochs.size() == 1 ? "" : "s",
      duration_text(train_seconds(report.epochs)), duration_text(seconds_per_epoch(report.epochs)),
      count_text(static_cast<double>(report.data.train_entries) / std::max(seconds_per_epoch(report.epochs), 1e-9)));
  if (report.ended == "stopped") out << fmt::format("stopped on request; epoch {} is kept\n", report.kept_epoch);
  if (report.converged && report.kept_epoch < report.epochs.size()) {
    out << fmt::format("the loss has converged; the best epoch, {}, is kept\n", report.kept_epoch);
  } else if (report.converged) {
    const bool is_set = std::ranges::count(config.named, "solver.tolerance") > 0;
    out << fmt::format("the loss has converged; to train for longer, {}\n",
                       is_set ? "lower solver.tolerance" : "pass --epochs");
  }
  if (report.ended == "early") out << fmt::format("stopped early; the best epoch, {}, is kept\n", report.kept_epoch);
  if (report.membership && !report.membership->changes.empty()) {
    const MembershipFacts& facts = *report.membership;
    out << fmt::format("workers: {} lost, {} joined, {} left, {} at the end{}\n", facts.ranks_lost, facts.ranks_joined,
                       facts.ranks_left, facts.members.size(),
                       facts.rollbacks > 0 ? fmt::format("; rollbacks: {}", facts.rollbacks) : "");
  }
  if (report.replication && !report.replication->level_control.changes.empty())
    out << level_changes_line(report.replication->level_control);
  if (report.refit) {
    out << fmt::format("trained again for {} epochs, on {} training and validation interactions\n",
                       report.refit->epochs.size(), report.refit->train_entries);
  }
  print_model_selection(out, report.choices);
  if (report.test) {
    const std::uint64_t sample = config.evaluate.sampled_users;
    const bool may_be_sampled =
        report.ended == "stopped" && sample > 0 && report.test->users_evaluated + report.test->users_skipped > sample;
    out << "\non the test set:\n";
    print_metrics(out, *report.test,
                  {{"popularity", report.popularity ? &*report.popularity : nullptr},
                   {"recent popularity", report.recent_popularity ? &*report.recent_popularity : nullptr, false},
                   {"own most frequent", report.own_most_frequent ? &*report.own_most_frequent : nullptr, false},
                   {"item-to-item", report.item_to_item ? &*report.item_to_item : nullptr},
                   {"previous", report.publication.previous ? &*report.publication.previous : nullptr}},
                  may_be_sampled);
  }
  print_parts(out, report.parts);
  if (report.validation) {
    out << (report.refit ? "\non the validation set, before the refit:\n" : "\non the validation set:\n");
    print_metrics(out, *report.validation, {});
  }
  if (config.model.objective == "explicit" && !config.model.automatic &&
      std::ranges::count(config.named, "model.objective") == 0)
    out << "\nIf the values are quantities or counts rather than ratings, add --objective implicit --auto\n";
  if (config.model.objective == "implicit" && !config.model.automatic && !config.model.uses_times()) {
    out << "\nAnother loss, a trend or recency often gives better lists. To choose them on a validation set, add "
           "--auto\n";
  }
  out << '\n';
  if (!report.publication.model.empty()) print_row(out, "model", report.publication.model.string());
  if (!config.output.report.empty()) print_row(out, "report", config.output.report);
  if (report.publication.status == PublicationStatus::kPublished) {
    out << "\nTo get recommendations, run:\n  " << recommend_command(config, report) << '\n';
  } else {
    out << one_line_summary(config, report) << '\n';
  }
  out << std::flush;
}

}  // namespace concerto
