// The launcher's decisions as a state machine: which processes to start, whom to signal, what to say, when to end and
// with which status. Events in, effects out; no clock, process, socket or log. Time is an argument.
//
// The rules. Ranks are started in order. The first failure decides the status of the job and is what the final message
// names; the other ranks then get SIGTERM and, a grace period later, SIGKILL. A rank that ends with status 0 while
// others go on is fine. The first SIGINT, SIGTERM or SIGHUP to the launcher is passed on and then waited for without a
// limit, as ranks may have a model to write; a second one kills. Nothing is over before every rank has been reaped; one
// that not even SIGKILL ends within a limit (a hung device) is named and left.
//
// With several launchers, ranks start when all have joined, the failure that the store names first is the job's on all
// of them, a launcher ends when all have, and the first one, which holds the store, ends last. Ranks often fail because
// a machine is gone, before its lease has ended: so a failed job is left only when each launcher has answered or is
// lost, and those that are lost are named beside the failure.
//
// Losses that a job survives never get here: recovery.hpp judges them first.
//
// Effects come in the order in which they must be begun: lines before the notice that explains them, signals before
// publishing, Finish last and once.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <variant>
#include <vector>

#include "concerto/base/ids.hpp"

#include "cluster/membership/heartbeat.hpp"  // Tick
#include "monitor/log/events.hpp"

