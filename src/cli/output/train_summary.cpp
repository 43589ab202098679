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
std::string one_line_summary(const ProgramRun& run) {
  const Config& config = run.config;
  const TrainResult& result = run.outcome.result;
  const Publication& publication = run.verdict;
  if (publication.status == PublicationStatus::kRefused) return rejection_message(config.output.model, publication);
  std::string line =
      fmt::format("{}: epoch {} of {}", publication.model.string(), result.kept_epoch, config.solver.epochs);
  const std::optional<MetricValues>& measured = result.final_test ? result.final_test : result.final_validation;
  if (measured && !measured->values.empty()) {
    const auto& [name, value] = measured->values.front();
    line += fmt::format(", {} {:.4f}", name, value);
    std::vector<std::string> others;
    const Baselines& baselines = run.outcome.baselines;
    for (const Baseline& other : {Baseline{"popularity", baselines.popularity},
                                  {"recent popularity", baselines.recent_popularity},
                                  {"previous", publication.previous}}) {
      if (const auto beside = other.values ? other.values->find(name) : std::nullopt)
        others.push_back(fmt::format("{} {:.4f}", other.name, *beside));
    }
    if (!others.empty()) line += fmt::format(" ({})", fmt::join(others, ", "));
  }
  line += ", " + duration_text(run.total_seconds);
  if (publication.status == PublicationStatus::kPartial) line += "; the run did not finish";
  return line;
}

