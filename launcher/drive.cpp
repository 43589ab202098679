// The launcher's loop: descriptors in, effects out.
#include "drive.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstring>
#include <set>

#include <fmt/format.h>
#include <poll.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include "concerto/base/error.hpp"

#include "base/check.hpp"
#include "comm/run_keys.hpp"
#include "io/storage/storage.hpp"
#include "monitor/log/events.hpp"
#include "process/error_lines.hpp"
#include "process/line_buffer.hpp"
#include "process/oom_kill_detector.hpp"
#include "process/output_sink.hpp"
#include "process/rank_log.hpp"
#include "process/suspension_watch.hpp"
#include "rendezvous/async_run_store.hpp"
#include "rendezvous/peer_link.hpp"
#include "supervise/witness.hpp"

namespace concerto {
namespace {

/// A scheduler may signal both the guard and the launcher; what comes within this time is one wish, not two.
constexpr Tick kOneWish{200};
/// After the end of the job, how long a reader who reads nothing is waited for.
constexpr Tick kFlushPatience{5'000};
/// For the store to take the job's failure, before ranks are signalled all the same.
constexpr Tick kTellingPatience{1'000};
/// Larger runs have second observers among their ranks; their heartbeats are followed only while one is suspected.
constexpr std::size_t kMostAlwaysFollowed = 8;
/// From the kernel's kill of a process until it has given all its memory back, and can be reaped.
constexpr Tick kLongestDying{60'000};
constexpr Tick kScanEvery{1'000};
/// If the launcher has not run for so long, it was suspended itself, presumably together with its workers.
constexpr Tick kOwnSuspension{3'000};
constexpr int kCleaning_ms = 10'000;
constexpr int kIncomplete = 1;

Tick now() {
  return std::chrono::duration_cast<Tick>(std::chrono::steady_clock::now().time_since_epoch());
}

Descriptor signal_descriptor() {
  sigset_t set;
  sigemptyset(&set);
  for (const int number : {SIGINT, SIGTERM, SIGHUP, SIGCHLD}) sigaddset(&set, number);
  Descriptor descriptor(signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK));
  CONCERTO_CHECK(static_cast<bool>(descriptor), "no descriptor for signals");
  return descriptor;
}

/// One of the two streams of a running rank.
struct Stream {
  Descriptor source;
  LineBuffer lines;
  OutputSink* sink = nullptr;
};

struct Process {
  pid_t id = 0;
  std::array<Stream, 2> streams;  ///< by OutputStream
};

class Loop {
 public:
  Loop(const DriveOptions& options, JobServices& services, const Descriptor& guard)
      : options_(options),
        services_(services),
        run_(*services.run_link()),
        peers_(*services.peer_link()),
        guard_(guard.get()),
        signals_(signal_descriptor()),
        supervisor_(options.supervisor),
        recovery_(options.recovery, supervisor_, now()),
        out_(STDOUT_FILENO),
        err_(STDERR_FILENO),
        is_one_sink_(is_same_file(STDOUT_FILENO, STDERR_FILENO)) {
    if (options_.log_folder.empty()) return;
    storage::require_local(options_.log_folder, "logs cannot be written", "name a local directory");
    std::error_code error;
    std::filesystem::create_directories(options_.log_folder, error);
    if (error) {
      throw Error(ErrorCode::kIo, "cannot create the directory: " + error.message(), options_.log_folder.string());
    }
    for (const Rank rank : options_.supervisor.ranks) open_log(rank);
  }

  int run() {
    supervisor_.gather(now());
    perform();
    while (!finish_) {
      wait();
      perform();
    }
    kill_descendants(kCleaning_ms);
    if (finish_->job_goes_on) services_.bequeath_job();
    say_how_it_ended();
    return flush() || finish_->status != 0 || is_training_done() ? finish_->status : kIncomplete;
  }

 private:
  /// Its result is then in files, and the output is only a log.
  [[nodiscard]] bool is_training_done() const {
    return recovery_.view().has_started_training() && finish_->status == 0;
  }

  void open_log(Rank rank) {
    const std::filesystem::path path = options_.log_folder / fmt::format("rank-{}.log", rank);
    logs_.emplace(rank, Log{RankLog(path, options_.log_bytes)});
  }

  /// The job is under way, and needs the worker more than its log.
  void open_late_log(Rank rank) {
    try {
      open_log(rank);
    } catch (const Error& error) {
      say(fmt::format("{}; rank {} has no log file", error.what(), rank), events::Level::kWarning);
    }
  }

  OutputSink& sink_of(OutputStream stream) { return stream == OutputStream::kErr && !is_one_sink_ ? err_ : out_; }
  OutputSink& notices() { return is_one_sink_ ? out_ : err_; }

  // -- effects --

  void perform() {
    recovery_.tick(now());
    for (const RecoveryEffect& effect : recovery_.take_effects()) {
      std::visit([this](const auto& what) { perform(what); }, effect);
    }
    bear_witness();
    tell_ranks_of_failure();
    for (auto effects = supervisor_.take_effects(); !effects.empty(); effects = supervisor_.take_effects()) {
      for (SupervisorEffect& effect : effects) {
        std::visit([this](auto& what) { perform(what); }, effect);
      }
    }
    if (const auto due = errors_.deadline(); due && (processes_.empty() || finish_ || now() >= *due)) show_errors();
    pump();
  }

  /// Ranks read why before they are signalled, so that they take it neither for a wish to stop nor for a loss to
  /// survive. A time limit is such a wish.
  void tell_ranks_of_failure() {
    const std::optional<JobFailure>& failure = supervisor_.failure();
    if (!failure || std::exchange(have_ranks_been_told_, true)) return;
    if (supervisor_.has_withdrawn() || supervisor_.is_store_away() || supervisor_.is_guest()) return;
    const bool is_time_over = failure->rank == kNoRank && failure->status == kTimedOut;
    if (is_time_over || !recovery_.view().roster() || recovery_.view().is_done()) return;
    const bool is_death = failure->rank != kNoRank && supervisor_.stop_signal() == 0;
    const std::string verdict = is_death ? fmt::format("rank {} is dead: ", failure->rank) : "";
    run_.create({std::string(run_keys::kFailure), verdict + failure->message});
    run_.flush(kTellingPatience);
  }

  struct Refusal {
    int status = 0;
    std::string message;
  };

  /// `launch` returns what start_process() does, and may throw.
  template <class Launch>
  std::optional<Refusal> start_rank(Rank rank, const Launch& launch) {
    try {
      if (!options_.log_folder.empty() && !logs_.contains(rank)) open_late_log(rank);
      Result<StartedProcess> started = launch();
      if (started.ok()) {
        add_process(rank, std::move(started).value());
        return std::nullopt;
      }
      const bool is_wrong = started.failure().kind == FailureKind::kRefused;
      return Refusal{exit_status(is_wrong ? ErrorCode::kBadInput : ErrorCode::kIo), started.failure().message};
    } catch (const Error& error) {
      return Refusal{exit_status(error.code()), error.what()};
    }
  }

  void perform(const SpawnRank& effect) {
    const Rank rank = effect.rank;
    const auto refusal =
        start_rank(rank, [&] { return start_process(options_.process_of(rank, services_.admit(rank))); });
    if (refusal) return supervisor_.start_failed(rank, refusal->status, refusal->message, now());
    supervisor_.started(rank, processes_.at(rank).id, now());
  }

  void add_process(Rank rank, StartedProcess started) {
    Process& process = processes_[rank];
    process.id = started.id;
    process.streams[0] = {std::move(started.out), {}, &sink_of(OutputStream::kOut)};
    process.streams[1] = {std::move(started.err), {}, &sink_of(OutputStream::kErr)};
    if (const auto log = logs_.find(rank); log != logs_.end()) {
      log->second.file.write_line(
          formatted({rank, OutputStream::kErr,
                     fmt::format("=== rank {}, node {}, process {}", rank, options_.supervisor.node, started.id)}));
    }
  }

  void perform(const SignalRank& effect) {
    if (const auto found = processes_.find(effect.rank); found != processes_.end()) {
      signal_group(found->second.id, effect.number);
    }
  }
  void perform(const PrintLine& effect) {
    if (!errors_.hold_if_error(effect, now())) show(effect);
    if (const auto log = logs_.find(effect.rank); log != logs_.end()) log->second.file.write_line(formatted(effect));
  }
  void perform(const Notice& effect) { say(effect.text, effect.level); }
  void perform(const PublishFailure& effect) { peers_.publish_failure(effect.failure); }
  void perform(const PublishStopping& effect) { peers_.publish_stopping(effect.signal); }
  void perform(const PublishEnded& /*effect*/) { peers_.publish_ended(); }
  void perform(const PublishLeft& /*effect*/) { peers_.publish_left(); }
  void perform(const Finish& effect) { finish_ = effect; }
  void perform(const ReadRun& effect) { run_.read(effect); }
  void perform(const CreateKey& effect) { run_.create(effect); }
  void perform(const StartIncarnation& effect) { run_.admit(effect); }
  void perform(const InheritJob& /*effect*/) {
    services_.inherit_job();
    options_.on_inheritance();
  }

  void bear_witness() {
    const std::optional<Roster>& roster = recovery_.view().roster();
    if (!roster || recovery_.view().is_done() || supervisor_.is_failing() || supervisor_.is_guest()) return;
    run_.follow_heartbeats(roster->members.size() <= kMostAlwaysFollowed ||
                           (supervisor_.is_first_remaining() && witness_.has_suspects(*roster)));
    const auto is_stopped_here = [this](const IncarnationId& life) {
      const auto found = processes_.find(life.first);
      return found != processes_.end() && recovery_.is_running(life) && suspensions_.is_suspended(found->second.id);
    };
    for (const auto& [suspect, evidence] : witness_.review_suspicions(*roster, is_stopped_here)) {
      const std::string key = run_keys::witness(suspect.first, suspect.second);
      evidence ? run_.create({key, *evidence}) : run_.erase(key);
    }
  }

  void say(const auto&... arguments) { notices().write_line("", events::format_notice(arguments...)); }
  void show(const PrintLine& line) {
    sink_of(line.stream).write_line(events::is_json() ? "" : fmt::format("[rank {}] ", line.rank), formatted(line));
  }
  static std::string formatted(const PrintLine& line) {
    return events::is_json() ? events::json_line_of_worker(line.rank, line.text) : line.text;
  }

  void show_errors() {
    for (ErrorLines::HeldLine& held : errors_.take_held_lines()) {
      std::ranges::sort(held.ranks);
      show({held.ranks.front(), OutputStream::kErr, held.text});
      if (held.ranks.size() == 1) continue;
      say(fmt::format("{}: same error as rank {}", numbered("rank", {held.ranks.begin() + 1, held.ranks.end()}),
                      held.ranks.front()));
    }
  }

  // -- events --

  /// Descriptors to wait for, and what to do when they are ready, in the same order.
  struct Waits {
    std::vector<pollfd> descriptors;
    std::vector<std::function<void()>> actions;
    void add(int descriptor, short events, std::function<void()> action) {
      descriptors.push_back({descriptor, events, 0});
      actions.push_back(std::move(action));
    }
  };

  /// A full disk for the output must not end the training.
  [[nodiscard]] static bool outlasts(const OutputSink& sink) { return sink.error() != EPIPE; }

  Waits waits() {
    Waits waits;
    waits.add(run_.wake_descriptor(), POLLIN, [this] { take_run_events(); });
    if (guard_ >= 0 && !is_abandoned_) {
      waits.add(guard_, POLLIN, [this] {
        is_abandoned_ = true;
        recovery_.abandoned("the process that guards the launcher is gone", now());
      });
    }
    waits.add(peers_.wake_descriptor(), POLLIN, [this] { take_peer_events(); });
    for (auto& [rank, process] : processes_) {
      for (const OutputStream which : {OutputStream::kOut, OutputStream::kErr}) {
        Stream& stream = process.streams[static_cast<std::size_t>(which)];
        // Nobody reads it any more: the rank learns that as it would without a launcher, unless a file still takes it.
        if (stream.sink->is_broken() && !logs_.contains(rank) && !outlasts(*stream.sink)) stream.source.reset();
        if (!stream.source || stream.sink->is_full()) continue;
        waits.add(stream.source.get(), POLLIN, [this, r = rank, which, &stream] { read_some(r, which, stream); });
      }
    }
    for (OutputSink* sink : {&out_, &err_}) {
      if (sink->has_pending()) waits.add(sink->descriptor(), POLLOUT, [] {});  // perform() pumps
    }
    // Last: what a rank wrote before its end is read before its end is taken notice of.
    waits.add(signals_.get(), POLLIN, [this] { take_signals(); });
    return waits;
  }

  void wait() {
    Waits waiting = waits();
    Tick patience = kScanEvery;
    for (const auto& deadline : {supervisor_.next_deadline(), recovery_.next_deadline(), errors_.deadline()}) {
      if (deadline) patience = std::clamp(*deadline - now(), Tick{0}, patience);
    }
    const int count = poll(waiting.descriptors.data(), waiting.descriptors.size(), static_cast<int>(patience.count()));
    CONCERTO_CHECK(count >= 0 || errno == EINTR, "poll refuses the launcher's descriptors");
    for (std::size_t i = 0; count > 0 && i < waiting.descriptors.size(); ++i) {
      if (waiting.descriptors[i].revents != 0) waiting.actions[i]();
    }
    supervisor_.tick(now());
    watch_suspensions();
    if (now() - kills_aged_at_ >= kLongestDying) {
      memory_kills_.expire_old_kills();
      kills_aged_at_ = now();
    }
  }

  void take_peer_events() {
    for (const PeerEvent& event : services_.take_events()) {
      std::visit([this](const auto& what) { take(what); }, event);
    }
  }
  void take(const PeerJoined& event) { supervisor_.node_joined(event.node, event.host, now()); }
  void take(const PeerStopping& event) {
    supervisor_.node_stopping(event.node, event.signal, recovery_.view().roster().has_value());
  }
  void take(const PeerHeard& event) { supervisor_.node_heard(event.node, now()); }
  void take(const PeerEnded& event) { supervisor_.node_ended(event.node, now()); }
  void take(const PeerLeft& event) { supervisor_.node_left(event.node, now()); }
  void take(const PeerLost& event) { recovery_.node_lost(event.node, event.evidence, now()); }
  void take(const JobFailed& event) { supervisor_.job_failed(event.failure, now()); }
  void take(const StoreGone& event) {
    // Ranks that were asked to stop would stop the others too.
    if (event.is_revoked) {
      const std::string words =
          "this launcher lost access to the job, which continues without the workers on this node: " + event.evidence;
      return supervisor_.withdraw(launcher_failure(services_.seat().node, 1, words), now());
    }
    is_store_gone_ = true;
    supervisor_.store_gone(event.is_first_launcher, event.evidence, now());
  }
  void take(const StoreWavers& event) {
    say(event.words);
    supervisor_.store_wavers(event.is_silent, now());
    if (!event.is_silent) run_.restart_watches();
  }

  void take_run_events() {
    for (RunEvent& event : run_.take_events()) {
      std::visit([this](auto& what) { take(what); }, event);
    }
  }
  void take(const StoreWatch::Batch& batch) {
    if (batch.is_reset) witness_.forget_suspicions();
    for (const auto& [is_deletion, entry] : batch.events) {
      witness_.observe_key(entry.key, is_deletion);
      if (!is_deletion) recovery_.key_written(entry.key, entry.value);
    }
  }
  void take(const KeysFound& found) {
    for (const StoreEntry& entry : found.entries) recovery_.key_written(entry.key, entry.value);
    if (found.ticket != 0) recovery_.read_done(found.ticket);
  }
  void take(AdmissionResult& event) {
    if (!recovery_.is_start_pending(event.start.life)) return;
    const Rank rank = event.start.life.first;
    const RankGrant grant{event.start.life.second, std::move(event.credentials)};
    const auto refusal = start_rank(rank, [&] {
      if (event.refusal) throw Error(*event.refusal);
      return start_process(options_.joining_process_of(event.start, grant));
    });
    if (refusal) return recovery_.start_failed(rank, refusal->status, refusal->message);
    recovery_.started(rank, processes_.at(rank).id, now());
  }

  /// Returns whether there may be more.
  bool read_some(Rank rank, OutputStream which, Stream& stream) {
    std::array<char, std::size_t{64} << 10> bytes;
    const ssize_t count = read(stream.source.get(), bytes.data(), bytes.size());
    const auto consume = [&](std::string line) { supervisor_.output(rank, which, std::move(line)); };
    if (count > 0) {
      stream.lines.append({bytes.data(), static_cast<std::size_t>(count)}, consume);
      return true;
    }
    if (count < 0 && (errno == EAGAIN || errno == EINTR)) return false;
    stream.lines.flush(consume);
    stream.source.reset();
    return false;
  }

  void take_signals() {
    signalfd_siginfo info{};
    while (read(signals_.get(), &info, sizeof info) == sizeof info) {
      if (info.ssi_signo == SIGCHLD) continue;
      const Tick when = now();
      if (last_signal_ && when - *last_signal_ < kOneWish) continue;
      last_signal_ = when;
      recovery_.signalled(static_cast<int>(info.ssi_signo), when);
    }
    take_deaths();
  }

  void watch_suspensions() {
    const Tick since_scan = now() - scanned_at_;
    if (since_scan < kScanEvery) return;
    scanned_at_ = now();
    std::set<pid_t> leaders;
    for (const auto& [rank, process] : processes_) leaders.insert(process.id);
    suspensions_.scan(leaders);
    for (const auto& [rank, process] : processes_)
      recovery_.set_suspended(rank, since_scan < kOwnSuspension && suspensions_.is_suspended(process.id), now());
  }

  void take_deaths() {
    const auto rank_of = [this](pid_t id) {
      return std::ranges::find_if(processes_, [id](const auto& entry) { return entry.second.id == id; });
    };
    const auto kill_the_rest = [&](pid_t id) {
      if (rank_of(id) != processes_.end()) signal_group(id, SIGKILL);
    };
    for (const DeadProcess& dead : collect_dead_children(kill_the_rest)) {
      const auto found = rank_of(dead.id);
      if (found == processes_.end()) continue;  // an orphan that a rank left
      drain(found->first, found->second);
      const Rank rank = found->first;
      processes_.erase(found);
      // Also as the status of a shell around the program.
      const bool is_killed = dead.status.code() == ExitStatus{true, SIGKILL}.code();
      recovery_.exited(rank, dead.status, now(), is_killed ? memory_kills_.explain_kill() : "");
    }
  }

  /// Reads what a dead rank has left in its pipes, and no more: a process that still holds one could write forever.
  void drain(Rank rank, Process& process) {
    constexpr int kMostReads = 32;  // a pipe holds 1 MiB at most, unless root has allowed more
    for (const OutputStream which : {OutputStream::kOut, OutputStream::kErr}) {
      Stream& stream = process.streams[static_cast<std::size_t>(which)];
      for (int i = 0; i < kMostReads && stream.source && read_some(rank, which, stream); ++i) {
      }
      stream.lines.flush([&](std::string line) { supervisor_.output(rank, which, std::move(line)); });
    }
  }

  // -- output --

  void pump() {
    out_.pump();
    err_.pump();
    for (auto& [rank, log] : logs_) {
      log.file.write_queued();
      if (log.file.error() != 0 && !log.is_reported) {
        log.is_reported = true;
        say(fmt::format("{}: cannot write: {}; the log is incomplete", log.file.path(),
                        std::strerror(log.file.error())),
            events::Level::kWarning);
      }
    }
  }

  void say_how_it_ended() {
    if (out_.is_broken()) {
      say(fmt::format("standard output: cannot write: {}; the output is incomplete", std::strerror(out_.error())),
          is_training_done() ? events::Level::kWarning : events::Level::kError);
    }
    if (finish_->failure && !finish_->job_goes_on && recovery_.view().has_started_training() &&
        !recovery_.view().is_done()) {
      advise(*finish_->failure);
    }
    if (finish_->failure) say_failure(*finish_->failure);
    for (const JobFailure& loss : finish_->losses) say_failure(loss);
  }

  /// From here a store that is gone looks like one from which this machine alone is cut off.
  void advise(const JobFailure& failure) {
    constexpr const char* kResume = "use `concerto train --resume` to resume from the last complete checkpoint";
    const bool is_launcher_killed = failure.rank == kNoRank && failure.status == ExitStatus{true, SIGKILL}.code();
    if (is_launcher_killed) {
      say(kResume);
    } else if (is_store_gone_) {
      say(fmt::format("the store is unreachable, so the job has ended unless only this launcher was disconnected; {}",
                      kResume));
    }
  }

  void say_failure(const JobFailure& failure) {
    const std::string where = supervisor_.peers() > 0 ? supervisor_.name_of(failure.node) + ": " : "";
    const std::vector<std::string> lines = errors_.lines_to_quote(failure, failure.node == options_.supervisor.node);
    say(fmt::format("{}{}{}", where, failure.message, lines.empty() ? "" : "; its last lines:"), events::Level::kError,
        events::Fields{{"reason", failure.is_join_timeout ? "join_timeout" : "other"}});
    for (const std::string& line : lines) say("  | " + line, events::Level::kInfo, events::Fields{{"quoted", line}});
  }

  /// Returns whether everything could be written.
  bool flush() {
    Tick patient_until = now() + kFlushPatience;
    while (out_.has_pending() || err_.has_pending()) {
      std::vector<pollfd> writable;
      for (OutputSink* sink : {&out_, &err_}) {
        if (sink->has_pending()) writable.push_back({sink->descriptor(), POLLOUT, 0});
      }
      const Tick left = patient_until - now();
      if (left <= Tick{0}) return false;
      if (poll(writable.data(), writable.size(), static_cast<int>(left.count())) > 0) {
        pump();
        patient_until = now() + kFlushPatience;
      }
    }
    return !out_.is_broken() && std::ranges::none_of(logs_, [](const auto& entry) { return entry.second.is_reported; });
  }

  struct Log {
    RankLog file;
    bool is_reported = false;
  };

  const DriveOptions& options_;
  JobServices& services_;
  AsyncRunStore& run_;
  LauncherPeerLink& peers_;
  int guard_;
  Descriptor signals_;
  Supervisor supervisor_;
  JobRecovery recovery_;
  Witness witness_;
  OutputSink out_;
  OutputSink err_;
  bool is_one_sink_;
  ErrorLines errors_;
  OomKillDetector memory_kills_{control_groups("memory")};
  Tick kills_aged_at_ = now();
  SuspensionWatch suspensions_;
  Tick scanned_at_ = now();
  std::map<Rank, Log> logs_;
  std::map<Rank, Process> processes_;
  std::optional<Tick> last_signal_;
  bool is_abandoned_ = false;
  bool is_store_gone_ = false;
  bool have_ranks_been_told_ = false;
  std::optional<Finish> finish_;
};

}  // namespace

int drive(const DriveOptions& options, JobServices& services, const Descriptor& guard) {
  CONCERTO_CHECK(services.run_link() != nullptr && services.peer_link() != nullptr, "a job has a store");
  return Loop(options, services, guard).run();
}

}  // namespace concerto
