// Which losses a job survives, and what follows them: a state machine in front of the supervisor, which is told only
// what ends the job. Events in, effects out; no clock, process or store.
//
// The rules. The end of a process or a launcher is judged on a reading of the store that began after it. A rank that
// had joined and has died by a signal, with its launcher, or was expelled, is started again while the job has restarts
// left, and else dropped while it has more than its least number of ranks. The ranks of a lost launcher are rather
// dropped than crowded onto other machines. Nothing is started once training is over or a stop was asked for. A late
// launcher is a guest until one of its ranks has joined: it decides nothing for others, and its failure is its own.
// Members watch each other; a life that has not joined yet, whose run is over, or whose fellows are dead, is watched
// from here. A signal to a launcher with --join takes its ranks out of the run, and stops only a job that needs them.
// With --leave-on-sigterm, SIGTERM does the same to any launcher that does not serve the store.
#pragma once

#include <cstdint>
#include <deque>
#include <limits>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <variant>
#include <vector>

#include "concerto/comm/job_policy.hpp"

#include "supervise/run_view.hpp"
#include "supervise/supervisor.hpp"

namespace concerto {

struct RecoveryOptions {
  JobPolicy policy;
  std::uint32_t node = 0;     ///< `policy.nodes` or more: a late launcher
  std::uint32_t entries = 0;  ///< ranks that a late launcher brings
  bool is_successor = false;  ///< it replaces a lost launcher: as many adopted ranks leave as it brings
  bool serves_store = false;
  bool leaves_on_sigterm = false;
  std::uint32_t slots = std::numeric_limits<std::uint32_t>::max();  ///< the most ranks here, where each needs a GPU
  Tick join_limit{300'000};                                         ///< for a run to begin, and for a life to join
  Tick fencing_grace{10'000};  ///< for a rank that is no member any more to end by itself
  Tick stop_patience{5'000};   ///< with a process that is stopped while no member watches it
  Tick first_backoff{100};     ///< before a restart; twice as long after each further short life
  Tick longest_backoff{10'000};
  Tick short_life{5'000};
};

// -- effects --

/// Read all keys of the run. Answered by key_written() for each, and then read_done().
struct ReadRun {
  std::uint64_t ticket = 0;
};
/// Write a key unless it is there. Answered by key_written() with what it holds.
struct CreateKey {
  std::string key;
  std::string value;
};
/// Get credentials for a life and start it, if is_awaited() then. Answered by started() or start_failed().
struct StartLife {
  LifeId life;
  std::uint32_t slot = 0;  ///< which of this machine's shares of GPUs and processors; beyond them: an extra rank
};
/// All launchers before this one are gone: keep the job's name, and clear up at the end.
struct InheritJob {};
using RecoveryEffect = std::variant<ReadRun, CreateKey, StartLife, InheritJob>;

class JobRecovery {
 public:
  /// `supervisor` outlives it, and has not been started.
  JobRecovery(const RecoveryOptions& options, Supervisor& supervisor, Tick now);

  /// What is to be done since the last call, in order. The supervisor has effects of its own.
  [[nodiscard]] std::vector<RecoveryEffect> take_effects();

  // -- events; those that the supervisor has too come here in its place --
  void key_written(const std::string& key, const std::string& value);
  void read_done(std::uint64_t ticket) { read_ = ticket; }
  /// Of StartLife; first lives are the supervisor's.
  void started(Rank rank, std::int64_t process, Tick now);
  void start_failed(Rank rank, int status, const std::string& message);
  /// `cause`: not empty where it was killed for lack of memory.
  void exited(Rank rank, const ExitStatus& status, Tick now, const std::string& cause = {});
  /// Whether the process of a rank that runs is stopped, as by SIGSTOP; at least whenever that changes.
  void seen_stopped(Rank rank, bool is_stopped, Tick now);
  void node_lost(std::uint32_t node, const std::string& evidence, Tick now);
  void signalled(int number, Tick now);
  void abandoned(const std::string& reason, Tick now);
  /// Draws the conclusions: after any events, the supervisor's too, and not later than next_deadline().
  void tick(Tick now);

  [[nodiscard]] bool is_awaited(const LifeId& life) const;
  [[nodiscard]] bool is_running(const LifeId& life) const;
  [[nodiscard]] const RunView& view() const noexcept { return view_; }
  [[nodiscard]] std::optional<Tick> next_deadline() const noexcept { return deadline_; }

 private:
  /// The last life of a rank at this launcher.
  struct Local {
    enum class State : std::uint8_t { kBackingOff, kStarting, kRunning, kExited, kOver };
    LifeId life;
    State state = State::kRunning;
    std::uint32_t slot = 0;
    Tick since{0};  ///< in this state
    Tick backoff{0};
    std::optional<Tick> kill_at;
    std::optional<Tick> stopped_at;
    bool is_killed = false;
    bool may_be_cut_off = false;  ///< the last life that had joined was expelled alive
    bool is_unfit = false;        ///< it has ended by itself before it joined, and would again
    Rank relieves = kNoRank;      ///< an adopted rank that is to leave when this life has joined
    std::optional<JobFailure> loss;
  };
  struct Reading {
    std::uint64_t ticket = 0;
    Tick since{0};
  };
  /// The end of a process or a launcher, until the store has been read.
  struct Case {
    Reading reading{};
    Rank rank = kNoRank;  ///< kNoRank: of launcher `node`
    std::uint32_t node = 0;
    ExitStatus status;
    std::string words;
  };
  enum class Remedy : std::uint8_t { kRestart, kDrop, kNone };

  // recovery.cpp: what has ended
  [[nodiscard]] Reading begin_reading(Tick now);
  /// Answered, or not worth more waiting.
  [[nodiscard]] bool is_over(const Reading& reading, Tick now);
  /// Whether the store has been read since the first call with this `reading`.
  [[nodiscard]] bool has_read(std::optional<Reading>& reading, Tick now);
  /// Whether the store has been read since the job began to close: a life may have joined just before.
  [[nodiscard]] bool knows_last_members(Tick now);
  void open_case(Case one, Tick now);
  void judge_cases(Tick now);
  [[nodiscard]] bool needs_reading(const Case& one) const;
  [[nodiscard]] bool judge_unread(const Case& one, Tick now);
  void judge_exit(const Case& one, Tick now);
  [[nodiscard]] bool is_fatal(const Case& one, const Local& local) const;
  void judge_node(const Case& one, Tick now);
  void follow_nodes(Tick now);
  void heed_signal(int number, Tick now);
  void leave_run(Tick now);
  void relay_stop();
  void note_desertion(Tick now);
  void end_outsiders(Tick now);
  void end_stuck_lives(Tick now);
  /// Empty where it is not stuck, or is the members' to judge.
  [[nodiscard]] std::string why_stuck(const Local& local, Tick now);
  void fail_without_members(Tick now);
  void stand_in_for_first_member(Tick now);
  void declare_dead(const LifeId& life, const std::string& evidence);
  [[nodiscard]] bool is_closing() const;
  [[nodiscard]] bool is_due(Tick when, Tick now);
  [[nodiscard]] bool has_local(Local::State state) const;

  // recovery_lives.cpp: what is started
  [[nodiscard]] bool is_vacant(const Posting& posting) const;
  [[nodiscard]] JobFailure loss_of(const Posting& posting) const;
  [[nodiscard]] Remedy remedy_for(const Posting& posting) const;
  void fill_vacancies(Tick now);
  void fill(const Posting& posting, Tick now);
  void adopt(const Posting& posting, Tick now);
  void fail_at_limit(const Posting& posting, const std::string& limit, Tick now);
  void enter(Tick now);
  void relieve_adopters();
  void propose(const LedgerRecord& record, std::string notice = {});
  void start_lives(Tick now);
  void prepare(const Posting& posting, Tick now);
  [[nodiscard]] std::uint32_t free_slot(Rank rank) const;
  [[nodiscard]] bool expects_lives() const;

  RecoveryOptions options_;
  Supervisor* supervisor_;
  RunView view_;
  Tick began_at_;
  std::optional<Tick> start_took_;      ///< until the run had begun: a new life must load the same data
  std::optional<Tick> open_since_;      ///< to lives that join, without a break
  std::optional<Tick> unheeded_since_;  ///< a dead member is in the roster, and nobody expels it
  std::vector<RecoveryEffect> effects_;
  std::optional<Tick> deadline_;
  std::map<Rank, Local> locals_;
  std::deque<Case> cases_;
  std::uint64_t asked_ = 0;
  std::uint64_t read_ = 0;
  std::optional<Reading> closing_reading_;
  int held_signal_ = 0;                              ///< until it is known whether this launcher is still a guest
  std::set<LifeId> declared_;                        ///< dead, by this launcher
  std::map<std::uint32_t, std::string> lost_nodes_;  ///< as seen from here, with the evidence
  std::map<LifeId, Tick> orphaned_at_;
  std::set<Rank> relieved_;
  struct Proposal {
    std::uint32_t index = 0;
    LedgerRecord record;
    std::string notice;  ///< for when it is accepted
  };
  std::optional<Proposal> proposal_;
  struct Leave {
    int signal = 0;
    std::string request;  ///< the name of the last one
    std::string refusal;  ///< of that request
    int status = 0;       ///< of this launcher, once its workers have left
    Tick not_before{0};
  };
  std::optional<Leave> leave_;
  bool has_member_finished_ = false;
  bool is_deserted_ = false;  ///< all founders have ended, and no run had begun
  std::optional<Reading> desertion_reading_;
  std::optional<Reading> room_reading_;
  bool has_inherited_ = false;
};

}  // namespace concerto
