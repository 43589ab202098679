// The launcher's rules. Each event changes the state and appends effects; finish_if_done() is the only way out.
#include "supervise/supervisor.hpp"

#include <algorithm>
#include <csignal>
#include <numeric>
#include <utility>

#include <fmt/format.h>

#include "base/check.hpp"

namespace concerto {
namespace {

constexpr int kRefused = 1;
constexpr int kSignalBase = 128;
/// For those who have joined to hear that the job is called off.
constexpr Tick kCallingOff{1'000};
/// For a silent store to tell how the others have ended.
constexpr Tick kAfterTheEnd{3'000};
constexpr std::size_t kMostNamed = 8;

std::string shortened(std::string line, std::size_t bytes) {
  if (line.size() <= bytes) return line;
  line.resize(bytes);
  return line + " [...]";
}

}  // namespace

std::string signal_name(int number) {
  switch (number) {
    case SIGHUP:
      return "SIGHUP";
    case SIGINT:
      return "SIGINT";
    case SIGQUIT:
      return "SIGQUIT";
    case SIGILL:
      return "SIGILL";
    case SIGABRT:
      return "SIGABRT";
    case SIGBUS:
      return "SIGBUS";
    case SIGFPE:
      return "SIGFPE";
    case SIGKILL:
      return "SIGKILL";
    case SIGSEGV:
      return "SIGSEGV";
    case SIGPIPE:
      return "SIGPIPE";
    case SIGTERM:
      return "SIGTERM";
    case SIGXCPU:
      return "SIGXCPU";
    default:
      return fmt::format("signal {}", number);
  }
}

std::string to_string(const ExitStatus& status) {
  if (!status.is_signal) return fmt::format("status {}", status.value);
  const std::string name = signal_name(status.value);
  return name.starts_with("SIG") ? fmt::format("signal {} ({})", status.value, name) : name;
}

std::string numbered(const std::string& noun, const std::vector<std::uint32_t>& numbers) {
  std::string text = noun + (numbers.size() == 1 ? "" : "s");
  std::size_t begin = 0;
  for (std::size_t runs = 0; begin < numbers.size() && runs < kMostNamed; ++runs) {
    std::size_t end = begin + 1;
    while (end < numbers.size() && numbers[end] == numbers[end - 1] + 1) ++end;
    text += fmt::format("{} {}", runs == 0 ? "" : ",", numbers[begin]);
    if (end - begin > 1) text += fmt::format(" to {}", numbers[end - 1]);
    begin = end;
  }
  return begin == numbers.size() ? text : fmt::format("{} and {} more", text, numbers.size() - begin);
}

Supervisor::Supervisor(SupervisorOptions options)
    : options_(std::move(options)), is_guest_(options_.node >= options_.nodes) {
  const bool is_coordinator = options_.node == 0 && options_.coordinated_ranks > 0;
  CONCERTO_CHECK(options_.ranks.empty() == (is_guest_ || is_coordinator), "a launcher of no ranks or of no job");
  if (is_guest_) late_nodes_.insert(options_.node);
  for (const Rank rank : options_.ranks) members_.emplace(rank, Member{});
  CONCERTO_CHECK(members_.size() == options_.ranks.size(), "a rank is given twice");
}

std::vector<SupervisorEffect> Supervisor::take_effects() {
  return std::exchange(effects_, {});
}

Supervisor::Member& Supervisor::running(Rank rank) {
  const auto found = members_.find(rank);
  CONCERTO_CHECK(found != members_.end() && found->second.state == Member::State::kRunning,
                 "an event of a rank that does not run");
  return found->second;
}

std::size_t Supervisor::count(Member::State state) const {
  return static_cast<std::size_t>(
      std::ranges::count_if(members_, [state](const auto& entry) { return entry.second.state == state; }));
}

std::string Supervisor::name_of(std::uint32_t node) const {
  const auto host = hosts_.find(node);
  return host == hosts_.end() ? fmt::format("node {}", node) : fmt::format("node {} ({})", node, host->second);
}

std::string Supervisor::ranks_of(std::uint32_t node) const {
  if (!late_nodes_.empty() || !given_up_nodes_.empty()) return "its workers";  // the ledger knows which
  const bool has_coordinator = options_.coordinated_ranks > 0;
  if (has_coordinator && node == 0) return "the job";
  std::vector<Rank> ranks(has_coordinator ? options_.coordinated_ranks : options_.ranks.size());
  std::iota(ranks.begin(), ranks.end(), static_cast<Rank>((has_coordinator ? node - 1 : node) * ranks.size()));
  return numbered("rank", ranks);
}

void Supervisor::gather(Tick now) {
  for (std::uint32_t node = 0; node < options_.nodes; ++node) {
    if (node != options_.node && !is_guest_) absent_nodes_.insert(node);
  }
  remind_at_ = now + kFirstReminder;
  start(now);
}

void Supervisor::node_joined(std::uint32_t node, const std::string& host, Tick now) {
  hosts_[node] = host;
  if (node >= options_.nodes && late_nodes_.insert(node).second && peers() == 1 && !is_over_) {
    // Until now there was nobody to tell.
    if (stop_signal_ != 0) effects_.push_back(PublishStopping{stop_signal_});
    if (failure_) effects_.push_back(PublishFailure{*failure_});
  }
  if (absent_nodes_.erase(node) > 0 && !is_over_) spawn_next(now);
}

void Supervisor::start(Tick now) {
  CONCERTO_CHECK(next_to_spawn_ == 0, "a supervisor is started once");
  if (is_over_) return;  // interrupted before
  if (options_.time_limit > Tick{0}) time_limit_at_ = now + options_.time_limit;
  spawn_next(now);
}

void Supervisor::spawn_next(Tick now) {
  if (is_gathering()) return;
  if (phase_ == Phase::kRunning && next_to_spawn_ < options_.ranks.size()) {
    const Rank rank = options_.ranks[next_to_spawn_++];
    members_.at(rank).state = Member::State::kStarting;
    effects_.push_back(SpawnRank{rank});
  } else {
    finish_if_done(now);
  }
}

void Supervisor::started(Rank rank, std::int64_t process, Tick now) {
  Member& member = members_.at(rank);
  CONCERTO_CHECK(member.state == Member::State::kStarting && process > 0, "a rank starts once, as a process");
  member.state = Member::State::kRunning;
  member.process = process;
  // Told to stop while it was being started: signals that went to all have missed this one.
  if (phase_ == Phase::kAskedToStop) effects_.push_back(SignalRank{rank, stop_signal_});
  if (phase_ == Phase::kStopping) {
    effects_.push_back(SignalRank{rank, SIGTERM});
    kill_at_ = now + options_.grace;
  }
  if (phase_ == Phase::kKilling) effects_.push_back(SignalRank{rank, SIGKILL});
  spawn_next(now);
}

void Supervisor::start_failed(Rank rank, int status, const std::string& message, Tick now) {
  Member& member = members_.at(rank);
  CONCERTO_CHECK(member.state == Member::State::kStarting && status != 0, "a failure to start has a status");
  member.state = Member::State::kOver;
  fail({options_.node, rank, status, fmt::format("rank {} could not be started: {}", rank, message), {}}, now);
  finish_if_done(now);
}

void Supervisor::output(Rank rank, OutputStream stream, std::string line) {
  Member& member = members_.at(rank);
  if (line.ends_with(events::kSavingEvent)) {  // A wrapper script may add a prefix.
    member.is_keeping = true;
    return;
  }
  if (options_.last_lines > 0) {
    if (member.last_lines.size() == options_.last_lines) member.last_lines.pop_front();
    member.last_lines.push_back(shortened(line, options_.line_bytes));
  }
  effects_.push_back(PrintLine{rank, stream, std::move(line)});
}

bool Supervisor::is_anyone_keeping() const {
  return std::ranges::any_of(
      members_, [](const auto& one) { return one.second.is_keeping && one.second.state == Member::State::kRunning; });
}

JobFailure Supervisor::failure_of(Rank rank, const ExitStatus& status) const {
  const Member& member = members_.at(rank);
  JobFailure failure{options_.node, rank, status.code(), {}, {member.last_lines.begin(), member.last_lines.end()}};
  failure.message = fmt::format("rank {} (process {}) ended with {}", rank, member.process, to_string(status));
  if (stop_signal_ == 0) return failure;
  failure.message = fmt::format("interrupted by {}; {}", signal_name(stop_signal_), failure.message);
  // Ended by what the user asked for: the status is the user's signal, whatever it took to end the rank.
  const bool is_ours =
      status.is_signal && (status.value == stop_signal_ || (status.value == SIGKILL && phase_ == Phase::kKilling));
  if (is_ours) failure.status = kSignalBase + stop_signal_;
  if (failure.status == kSignalBase + stop_signal_) failure.last_lines.clear();
  return failure;
}

void Supervisor::exited(Rank rank, const ExitStatus& status, Tick now, const std::string& cause) {
  if (members_.at(rank).is_given_up) return;  // it ended after all
  running(rank).state = Member::State::kOver;
  if (kill_at_ && !is_anyone_keeping()) kill_at_ = std::min(*kill_at_, now + options_.grace);
  if (status != ExitStatus{} && !failure_) {
    JobFailure failure = failure_of(rank, status);
    if (!cause.empty()) failure.message += ": " + cause;
    fail(std::move(failure), now);
  }
  finish_if_done(now);
}

void Supervisor::fail(JobFailure failure, Tick now) {
  if (failure_) return;
  if (is_guest_) return withdraw(std::move(failure), now);
  failure_ = std::move(failure);
  // Ranks that were asked to stop have been told; a second signal would make them drop what they are saving.
  if (phase_ == Phase::kAskedToStop) {
    phase_ = Phase::kStopping;
    kill_at_ = now + options_.grace;
  } else if (phase_ == Phase::kRunning) {
    stop_all(now);
  }
  if (peers() > 0) effects_.push_back(PublishFailure{*failure_});
}

void Supervisor::signal_all(int number) {
  for (const auto& [rank, member] : members_) {
    if (member.state == Member::State::kRunning) effects_.push_back(SignalRank{rank, number});
  }
}

void Supervisor::stop_all(Tick now) {
  phase_ = Phase::kStopping;
  signal_all(SIGTERM);
  kill_at_ = now + options_.grace;
}

void Supervisor::kill_all(Tick now) {
  phase_ = Phase::kKilling;
  signal_all(SIGKILL);
  kill_at_.reset();
  give_up_at_ = now + options_.kill_limit;
}

void Supervisor::signalled(int number, Tick now) {
  if (is_over_ || std::exchange(stops_for_others_, false)) return;
  const int passed_on = number == SIGHUP ? SIGTERM : number;
  const std::size_t running = count(Member::State::kRunning);
  if (is_guest_) {
    const std::string words = fmt::format("interrupted by {} before any worker had joined", signal_name(number));
    withdraw(launcher_failure(options_.node, kSignalBase + passed_on, words), now);
  } else if (is_stop_announced_ && stop_signal_ == 0 && (has_published_end_ || phase_ == Phase::kStopping)) {
    stop_signal_ = passed_on;  // all launchers are stopped in turn: others may still be writing the model
  } else if (has_published_end_ || is_gathering()) {
    // Launcher 0 may hold the store, from which the others have yet to read why the job ends.
    const bool must_be_heard = options_.node == 0 && !failure_ && ended_nodes_.size() < peers();
    leave_peers_at_ = has_published_end_ && !must_be_heard ? now : now + kCallingOff;
    // Where all have ended success is decided, and only the store is still held for the others.
    if (ended_nodes_.size() < peers()) {
      fail({options_.node,
            kNoRank,
            kSignalBase + passed_on,
            fmt::format("interrupted by {} while waiting for other launchers", signal_name(number)),
            {}},
           now);
    }
  } else if (phase_ == Phase::kRunning) {
    phase_ = Phase::kAskedToStop;
    if (passed_on == SIGTERM) is_terminated_ = true;
    stop_signal_ = passed_on;
    effects_.emplace_back(
        Notice{fmt::format("{}: forwarded to {} worker{}; send it again to kill {}", signal_name(number), running,
                           running == 1 ? "" : "s", running == 1 ? "it" : "them")});
    signal_all(passed_on);
    if (peers() > 0) effects_.push_back(PublishStopping{number});
  } else if (phase_ != Phase::kKilling) {
    if (stop_signal_ == 0) stop_signal_ = passed_on;
    effects_.emplace_back(Notice{fmt::format("{} received again; killing all workers", signal_name(number))});
    kill_all(now);
  }
  finish_if_done(now);
}

void Supervisor::abandoned(const std::string& reason, Tick now) {
  if (is_over_) return;
  if (!failure_) {
    failure_ = JobFailure{options_.node, kNoRank, kSignalBase + SIGKILL, reason, {}};
    if (peers() > 0) effects_.push_back(PublishFailure{*failure_});
  }
  is_failure_agreed_ = true;
  leave_peers_at_ = now;
  if (phase_ != Phase::kKilling) kill_all(now);
  finish_if_done(now);
}

void Supervisor::job_failed(const JobFailure& failure, Tick now) {
  if (is_over_ || is_failure_agreed_) return;
  is_failure_agreed_ = true;
  const bool was_failing = failure_.has_value();
  failure_ = failure;
  if (failure.node != options_.node && !absent_nodes_.contains(failure.node)) settled_nodes_.insert(failure.node);
  if (!was_failing) {
    // Why is said once, at the end.
    if (count(Member::State::kRunning) > 0) {
      effects_.emplace_back(Notice{fmt::format("the job has failed; stopping {}", ranks_of(options_.node))});
    }
    if (phase_ == Phase::kRunning) {
      stop_all(now);
    } else if (phase_ == Phase::kAskedToStop) {
      phase_ = Phase::kStopping;
      kill_at_ = now + options_.grace;
    }
  }
  finish_if_done(now);
}

void Supervisor::node_stopping(std::uint32_t node, int signal, bool is_run) {
  if (given_up_nodes_.contains(node)) return;
  stopping_nodes_.emplace(node, signal);
  if (signal == SIGTERM || signal == SIGHUP) is_terminated_ = true;
  if (is_over_ || node == options_.node || std::exchange(is_stop_announced_, true) || stop_signal_ != 0) return;
  effects_.emplace_back(Notice{fmt::format("{} received {} and is stopping {}{}", name_of(node), signal_name(signal),
                                           ranks_of(node), is_run ? "; this stops the whole job" : "")});
}

void Supervisor::node_heard(std::uint32_t node, Tick now) {
  if (is_over_ || node == options_.node) return;
  if (node >= options_.nodes) late_nodes_.insert(node);
  settled_nodes_.insert(node);
  finish_if_done(now);
}

void Supervisor::node_ended(std::uint32_t node, Tick now) {
  if (node != options_.node) ended_nodes_.insert(node);
  node_heard(node, now);
}

void Supervisor::node_left(std::uint32_t node, Tick now) {
  if (node != options_.node) left_nodes_.insert(node);
  node_ended(node, now);
}

void Supervisor::note_loss(const JobFailure& loss) {
  if (!settled_nodes_.contains(loss.node) && losses_.size() < kMostNamed) losses_.push_back(loss);
}

void Supervisor::node_lost(std::uint32_t node, const std::string& evidence, Tick now) {
  if (is_over_ || node == options_.node) return;
  if (!ended_nodes_.contains(node) && has_ended_unheard_) {
    notice(fmt::format("{} disappeared while the store was unreachable; the exit status of its workers is unknown",
                       name_of(node)),
           events::Level::kWarning);
  } else if (!ended_nodes_.contains(node)) {
    JobFailure loss{node, kNoRank, kRefused, {}, {}, absent_nodes_.contains(node)};
    constexpr const char* kAbsent =
        "{}; check that its launcher was started with --node-rank {}, reports no error and can reach {}, or raise "
        "--join-limit";
    loss.message = loss.is_join_timeout ? fmt::format(kAbsent, evidence, node, options_.rendezvous)
                                        : fmt::format("lost the launcher and {}: {}", ranks_of(node), evidence);
    note_loss(loss);
    fail(loss, now);
  }
  absent_nodes_.erase(node);
  if (!given_up_nodes_.contains(node)) fatal_nodes_.insert(node);
  node_left(node, now);
}

void Supervisor::store_wavers(bool is_silent, Tick now) {
  is_store_away_ = is_silent;
  leave_store_at_.reset();
  finish_if_done(now);
}

void Supervisor::store_gone(bool is_first_launcher, const std::string& evidence, Tick now) {
  JobFailure loss{options_.node, kNoRank, kRefused, evidence, {}};
  if (is_first_launcher) {
    loss.node = 0;
    const std::string ranks = options_.coordinated_ranks > 0 ? "" : ", " + ranks_of(0);
    loss.message = fmt::format("lost the launcher{} and the rendezvous store: {}", ranks, evidence);
    note_loss(loss);
  }
  is_store_away_ = true;
  leave_store_at_ = now;
  if (is_first_launcher || failure_ || !has_published_end_) job_failed(loss, now);
  finish_if_done(now);
}

void Supervisor::tick(Tick now) {
  if (is_over_) return;
  const bool is_anyone_running = count(Member::State::kRunning) > 0;
  if (time_limit_at_ && now >= *time_limit_at_) {
    time_limit_at_.reset();
    const auto seconds = static_cast<double>(options_.time_limit.count()) / 1000.0;
    if (is_anyone_running || is_gathering() || expects_lives_ ||
        ((!late_nodes_.empty() || options_.ranks.empty()) && !working_nodes().empty())) {
      fail({options_.node, kNoRank, kTimedOut, fmt::format("the time limit of {} s was reached", seconds), {}}, now);
    }
  }
  if (is_gathering() && now >= remind_at_) {
    remind_at_ = now + kNextReminder;
    effects_.push_back(
        Notice{fmt::format("waiting for {} to join at {}",
                           numbered("launcher", {absent_nodes_.begin(), absent_nodes_.end()}), options_.rendezvous)});
  }
  if (kill_at_ && now >= *kill_at_ && options_.keeping_grace > Tick{0} && is_anyone_keeping()) {
    effects_.emplace_back(Notice{
        fmt::format("a worker is still saving its last epoch; waiting up to {} s more (set --grace to limit the wait)",
                    options_.keeping_grace.count() / 1000)});
    kill_at_ = now + std::exchange(options_.keeping_grace, Tick{0});
  }
  if (kill_at_ && now >= *kill_at_) {
    if (is_anyone_running) effects_.emplace_back(Notice{"the grace period has expired; killing all workers"});
    kill_all(now);
  }
  if (give_up_at_ && now >= *give_up_at_) give_up_on_survivors(now);
  give_up_on_killed(now);
  finish_if_done(now);
}

std::string Supervisor::give_up_on(Rank rank) {
  Member& member = running(rank);
  member.state = Member::State::kOver;
  member.is_given_up = true;
  return fmt::format(
      "rank {} (process {}) did not exit after SIGKILL and is stuck in the kernel; no longer waiting for it", rank,
      member.process);
}

void Supervisor::give_up_on_survivors(Tick now) {
  give_up_at_.reset();
  for (auto& [rank, member] : members_) {
    if (member.state != Member::State::kRunning) continue;
    const std::string text = give_up_on(rank);
    effects_.push_back(Notice{text});
    fail({options_.node, rank, kSignalBase + SIGKILL, text, {}}, now);
  }
}

bool Supervisor::may_leave_peers(Tick now) const {
  if (peers() == 0 || (leave_peers_at_ && now >= *leave_peers_at_)) return true;
  if (is_store_away_ && (failure_ || stop_signal_ != 0 || (leave_store_at_ && now >= *leave_store_at_))) return true;
  if (failure_ && !is_failure_agreed_) return false;  // which failure is the job's, the store has yet to say
  const std::size_t others = peers() - absent_nodes_.size();
  if (is_first_remaining()) return left_nodes_.size() >= others;  // it holds the store that the others read
  return (failure_ ? settled_nodes_ : ended_nodes_).size() >= others;
}

void Supervisor::finish_if_done(Tick now) {
  if (is_over_ || count(Member::State::kStarting) + count(Member::State::kRunning) > 0) return;
  if (phase_ == Phase::kRunning && next_to_spawn_ < options_.ranks.size()) return;  // not even started
  if (is_gathering() || expects_lives_ || finish_alone()) return;
  if (peers() > 0) {
    if (!has_published_end_) effects_.push_back(PublishEnded{});
    has_published_end_ = true;
    if (is_store_away_ && !failure_ && !leave_store_at_) {
      has_ended_unheard_ = true;
      leave_store_at_ = now + kAfterTheEnd;
    }
    const bool is_decided = failure_ || ended_nodes_.size() == peers();
    if (is_decided && !leave_peers_at_) leave_peers_at_ = now + options_.peers_limit;
  }
  if (!may_leave_peers(now)) return;
  if (!failure_ && ended_nodes_.size() < peers()) {
    notice(
        "the workers on this node succeeded, but the store is unreachable, so the status of the other workers is "
        "unknown",
        events::Level::kWarning);
  }
  is_over_ = true;
  int status = failure_ ? failure_->status : 0;
  // Stopped before every rank was there: the job has not been done, whatever those that ran say.
  if (!failure_ && next_to_spawn_ < options_.ranks.size()) status = kSignalBase + stop_signal_;
  if (options_.fails_on_sigterm && is_terminated_) {
    status = kSignalBase + SIGTERM;
    effects_.emplace_back(
        Notice{fmt::format("the job was stopped by SIGTERM; exiting with status {} so that it is retried", status)});
  }
  if (peers() > 0 && options_.node > 0) effects_.push_back(PublishLeft{});
  std::erase_if(losses_, [this](const JobFailure& loss) { return failure_ && loss.node == failure_->node; });
  effects_.push_back(Finish{status, failure_, losses_});
}

std::optional<Tick> Supervisor::next_deadline() const {
  if (is_over_) return std::nullopt;
  std::optional<Tick> next;
  const auto consider = [&next](const std::optional<Tick>& deadline) {
    if (deadline && (!next || *deadline < *next)) next = deadline;
  };
  consider(time_limit_at_);
  if (is_gathering()) consider(remind_at_);
  consider(kill_at_);
  consider(give_up_at_);
  for (const auto& [rank, member] : members_) {
    if (member.state == Member::State::kRunning) consider(member.give_up_at);
  }
  if (has_published_end_) consider(leave_store_at_);
  if (has_published_end_) consider(leave_peers_at_);  // before, it is not this that is waited for
  return next;
}

}  // namespace concerto
