// Whether a run of fixed members has failed, who is to blame, and in which words. Pure: evidence goes in, and time is
// an argument.
//
// In the program a Member (member.hpp) judges other ranks and the store. Of this class it uses a part, under bounded
// and eventual: a rank's own failure, first connections that never come, and a stop before them. The rest, with
// FailureDetector, remains for programs outside Concerto that drive nodes without a Member.
//
// The first verdict is final, and a rank that hears of another's gives up with the same words: so all ranks name the
// same one. A collective that has failed does not say who is to blame; heartbeats, leases and what others publish do,
// and they are waited for. Where ranks are connected by messages, those that never came are missed once time is over.
//
// The store's silence is not a rank's. A rank hears its own heartbeats as it hears the others', and judges nobody while
// they do not come back. Nor is a rank dead with which something has been exchanged.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "concerto/base/ids.hpp"
#include "concerto/base/result.hpp"
#include "concerto/node/effects.hpp"
#include "concerto/node/failure_detector.hpp"

namespace concerto {

struct JudgeOptions {
  DetectorLimits limits;
  Tick blame_after{6'000};         ///< how long evidence is waited for after a collective has failed
  Tick connect_within{0};          ///< of the start, with every other rank; 0: there are no such connections
  std::vector<std::string> hosts;  ///< by rank; empty: all are on one machine
  /// How long this rank's own heartbeats may fail to come back. 0: they never do, and the store is taken to work.
  Tick store_silence{0};
  std::string store = "the store";  ///< its name in messages
  std::string store_remedy{};       ///< follows the message that it is silent
  Tick retry_for{0};                ///< after the first attempt to connect has failed; 0: until `connect_within`
  std::string connect_remedy{};     ///< follows the message that a rank was not reached
  /// False where a Member (member.hpp) does: nobody is found dead or stalled, and a failed collective ends the node at
  /// once, in the communicator's words.
  bool judges_others = true;
};

class FailureJudge {
 public:
  FailureJudge(Rank self, Rank ranks, JudgeOptions options, Tick now);

  // -- evidence; watch() judges it --
  void heard(Rank rank, const Heartbeat& heartbeat, Tick now);
  /// Something has come from `rank` itself since the last watch(); kNoRank: from all, in a collective.
  void exchanged(Rank rank);
  /// Its lease in the store has ended.
  void lost(Rank rank, const std::string& evidence);
  /// Nothing more will be heard of it, and that is no sign.
  void finished(Rank rank) { detector_.retire(rank); }
  /// Another rank has published why it gives up.
  void gave_up(Rank rank, const FailRun& why);
  void store_lost(const std::string& message);
  /// What this rank met: its own work failed, or another sent what is wrong.
  void failed(const std::string& message, Rank blamed);
  /// Ends the run with this verdict, unless there is an earlier one.
  void decide(FailRun verdict);
  /// `suspects` as the communicator names them; `place`: as of watch(). Gives up all exchanges.
  void collective_failed(const Failure& failure, const std::vector<Rank>& suspects, const std::string& place, Tick now,
                         std::vector<Effect>& out);
  void connected(Rank peer);
  /// An attempt to connect with a lower rank has failed; higher ones connect themselves, to `reached_at`.
  void not_reached(Rank peer, const std::string& address, const std::string& why);
  void reached_at(const std::string& address) { reached_at_ = address; }
  /// This rank has been asked to stop while there is nothing to keep.
  void stopped(const std::string& message);
  /// This rank has been asked to stop, and does so with the others if they are there.
  void hurry() noexcept { is_hurried_ = true; }

  // -- judgement --
  /// Regularly: publishes `mine` when it is due. True: the run has failed, and the effects end with FailRun. `place`:
  /// what follows "rank 0 was".
  [[nodiscard]] bool watch(Tick now, const Heartbeat& mine, const std::function<std::string()>& place,
                           std::vector<Effect>& out);
  /// Has been connected with each of the others at some time.
  [[nodiscard]] bool has_met_all() const noexcept { return missing_ == 0; }

 private:
  struct Link {
    bool has_met = false;
    std::string address;  ///< that was tried last
    std::string why;      ///< it failed
    std::optional<Tick> first_failed;
  };
  struct FailedCollective {
    Failure failure;
    std::vector<Rank> suspects;
    std::string place;
    Tick at{0};
  };
  [[nodiscard]] std::optional<FailRun> judge(Tick now, const std::function<std::string()>& place) const;
  [[nodiscard]] bool is_store_silent(Tick now) const;
  /// Why a silent store ends the run; nothing: it does not yet.
  [[nodiscard]] std::optional<FailRun> miss_store(Tick now, const std::string& here) const;
  /// Of the collective that has failed, once nothing better has come in time.
  [[nodiscard]] FailRun blame_for_collective() const;
  [[nodiscard]] std::optional<FailRun> miss_connections(Tick now) const;
  [[nodiscard]] std::string name(Rank rank) const;
  void abort(const std::string& reason, std::vector<Effect>& out);

  Rank self_;
  JudgeOptions options_;
  FailureDetector detector_;
  Tick began_;
  Tick watched_;        ///< when watch() was last called
  Tick echoed_;         ///< when this rank last heard itself
  Tick waiting_since_;  ///< without work of its own, and without anything from the others
  bool is_hurried_ = false;
  std::optional<Tick> last_heartbeat_;
  std::optional<FailRun> verdict_;
  std::optional<std::string> lost_store_;
  std::optional<FailedCollective> collective_;
  bool has_aborted_ = false;
  std::vector<Link> links_;  ///< by rank
  Rank missing_ = 0;         ///< ranks that have not been connected yet
  std::string reached_at_;
};

}  // namespace concerto
