// Decides which losses a job survives, and how it recovers from them. This state machine sits in front of the
// supervisor, and passes on only the failures that end the job. It turns events into effects, and uses no clock,
// process or store itself.
//
// The rules are:
// - The loss of a process or a launcher is normally judged from a read of the store that began after the loss.
// - If a worker that had joined is killed by a signal, is lost with its launcher, or is evicted, it is restarted while
//   the job has restarts left. Otherwise it is dropped, if --min-ranks is set and enough workers remain. SIGINT,
//   SIGPIPE and out-of-memory kills end the job instead.
// - The workers of a lost launcher are preferably dropped rather than crowded onto other machines.
// - Nothing is started once training is over or a stop has been requested.
// - A late launcher is a "guest" until one of its workers has joined. A guest makes no decisions for others, and its
//   failure does not affect the job.
// - Members of the run monitor each other. The launcher monitors a worker that has not joined yet, whose run is over,
//   or whose peers are all dead or suspended.
// - A signal to a launcher with --join makes its workers leave the run, and stops the job only if the job needs them.
//   With --leave-on-sigterm, SIGTERM has this effect on any launcher that does not serve the store.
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

#include "comm/job_policy.hpp"
#include "supervise/run_view.hpp"
#include "supervise/supervisor.hpp"

namespace concerto {

struct RecoveryOptions {
  JobPolicy policy;
  std::uint32_t node = 0;             ///< This launcher's number. It is `policy.nodes` or more for a late launcher.
  std::uint32_t joining_workers = 0;  ///< The number of workers that a late launcher adds.
  /// True if this launcher replaces a lost one. For each worker that it adds, one worker that another launcher had
  /// adopted leaves, if any remains.
  bool is_successor = false;
  bool serves_store = false;
  bool leaves_on_sigterm = false;
  /// The maximum number of workers on this node, if each needs a GPU.
  std::uint32_t slots = std::numeric_limits<std::uint32_t>::max();
  /// How long a late launcher waits for the run to begin. A joining worker gets this time plus an allowance for loading
  /// the data.
  Tick join_limit{300'000};
  Tick fencing_grace{10'000};      ///< The time that a worker that is no longer a member gets to exit by itself.
  Tick suspension_timeout{5'000};  ///< How long to tolerate a suspended process that no member monitors.
  /// The delay before a restart. It doubles after each incarnation that ends within `min_stable_uptime`.
  Tick first_backoff{100};
  Tick longest_backoff{10'000};
  Tick min_stable_uptime{5'000};
};

// -- Effects --

/// Requests a read of all keys of the run. Answer with `key_written` for each key, and then `read_done`.
struct ReadRun {
  std::uint64_t ticket = 0;
};
/// Requests writing a key unless it exists. Answer with `key_written` and the value that the key then holds.
struct CreateKey {
  std::string key;
  std::string value;
};
/// Asks the caller to get credentials for an incarnation, and then to start it if `is_start_pending` is still true.
/// Answer with `started` or `start_failed`.
struct StartIncarnation {
  IncarnationId life;
  /// The index of the worker's share of this machine's GPUs and processors. An index beyond the available shares
  /// denotes an extra worker.
  std::uint32_t slot = 0;
};
/// Tells this launcher that all lower-numbered launchers are gone. It must now keep the job's name reserved, and clean
/// up at the end.
struct InheritJob {};
using RecoveryEffect = std::variant<ReadRun, CreateKey, StartIncarnation, InheritJob>;

class JobRecovery {
 public:
  /// `supervisor` must outlive this object, and must not have been started yet.
  JobRecovery(const RecoveryOptions& options, Supervisor& supervisor, Tick now);

  /// Returns the effects produced since the last call, in order. The supervisor has its own effects.
  [[nodiscard]] std::vector<RecoveryEffect> take_effects();

  // -- Events. `exited`, `node_lost`, `signalled` and `abandoned` replace the supervisor's events of these names. --
  void key_written(const std::string& key, const std::string& value);
  void read_done(std::uint64_t ticket) { last_finished_read_ = ticket; }
  /// Reports that a `StartIncarnation` has succeeded. The starts of the job's initial workers are reported to the
  /// supervisor instead.
  void started(Rank rank, std::int64_t process, Tick now);
  void start_failed(Rank rank, int status, const std::string& message);
  /// Reports that a worker has exited. `cause` is not empty if it was killed for lack of memory.
  void exited(Rank rank, const ExitStatus& status, Tick now, const std::string& cause = {});
  /// Reports whether a running worker's process is suspended, for example by SIGSTOP. Call this soon after that
  /// changes.
  void set_suspended(Rank rank, bool is_stopped, Tick now);
  void node_lost(std::uint32_t node, const std::string& evidence, Tick now);
  void signalled(int number, Tick now);
  void abandoned(const std::string& reason, Tick now);
  /// Makes the pending decisions. Call it after any events, including the supervisor's, and no later than
  /// `next_deadline`.
  void tick(Tick now);

  [[nodiscard]] bool is_start_pending(const IncarnationId& life) const;
  [[nodiscard]] bool is_running(const IncarnationId& life) const;
  [[nodiscard]] const RunView& view() const noexcept { return view_; }
  [[nodiscard]] std::optional<Tick> next_deadline() const noexcept { return deadline_; }

 private:
  /// The latest incarnation of a rank on this launcher.
  struct LocalWorker {
    enum class State : std::uint8_t { kBackingOff, kStarting, kRunning, kExited, kOver };
    IncarnationId life;
    State state = State::kRunning;
    std::uint32_t slot = 0;
    Tick since{0};  ///< When the process started or, until then, when the backoff began.
    Tick backoff{0};
    std::optional<Tick> kill_at;
    std::optional<Tick> stopped_at;
    bool is_killed = false;
    /// True if the last incarnation that joined was evicted while alive or could not reach the members, which suggests
    /// a network partition.
    bool may_be_cut_off = false;
    /// True if the process exited with status 0 before joining. It is not restarted, because it would do so again.
    bool exited_before_joining = false;
    /// The rank of a worker that another launcher adopted, and that is asked to leave once this incarnation has joined.
    Rank relieves = kNoRank;
    std::optional<JobFailure> loss;
  };
  struct StoreRead {
    std::uint64_t ticket = 0;
    Tick since{0};
  };
  /// The loss of a process or a launcher, whose judgment waits for a read of the store.
  struct PendingLoss {
    StoreRead reading{};
    Rank rank = kNoRank;  ///< The worker that exited, or `kNoRank` if launcher `node` was lost.
    std::uint32_t node = 0;
    ExitStatus status;
    std::string cause;
  };
  enum class Remedy : std::uint8_t { kRestart, kDrop, kNone };

  // Defined in recovery.cpp: judging exits and losses.
  [[nodiscard]] StoreRead begin_store_read(Tick now);
  /// Returns true if the read has been answered, or is not worth waiting for any longer.
  [[nodiscard]] bool is_read_finished(const StoreRead& reading, Tick now);
  /// Starts a read of the store on the first call with this `reading`. Returns true once that read is over (see
  /// `is_read_finished`).
  [[nodiscard]] bool poll_store_read(std::optional<StoreRead>& reading, Tick now);
  /// Returns true once training is over, or a final read of the store is over (see `poll_store_read`). The read is
  /// needed because a worker may have joined just before the shutdown.
  [[nodiscard]] bool knows_final_members(Tick now);
  void add_pending_loss(PendingLoss one, Tick now);
  void judge_pending_losses(Tick now);
  [[nodiscard]] bool needs_store_read(const PendingLoss& one) const;
  [[nodiscard]] bool can_judge_without_store(const PendingLoss& one, Tick now);
  void judge_exit(const PendingLoss& one, Tick now);
  [[nodiscard]] bool is_fatal(const PendingLoss& one, const LocalWorker& local) const;
  void judge_launcher_loss(const PendingLoss& one, Tick now);
  void handle_lost_launchers(Tick now);
  void handle_signal(int number, Tick now);
  void leave_run(Tick now);
  void relay_stop();
  void detect_failed_start(Tick now);
  void kill_non_members(Tick now);
  void kill_stuck_workers(Tick now);
  /// Returns why a worker should be killed as stuck. The result is empty if it is not stuck, or if the other members
  /// monitor it.
  [[nodiscard]] std::string stuck_reason(const LocalWorker& local, bool is_unobserved, Tick now);
  /// Returns true if all workers here that could notice a frozen worker have been suspended for too long.
  [[nodiscard]] bool are_all_frozen(Tick now);
  void fail_without_members(Tick now);
  void propagate_final_status(Tick now);
  void declare_dead(const IncarnationId& life, const std::string& evidence);
  [[nodiscard]] bool is_job_ending() const;
  [[nodiscard]] bool is_due(Tick when, Tick now);
  [[nodiscard]] bool has_worker_in_state(LocalWorker::State state) const;

  // Defined in recovery_restarts.cpp: starting new incarnations.
  [[nodiscard]] bool needs_replacement(const WorkerAssignment& posting) const;
  [[nodiscard]] JobFailure describe_loss(const WorkerAssignment& posting) const;
  [[nodiscard]] Remedy remedy_for(const WorkerAssignment& posting) const;
  void handle_lost_workers(Tick now);
  void restart_or_drop(const WorkerAssignment& posting, Tick now);
  void offer_to_adopt(const WorkerAssignment& posting, Tick now);
  void fail_at_limit(const WorkerAssignment& posting, const std::string& limit, Tick now);
  void claim_late_ranks(Tick now);
  void release_adopted_workers();
  void propose_record(const LedgerRecord& record, std::string notice = {});
  void start_incarnations(Tick now);
  void prepare_incarnation(const WorkerAssignment& posting, Tick now);
  [[nodiscard]] std::uint32_t find_free_slot(Rank rank) const;
  [[nodiscard]] bool expects_incarnations() const;

  RecoveryOptions options_;
  Supervisor* supervisor_;
  RunView view_;
  Tick began_at_;
  /// The time from this launcher's start until it saw the job training. Used to estimate how long a new incarnation
  /// needs to load the data.
  std::optional<Tick> startup_duration_;
  std::optional<Tick> open_since_;  ///< The time since which the run has continuously accepted joining workers.
  /// The time since which the membership view has contained a dead member that no worker has evicted.
  std::optional<Tick> dead_member_since_;
  std::vector<RecoveryEffect> effects_;
  std::optional<Tick> deadline_;
  std::map<Rank, LocalWorker> locals_;
  std::deque<PendingLoss> pending_losses_;
  std::uint64_t last_requested_read_ = 0;
  std::uint64_t last_finished_read_ = 0;
  std::optional<StoreRead> closing_reading_;
  /// A signal whose handling is deferred until it is known whether any worker of this late launcher has joined.
  int held_signal_ = 0;
  std::set<IncarnationId> declared_;                 ///< The incarnations that this launcher has declared dead.
  std::map<std::uint32_t, std::string> lost_nodes_;  ///< The launchers that this one considers lost, with the evidence.
  std::map<IncarnationId, Tick> orphaned_at_;
  std::set<Rank> relieved_;
  struct LedgerProposal {
    std::uint32_t index = 0;
    LedgerRecord record;
    std::string notice;  ///< The message to print if the proposal is accepted.
  };
  std::optional<LedgerProposal> proposal_;
  struct LeaveRequest {
    int signal = 0;
    std::string request;  ///< The name of the latest request to leave.
    std::string refusal;  ///< The reason why that request was rejected, if it was.
    int status = 0;       ///< This launcher's exit status once its workers have left.
    Tick not_before{0};
  };
  std::optional<LeaveRequest> leave_;
  bool has_member_finished_ = false;
  bool has_start_failed_ = false;  ///< True if all initial workers ended before a run had begun.
  std::optional<StoreRead> failed_start_read_;
  std::optional<StoreRead> room_reading_;
  bool has_inherited_ = false;
};

}  // namespace concerto