namespace concerto {

/// When a launcher that waits says for whom, and how soon again.
inline constexpr Tick kFirstReminder{5'000};
inline constexpr Tick kNextReminder{30'000};

struct SupervisorOptions {
  std::vector<Rank> ranks;        ///< to start here, ascending; none in a late launcher or a coordinator
  std::uint32_t node = 0;         ///< which launcher this is; `nodes` or more: a late one
  std::uint32_t nodes = 1;        ///< how many start the job
  Tick grace{10'000};             ///< between SIGTERM and SIGKILL
  Tick keeping_grace{0};          ///< more of it, once, while a rank that has said so writes its last epoch
  Tick kill_limit{10'000};        ///< after SIGKILL, until a process is given up
  Tick time_limit{0};             ///< for the whole job; 0: none
  Tick peers_limit{30'000};       ///< after the end here of a failed job, until other launchers are given up
  std::size_t last_lines = 20;    ///< of a failed rank, in the final message
  std::size_t line_bytes = 1000;  ///< of each of them
  std::string rendezvous;         ///< for messages
  bool fails_on_sigterm = false;  ///< a job that SIGTERM or SIGHUP stopped ends with 143, whatever its ranks say
  Rank coordinated_ranks = 0;     ///< if launcher 0 starts no workers: how many each of the others starts
};

/// How a process ended.
struct ExitStatus {
  bool is_signal = false;
  int value = 0;  ///< exit status, or number of the signal
  /// As a shell has it: the status, or 128 + signal.
  [[nodiscard]] int code() const noexcept { return is_signal ? 128 + value : value; }
  friend bool operator==(const ExitStatus&, const ExitStatus&) = default;
};
/// "status 3", "signal 9 (SIGKILL)"
[[nodiscard]] std::string to_string(const ExitStatus& status);
/// "SIGTERM"; "signal 77" where it has no name here.
[[nodiscard]] std::string signal_name(int number);
/// "rank 3", "ranks 0 to 2, 5", of ascending numbers; after eight runs "and 17 more".
[[nodiscard]] std::string numbered(const std::string& noun, const std::vector<std::uint32_t>& numbers);

/// Why a job fails: what every launcher of it comes to agree on.
struct JobFailure {
  std::uint32_t node = 0;
  Rank rank = kNoRank;  ///< kNoRank: no rank's doing
  int status = 1;       ///< of the whole job
  std::string message;  ///< one line: "rank 3 ended with status 7"
  std::vector<std::string> last_lines;
  bool is_join_timeout = false;  ///< A launcher did not join within --join-limit.
  friend bool operator==(const JobFailure&, const JobFailure&) = default;
};

/// One that is no rank's doing.
[[nodiscard]] JobFailure launcher_failure(std::uint32_t node, int status, std::string message);
/// The status of a job whose time limit is over, as timeout(1) has it.
inline constexpr int kTimedOut = 124;

enum class OutputStream : std::uint8_t { kOut, kErr };

// -- effects --

/// Start the process of a rank. Answered by started or start_failed before anything else.
struct SpawnRank {
  Rank rank = 0;
};
/// Send a signal to everything that the rank's process has started.
struct SignalRank {
  Rank rank = 0;
  int number = 0;
};
/// A line of a rank, to be shown.
struct PrintLine {
  Rank rank = 0;
  OutputStream stream = OutputStream::kOut;
  std::string text;
};
/// Something that the launcher itself has to say while the job runs.
struct Notice {
  std::string text;
  events::Level level = events::Level::kInfo;
};
/// Tell the other launchers: this failed, as far as this one knows first. Only with several launchers.
struct PublishFailure {
  JobFailure failure;
};
/// Tell the other launchers that the ranks here have been asked to stop. Only with several launchers.
struct PublishStopping {
  int signal = 0;
};
/// Tell the other launchers that all ranks here have ended, well or not. Only with several launchers.
struct PublishEnded {};
/// Tell the first launcher that this one needs its store no more. Only launchers after the first.
struct PublishLeft {};
/// The end; the last effect.
struct Finish {
  int status = 0;
  std::optional<JobFailure> failure;  ///< none: success, or an orderly end on request
  std::vector<JobFailure> losses;     ///< launchers that were lost and that `failure` does not name; the first few
  bool job_goes_on = false;           ///< perhaps, without this launcher: nothing of it may be cleared away
};
using SupervisorEffect = std::variant<SpawnRank, SignalRank, PrintLine, Notice, PublishFailure, PublishStopping,
                                      PublishEnded, PublishLeft, Finish>;

class Supervisor {
 public:
  explicit Supervisor(SupervisorOptions options);

  /// What is to be done since the last call, in order.
  [[nodiscard]] std::vector<SupervisorEffect> take_effects();

  // -- events --
  /// Starts the ranks as soon as node_joined() has named every other launcher.
  void gather(Tick now);
  /// Starts them now; in the place of gather().
  void start(Tick now);
  void started(Rank rank, std::int64_t process, Tick now);
  /// `status` is the job's: 2 where the command is wrong, 1 where the system refused.
  void start_failed(Rank rank, int status, const std::string& message, Tick now);
  /// Reaped, and all its output has been handed in. Of several that are found dead at once, those ended by a signal
  /// come first: others often end because of them. `cause`: what else is known of its end.
  void exited(Rank rank, const ExitStatus& status, Tick now, const std::string& cause = {});
  void output(Rank rank, OutputStream stream, std::string line);
  /// This launcher got SIGINT, SIGTERM or SIGHUP.
  void signalled(int number, Tick now);
  /// The process that guards this one is gone, or the like: kill everything at once.
  void abandoned(const std::string& reason, Tick now);
  /// Regularly, and not later than next_deadline().
  void tick(Tick now);
  // What the store tells, in the order of its revisions.
  /// The store's word on the first failure of the job, this launcher's own or another's.
  void job_failed(const JobFailure& failure, Tick now);
  void node_joined(std::uint32_t node, const std::string& host, Tick now);
  /// `is_run`: the ranks train together, so all stop when some do.
  void node_stopping(std::uint32_t node, int signal, bool is_run = false);
  /// It has heard of the job's failure.
  void node_heard(std::uint32_t node, Tick now);
  void node_ended(std::uint32_t node, Tick now);
  void node_left(std::uint32_t node, Tick now);
  /// Another launcher's lease or connection is gone.
  void node_lost(std::uint32_t node, const std::string& evidence, Tick now);
  /// Once the ranks here have ended, a silent store is waited for a few seconds, and not at all after a failure or a
  /// signal. If they ended well that is a success, with a notice.
  void store_wavers(bool is_silent, Tick now);
  /// For good. `is_first_launcher`: it was in that one, and this is another.
  void store_gone(bool is_first_launcher, const std::string& evidence, Tick now);

  // -- what recovery decides --
  /// While further lives are expected, it is not the end that no rank runs.
  void expect_lives(bool is_expected, Tick now);
  /// A later life, of any rank that does not run here; not while is_stopping().
  void started_anew(Rank rank, std::int64_t process);
  /// Kills one rank that runs, and does not wait for it beyond the kill limit.
  void kill(Rank rank, Tick now);
  void notice(std::string text, events::Level level = events::Level::kInfo);
  /// Unless it has failed before. A guest only withdraws.
  void fail_job(JobFailure failure, Tick now);
  /// Kills the ranks here and ends with `failure`, without a word to the others, to whom this launcher is then lost.
  void withdraw(JobFailure failure, Tick now);
  /// Ends with `status` when its ranks have, without waiting for the job.
  void depart(int status = 0) noexcept { departure_ = status; }
  /// A rank of this launcher has joined: it is no guest any more.
  void settle_in() noexcept { is_guest_ = false; }
  /// In the place of signalled(), where the ranks here have ended and others train. False: it is not so, or this is
  /// not the first signal.
  [[nodiscard]] bool ask_others_to_stop(int number);
  /// Passes on the signal of another launcher, which has no rank that could tell the run.
  void stop_for_others();
  /// Another launcher is lost, and that is no failure. One that never took part goes without a word.
  void node_given_up(std::uint32_t node, bool has_taken_part, Tick now);

  // -- what is so --
  [[nodiscard]] const std::optional<JobFailure>& failure() const noexcept { return failure_; }
  [[nodiscard]] bool is_failing() const noexcept { return failure_ || phase_ == Phase::kKilling; }
  /// Failing, or asked to stop, here or at another launcher.
  [[nodiscard]] bool is_stopping() const noexcept { return phase_ != Phase::kRunning || is_stop_announced_; }
  /// That was passed on to the ranks; 0: none.
  [[nodiscard]] int stop_signal() const noexcept { return stop_signal_; }
  /// Launchers that have been asked to stop, with their signals.
  [[nodiscard]] const std::map<std::uint32_t, int>& stopping_nodes() const noexcept { return stopping_nodes_; }
  [[nodiscard]] bool is_store_away() const noexcept { return is_store_away_; }
  [[nodiscard]] bool is_guest() const noexcept { return is_guest_; }
  [[nodiscard]] bool has_withdrawn() const noexcept { return is_withdrawn_; }
  /// Other launchers that the job has had.
  [[nodiscard]] std::size_t peers() const;
  /// Those of them whose ranks have not ended, ascending.
  [[nodiscard]] std::vector<std::uint32_t> working_nodes() const;
  /// Whether the ranks of all launchers that started the job have; never so in one of these.
  [[nodiscard]] bool have_founders_ended() const;
  /// Whether the job has gone on without all launchers before this one, which then ends last.
  [[nodiscard]] bool is_first_remaining() const;
  /// The words and last lines for that end of a rank that has been started.
  [[nodiscard]] JobFailure failure_of(Rank rank, const ExitStatus& status) const;
  /// "node 1 (HOST)"; without a host where it has not joined.
  [[nodiscard]] std::string name_of(std::uint32_t node) const;
  [[nodiscard]] bool is_over() const noexcept { return is_over_; }
  /// When something is due if nothing happens before; nothing: never.
  [[nodiscard]] std::optional<Tick> next_deadline() const;

 private:
  enum class Phase : std::uint8_t { kRunning, kAskedToStop, kStopping, kKilling };
  struct Member {
    enum class State : std::uint8_t { kWaiting, kStarting, kRunning, kOver } state = State::kWaiting;
    bool is_given_up = false;
    bool is_keeping = false;
    std::int64_t process = 0;
    std::optional<Tick> give_up_at;  ///< where it alone was killed
    std::deque<std::string> last_lines;
  };

  Member& running(Rank rank);
  [[nodiscard]] bool is_gathering() const { return phase_ == Phase::kRunning && !absent_nodes_.empty(); }
  [[nodiscard]] std::string ranks_of(std::uint32_t node) const;
  void note_loss(const JobFailure& loss);
  void spawn_next(Tick now);
  void fail(JobFailure failure, Tick now);
  void stop_all(Tick now);
  void kill_all(Tick now);
  void signal_all(int number);
  void give_up_on_survivors(Tick now);
  void give_up_on_killed(Tick now);
  /// Returns the words for it.
  [[nodiscard]] std::string give_up_on(Rank rank);
  [[nodiscard]] bool finish_alone();
  [[nodiscard]] std::size_t count(Member::State state) const;
  [[nodiscard]] bool is_anyone_keeping() const;
  [[nodiscard]] bool may_leave_peers(Tick now) const;
  void finish_if_done(Tick now);

  SupervisorOptions options_;
  std::map<Rank, Member> members_;
  std::vector<SupervisorEffect> effects_;
  Phase phase_ = Phase::kRunning;
  bool is_over_ = false;
  bool is_guest_ = false;
  bool is_withdrawn_ = false;
  bool expects_lives_ = false;
  bool stops_for_others_ = false;  ///< and has had no signal of its own
  bool has_published_end_ = false;
  bool is_failure_agreed_ = false;  ///< the store has named it
  bool is_store_away_ = false;
  bool has_ended_unheard_ = false;  ///< well, while the store was away: others may have done so too, and left
  bool is_stop_announced_ = false;  ///< by another launcher
  bool is_terminated_ = false;      ///< SIGTERM was passed on to running ranks, here or by another launcher
  int stop_signal_ = 0;             ///< what the user asked with; 0: nothing
  std::size_t next_to_spawn_ = 0;
  std::optional<JobFailure> failure_;
  std::optional<int> departure_;  ///< the exit status
  std::optional<Tick> time_limit_at_;
  std::optional<Tick> kill_at_;
  std::optional<Tick> give_up_at_;
  std::optional<Tick> leave_peers_at_;
  std::optional<Tick> leave_store_at_;
  Tick remind_at_{0};
  std::map<std::uint32_t, std::string> hosts_;
  std::map<std::uint32_t, int> stopping_nodes_;
  std::vector<JobFailure> losses_;
  std::set<std::uint32_t> absent_nodes_;    ///< that are still to join
  std::set<std::uint32_t> settled_nodes_;   ///< other launchers that have heard of the failure, have ended, or are lost
  std::set<std::uint32_t> ended_nodes_;     ///< other launchers whose ranks have ended, or that are lost
  std::set<std::uint32_t> left_nodes_;      ///< of these, those that need the store no more
  std::set<std::uint32_t> late_nodes_;      ///< this one too, if it is one
  std::set<std::uint32_t> given_up_nodes_;  ///< lost, and the job has gone on
  std::set<std::uint32_t> fatal_nodes_;     ///< lost, and it has not
};

}  // namespace concerto