/// Returns a line that summarizes the changes of the consistency level. `facts.changes` must not be empty.
std::string level_changes_line(const LevelControlFacts& facts) {
  double cost = 0.0;
  for (const LevelChangeFacts& one : facts.changes) cost += one.cost_seconds;
  // Some changes keep the consistency level, and affect only whether the level is chosen automatically.
  // This predicate skips them.
  const auto is_of_level = [](const LevelChangeFacts& one) {
    return describe(one.from) != describe(one.change.wish.setting);
  };
  const auto found = std::find_if(facts.changes.rbegin(), facts.changes.rend(), is_of_level);
  if (found == facts.changes.rend()) return fmt::format("level: {} throughout\n", describe(facts.changes.front().from));
  const DialChange& last = found->change;
  return fmt::format("level: {} at the start, {} from sweep {}; {} change{} cost {}\n",
                     describe(facts.changes.front().from), describe(last.wish.setting), last.epoch,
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
std::string recommend_command(const ProgramRun& run) {
  const Config& config = run.config;
  const IdMap& users = run.model.user_ids;
  const auto rows = users.row_order();
  const auto row = std::ranges::find_if(rows, [&](RowIndex one) { return users.is_used(one); });
  const std::string user = row == rows.end() ? std::string() : users.text(*row);
  const auto is_control = [](unsigned char letter) { return letter < ' ' || letter == 0x7F; };
  const bool is_printable = !user.empty() && std::ranges::none_of(user, is_control);
  std::string command = fmt::format("concerto recommend {} --users{}{}", shell_quote_path(run.verdict.model.string()),
                                    user.starts_with('-') ? "=" : " ", is_printable ? shell_quote(user) : "all");
  if (!config.output.keep_seen && !config.model.repeats) command += " --exclude " + shell_quote_path(config.data.train);
  if (const std::string& key = config.security.at_rest_key; !key.empty()) {
    command += " --at-rest-key " + (key.starts_with("command:") ? "KEY" : shell_quote_path(key));
  }
  return command;
}

}  // namespace

void print_summary(const ProgramRun& run, Console& console) {
  const Config& config = run.config;
  const TrainResult& result = run.outcome.result;
  std::ostream& out = console.out;
  if (events::is_json()) {
    events::Fields fields = {{"model", run.verdict.model.string()}, {"epoch", std::uint64_t{result.kept_epoch}}};
    if (result.final_test) fields.emplace_back("test", result.final_test->values);
    if (result.final_validation) fields.emplace_back("validation", result.final_validation->values);
    for (const PartMetrics& part : run.outcome.parts) fields.emplace_back(part.name, part.model.values);
    return print_result(console, "summary", one_line_summary(run), fields);
  }
  if (console.is_quiet) {
    if (run.verdict.status == PublicationStatus::kPublished) out << one_line_summary(run) << std::endl;
    return;  // If the model was not published, the log already says why.
  }
  out << fmt::format(
      "trained {} with {} factors: {} epoch{} in {} ({} per epoch, {} updates/s)\n",
      solver_named(config.model.loss, {}).key == "model.loss" ? "the " + config.model.loss + " loss"
                                                              : config.solver.kind,
      config.model.rank, result.epochs.size(), result.epochs.size() == 1 ? "" : "s",
      duration_text(train_seconds(result.epochs)), duration_text(seconds_per_epoch(result.epochs)),
      count_text(static_cast<double>(run.sizes.train_entries) / std::max(seconds_per_epoch(result.epochs), 1e-9)));
  if (result.was_stopped) out << fmt::format("stopped on request; epoch {} is kept\n", result.kept_epoch);
  if (result.converged && result.kept_epoch < result.epochs.size()) {
    out << fmt::format("the loss has converged; the best epoch, {}, is kept\n", result.kept_epoch);
  } else if (result.converged) {
    const bool is_set = std::ranges::count(config.named, "solver.tolerance") > 0;
    out << fmt::format("the loss has converged; to train for longer, {}\n",
                       is_set ? "lower solver.tolerance" : "pass --epochs");
  }
  if (result.stopped_early && !result.was_stopped)
    out << fmt::format("stopped early; the best epoch, {}, is kept\n", result.kept_epoch);
  if (run.membership && !run.membership->changes.empty()) {
    const MembershipFacts& facts = *run.membership;
    out << fmt::format("workers: {} lost, {} joined, {} left, {} at the end{}\n", facts.ranks_lost, facts.ranks_joined,
                       facts.ranks_left, facts.members.size(),
                       facts.rollbacks > 0 ? fmt::format("; rollbacks: {}", facts.rollbacks) : "");
  }
  if (run.replication && !run.replication->level_control.changes.empty())
    out << level_changes_line(run.replication->level_control);
  if (run.outcome.refit) {
    out << fmt::format("trained again for {} epochs, on {} training and validation interactions\n",
                       run.outcome.refit->epochs.size(), run.outcome.refit->train_entries);
  }
  print_model_selection(out, run.choices);
  if (result.final_test) {
    const std::uint64_t sample = config.evaluate.sampled_users;
    const bool may_be_sampled = result.was_stopped && sample > 0 &&
                                result.final_test->users_evaluated + result.final_test->users_skipped > sample;
    out << "\non the test set:\n";
    std::vector<Baseline> baselines = named_baselines(run.outcome.baselines);
    baselines.push_back({"previous", run.verdict.previous});
    print_metrics(out, *result.final_test, baselines, may_be_sampled);
  }
  print_parts(out, run.outcome.parts);
  if (result.final_validation) {
    out << (run.outcome.refit ? "\non the validation set, before the refit:\n" : "\non the validation set:\n");
    print_metrics(out, *result.final_validation, {});
  }
  if (config.model.objective == "implicit" && !config.model.automatic && !config.model.uses_times()) {
    out << "\nAnother loss, a trend or recency often gives better lists. To choose them on a validation set, add "
           "--auto\n";
  }
  out << '\n';
  if (!run.verdict.model.empty()) print_row(out, "model", run.verdict.model.string());
  if (!config.output.report.empty()) print_row(out, "report", config.output.report);
  if (run.verdict.status == PublicationStatus::kPublished) {
    out << "\nTo get recommendations, run:\n  " << recommend_command(run) << '\n';
  } else {
    out << one_line_summary(run) << '\n';
  }
  out << std::flush;
}

}  // namespace concerto
