// Formats jobs, their workers and their membership changes as text and as JSON.
#include "cli/commands/job/job_status.hpp"

#include <algorithm>
#include <cstddef>
#include <optional>
#include <string_view>

#include <fmt/format.h>

#include "base/json_text.hpp"
#include "cli/output/progress.hpp"
#include "cli/output/report.hpp"
#include "cluster/control/level_state.hpp"
#include "cluster/rendezvous/run_origin.hpp"
#include "monitor/job_page.hpp"

namespace concerto {
namespace {

/// A job can change its consistency level, or move blocks between workers, hundreds of times. The text output shows
/// only this many changes of each kind, the newest ones.
constexpr std::ptrdiff_t kMaxChangesShown = 10;

/// Returns the job's current consistency settings and their history, or nothing if training has not begun.
std::optional<JobDial> job_consistency_state(const JobStatus& status) {
  const auto training = std::ranges::find(status.rosters, RunStage::kTraining, &Roster::stage);
  if (training == status.rosters.end() || training->note.empty()) return std::nullopt;
  const LevelControlOrigin origin = parse_origin(training->note).level_control;
  LevelControlFacts facts{origin.control, origin.placement};
  LevelState position{origin.setting};
  for (const Roster& roster : status.rosters) {
    const DialSetting from = position.setting;
    if (const auto change = position.apply_roster(roster)) facts.changes.push_back({from, *change});
  }
  JobDial dial{facts, position.setting, position.is_set_by_operator};
  for (const MemberStatus& one : status.members) dial.sweep = std::max(dial.sweep, one.epoch.value_or(0));
  return dial;
}

std::string job_consistency_text(const JobDial& dial) {
  const DialSetting& setting = dial.setting;
  const bool is_overruled = dial.facts.control == "auto" && dial.is_held;
  const auto of_table = [&](Side table) {
    const TableLevel level = setting.levels[static_cast<std::size_t>(table)];
    return describe(DialSetting{{level, level}});
  };
  return fmt::format("level      {}\n  items    {}\n  users    {}\ncontrol    {}{}\nplacement  {}\nsweep      {}\n\n",
                     describe(setting), of_table(Side::kItems), of_table(Side::kUsers), dial.facts.control,
                     is_overruled ? ", held by an operator until the level is set to auto" : "", dial.facts.placement,
                     dial.sweep > 0 ? std::to_string(dial.sweep) : "-");
}

monitor::JobState state_of_job(const JobStatus& status) {
  monitor::JobHistory history(status.job, "");
  for (const Roster& roster : status.rosters) history.record(roster, std::nullopt);
  for (const monitor::WorkerProgress& progress : status.progress) history.record(progress);
  return history.state();
}

std::string job_progress_text(const monitor::JobState& state) {
  if (!state.run) return {};
  std::string text = fmt::format("progress   {} of {} epochs\n", state.run->epoch, state.run->epochs);
  if (const auto& point = state.evaluated) {
    if (point->loss) text += fmt::format("loss       {:.6g}\n", *point->loss);
    for (const auto& [set, values] : {std::pair("test", &point->test), std::pair("validation", &point->validation)}) {
      for (const auto& [name, value] : *values) text += fmt::format("{:<10} {} {:.4f}\n", set, name, value);
    }
  }
  if (const auto rate = state.interactions_per_second()) {
    text += fmt::format("rate       {} interactions/s, {} per epoch\ntime left  {}\n", count_text(*rate),
                        duration_text(state.run->epoch_seconds), duration_text(state.seconds_left().value_or(0.0)));
  }
  if (state.slowest) {
    const monitor::WorkerState& worker = state.workers[*state.slowest];
    text += fmt::format("slowest    rank {} on {}, which takes {:.1f} times as long as the others\n",
                        worker.progress.rank, worker.progress.host, worker.slowdown.value_or(1.0));
  }
  if (state.run->checkpoint_time > 0.0) {
    text += fmt::format("unsaved    {} of training since the last checkpoint\n",
                        duration_text(std::max(monitor::seconds_since_1970() - state.run->checkpoint_time, 0.0)));
  }
  return text + '\n';
}

std::string job_changes_text(const std::vector<Roster>& rosters) {
  std::ptrdiff_t dialed = std::ranges::count(rosters, RosterChange::kDialed, &Roster::change);
  std::ptrdiff_t leased = std::ranges::count(rosters, RosterChange::kLeased, &Roster::change);
  std::string text = std::max(dialed, leased) > kMaxChangesShown
                         ? "changes (older level and lease changes are omitted; --json shows all)\n"
                         : "changes\n";
  for (const Roster& roster : rosters) {
    if (roster.change == RosterChange::kDialed && dialed-- > kMaxChangesShown) continue;
    if (roster.change == RosterChange::kLeased && leased-- > kMaxChangesShown) continue;
    text += fmt::format("{:>4}  {}\n", roster.epoch, describe(roster));
  }
  return text;
}

/// Returns a JSON array with the result of `to_json` for each item.
template <class Item, class ToJson>
std::string to_json_array(const std::vector<Item>& items, const ToJson& to_json) {
  std::string text;
  for (const Item& item : items) text += (text.empty() ? "" : ",") + to_json(item);
  return "[" + text + "]";
}

std::string job_member_json(const MemberStatus& one) {
  return fmt::format(R"({{"rank":{},"incarnation":{},"host":{},"process":{},"epoch":{},"leaving":{}}})",
                     one.member.rank, one.member.incarnation, json_quote(one.host), one.process,
                     one.epoch ? std::to_string(*one.epoch) : "null", one.member.is_leaving);
}

std::string job_change_json(const Roster& roster) {
  const bool has_subject = roster.subject.rank != kNoRank;
  return fmt::format(R"({{"epoch":{},"change":"{}","stage":"{}","rank":{},"incarnation":{},"description":{}}})",
                     roster.epoch, to_string(roster.change), to_string(roster.stage),
                     has_subject ? std::to_string(roster.subject.rank) : "null",
                     has_subject ? std::to_string(roster.subject.incarnation) : "null", json_quote(describe(roster)));
}

std::string found_job_json(const FoundJob& one) {
  return fmt::format(R"({{"job":"{}","address":{},"host":{},"process":{},"control_file":{}}})", one.contact.job,
                     json_quote(one.contact.address), json_quote(one.contact.host), one.contact.process,
                     json_quote(one.file.string()));
}

}  // namespace

std::string job_status_text(const JobStatus& status) {
  if (status.rosters.empty())
    return fmt::format("job {}: launched; the workers have not started training yet\n", status.job);
  constexpr std::string_view kRow = "{:>4}  {:>11}  {:>8}  {:>7}  {}{}\n";
  std::string text = fmt::format("job {}: {}, {} worker{}\n\n", status.job, to_string(status.rosters.back().stage),
                                 status.members.size(), status.members.size() == 1 ? "" : "s");
  text += job_progress_text(state_of_job(status));
  if (const auto dial = job_consistency_state(status)) text += job_consistency_text(*dial);
  text += fmt::format(kRow, "rank", "incarnation", "process", "epoch", "host", "");
  for (const MemberStatus& one : status.members) {
    text +=
        fmt::format(kRow, one.member.rank, one.member.incarnation, one.process > 0 ? std::to_string(one.process) : "-",
                    one.epoch ? std::to_string(*one.epoch) : "-", one.host, one.member.is_leaving ? "  (leaving)" : "");
  }
  return text + '\n' + job_changes_text(status.rosters);
}

std::string job_status_json(const JobStatus& status) {
  const std::string_view stage = status.rosters.empty() ? "launched" : to_string(status.rosters.back().stage);
  const std::optional<JobDial> dial = job_consistency_state(status);
  return fmt::format(R"({{"job":"{}","stage":"{}","members":{},"changes":{}{}{}{}}})", status.job, stage,
                     to_json_array(status.members, job_member_json), to_json_array(status.rosters, job_change_json),
                     dial ? R"(,"replication":)" + job_dial_json(*dial) : "",
                     status.progress.empty()
                         ? ""
                         : R"(,"progress":)" + monitor::state_json(state_of_job(status), monitor::seconds_since_1970()),
                     status.audit ? R"(,"audit":)" + encode_audit_head(*status.audit) : "") +
         '\n';
}

std::string job_list_text(const std::vector<FoundJob>& jobs) {
  constexpr std::string_view kRow = "{:<20}  {:>8}  {:<21}  {}\n";
  std::string text = fmt::format(kRow, "job", "process", "address", "control file");
  for (const FoundJob& one : jobs) {
    text += fmt::format(kRow, one.contact.job, one.contact.process, one.contact.address, one.file.string());
  }
  return text;
}

std::string job_list_json(const std::vector<FoundJob>& jobs) {
  return fmt::format(R"({{"jobs":{}}})", to_json_array(jobs, found_job_json)) + '\n';
}

}  // namespace concerto
