// The supervisor's operations for a job that survives losses. `JobRecovery` (recovery.hpp) is their main caller.
#include <algorithm>
#include <csignal>
#include <utility>

#include <fmt/format.h>

#include "base/check.hpp"
#include "supervise/supervisor.hpp"

namespace concerto {

JobFailure launcher_failure(std::uint32_t node, int status, std::string message) {
  return {.node = node, .rank = kNoRank, .status = status, .message = std::move(message), .last_lines = {}};
}

void Supervisor::expect_lives(bool is_expected, Tick now) {
  expects_lives_ = is_expected;
  finish_if_done(now);
}

void Supervisor::started_anew(Rank rank, std::int64_t process) {
  Member& member = members_[rank];
  CONCERTO_CHECK(member.state != Member::State::kRunning && phase_ == Phase::kRunning && !has_published_end_,
                 "a life begins after the one before, in a job that goes on");
  member = {};
  member.state = Member::State::kRunning;
  member.process = process;
}

void Supervisor::kill(Rank rank, Tick now) {
  members_.at(rank).give_up_at = now + options_.kill_limit;
  effects_.emplace_back(SignalRank{.rank = rank, .number = SIGKILL});
}

void Supervisor::give_up_on_killed(Tick now) {
  for (auto& [rank, member] : members_) {
    if (member.state != Member::State::kRunning || !member.give_up_at || now < *member.give_up_at) continue;
    notice(give_up_on(rank));
  }
}

void Supervisor::notice(std::string text, events::Level level) {
  if (!is_over_) effects_.emplace_back(Notice{std::move(text), level});
}

void Supervisor::fail_job(JobFailure failure, Tick now) {
  if (is_over_) return;
  fail(std::move(failure), now);
  finish_if_done(now);
}

void Supervisor::withdraw(JobFailure failure, Tick now) {
  if (is_over_ || std::exchange(is_withdrawn_, true)) return;
  if (!failure_) failure_ = std::move(failure);
  is_failure_agreed_ = true;
  // Kill the workers, because SIGTERM would ask the whole run to stop.
  if (phase_ != Phase::kKilling) kill_all(now);
}

bool Supervisor::ask_others_to_stop(int number) {
  if (is_over_ || !has_published_end_ || is_stopping() || is_store_away_ || working_nodes().empty()) return false;
  phase_ = Phase::kAskedToStop;
  stop_signal_ = number == SIGINT ? SIGINT : SIGTERM;
  notice(fmt::format("{}: forwarded to the other launchers", signal_name(number)));
  effects_.emplace_back(PublishStopping{number});
  return true;
}

void Supervisor::stop_for_others() {
  if (phase_ != Phase::kRunning || stopping_nodes_.empty()) return;
  phase_ = Phase::kAskedToStop;
  stops_for_others_ = true;
  stop_signal_ = stopping_nodes_.begin()->second == SIGINT ? SIGINT : SIGTERM;
  signal_all(stop_signal_);
}

bool Supervisor::finish_alone() {
  if (!is_withdrawn_ && (!departure_ || failure_)) return false;
  if (!is_withdrawn_) {
    notice("all workers on this node have left; the job continues without this launcher");
    effects_.emplace_back(PublishEnded{});
    effects_.emplace_back(PublishLeft{});
  }
  is_over_ = true;
  effects_.emplace_back(Finish{.status = failure_ ? failure_->status : departure_.value_or(0),
                               .failure = failure_,
                               .losses = {},
                               .job_goes_on = true});
  return true;
}

void Supervisor::node_given_up(std::uint32_t node, bool has_taken_part, Tick now) {
  if (is_over_ || !given_up_nodes_.insert(node).second) return;
  const bool is_missed = has_taken_part && !ended_nodes_.contains(node) && !is_guest_;
  if (is_missed) notice(fmt::format("the launcher of {} is lost", name_of(node)));
  node_left(node, now);
}

std::size_t Supervisor::peers() const {
  return options_.nodes + late_nodes_.size() - 1;
}

std::vector<std::uint32_t> Supervisor::working_nodes() const {
  std::vector<std::uint32_t> nodes;
  for (const auto& [node, host] : hosts_) {
    if (node != options_.node && !ended_nodes_.contains(node)) nodes.push_back(node);
  }
  return nodes;
}

bool Supervisor::have_founders_ended() const {
  return std::ranges::count_if(ended_nodes_, [this](std::uint32_t node) { return node < options_.nodes; }) ==
         options_.nodes;
}

bool Supervisor::is_first_remaining() const {
  for (std::uint32_t node = 0; node < options_.node; ++node) {
    const bool is_known = node < options_.nodes || late_nodes_.contains(node);
    if (is_known && (!left_nodes_.contains(node) || fatal_nodes_.contains(node))) return false;
  }
  return true;
}

}  // namespace concerto
