// A few real asynchronous nodes in virtual time, for the trial of a protocol that runs beside them. Links keep order,
// delay, break and heal; ranks are slow, freeze, are lost, join and leave; rosters form one chain, which each rank
// learns late. Of a block's contents it follows which deltas are in it: each once, and at the end all copies alike.
// A trial that needs more keeps it by performed().
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "cluster/async/protocol/asynchronous.hpp"
#include "cluster/async/protocol/block_owners.hpp"
#include "cluster/membership/roster.hpp"

namespace concerto::sim {

/// Times are in virtual milliseconds.
struct ClusterShape {
  Rank founders = 3;
  Rank capacity = 4;
  std::uint32_t items = 4;  ///< blocks, which come first; all of weight 1
  std::uint32_t users = 4;
  AsynchronousOptions node;  ///< but for `replicator` and `weights`
  std::function<void(std::vector<ReplicatedBlock>&)> adjust_blocks;
  std::uint64_t block_time = 10;  ///< of a step, for each block; up to a quarter more
  std::uint64_t delay = 3;        ///< of a message, at most
  std::uint64_t store_delay = 5;  ///< of a proposal, and of the news of a roster, at most
  std::uint64_t poll_every = 20;
  std::uint64_t time_limit = 60'000;
};

/// A trial derives from it and overrides the hooks, which are RunService's with the rank that they happen on.
class SmallCluster {
 public:
  using NodeEvent = std::function<void(AsynchronousNode&, AsynchronousEffects&)>;

  SmallCluster(ClusterShape shape, std::uint64_t seed);
  virtual ~SmallCluster();
  SmallCluster(const SmallCluster&) = delete;
  SmallCluster& operator=(const SmallCluster&) = delete;

  /// Until the coordinator has finished, or stop(). The first violation; the time limit is one.
  [[nodiscard]] std::optional<std::string> run();
  void violate(const std::string& what);
  void stop() { is_stopped_ = true; }
  /// Below `bound`.
  [[nodiscard]] std::uint64_t draw(std::uint64_t bound);
  void at(std::uint64_t time, std::function<void()> event);

  // -- faults, from now on: for at(). What cannot be, as the loss of the last rank with a copy, is left out. --
  void slow_down(Rank rank, double factor) { slowness_[rank] = factor; }
  void freeze(Rank rank, std::uint64_t duration);
  /// The connection breaks, with what is on its way; then there is a new one.
  void cut(Rank a, Rank b, std::uint64_t duration);
  /// Nothing arrives in that direction for so long, and nothing is lost.
  void stall(Rank from, Rank to, std::uint64_t duration);
  /// It dies; the roster says so later.
  void lose(Rank rank, std::uint64_t noticed_after);
  /// The roster says that it is lost, but it goes on until it learns that.
  void expel(Rank rank);
  /// A new life of a rank that is no member.
  void join(Rank rank);
  void leave(Rank rank);

  // -- as ServiceHost --
  void act(Rank rank, NodeEvent event);
  /// `arrive` happens on `to`, in order with the nodes' messages. False: there is no connection.
  bool send(Rank from, Rank to, std::function<void()> arrive);
  void propose(std::uint32_t after, RosterChange change, std::string evidence, std::string order);
  [[nodiscard]] const AsynchronousNode& node(Rank rank) const;
  [[nodiscard]] const Membership& record(Rank rank) const;
  [[nodiscard]] const AsynchronousOptions& options(Rank rank) const;

  // -- for oracles --
  [[nodiscard]] std::uint64_t now() const { return now_; }
  [[nodiscard]] double seconds() const { return static_cast<double>(now_) / 1000.0; }
  [[nodiscard]] bool is_alive(Rank rank) const;
  [[nodiscard]] bool is_frozen(Rank rank) const;
  /// It lives, and the newest roster has it.
  [[nodiscard]] bool is_member(Rank rank) const;
  [[nodiscard]] const std::vector<Roster>& rosters() const { return rosters_; }
  [[nodiscard]] const std::vector<ReplicatedBlock>& blocks() const { return blocks_; }
  [[nodiscard]] const ClusterShape& shape() const { return shape_; }

 protected:
  /// A life begins, before all its other hooks: make its state machines anew.
  virtual void born(Rank /*rank*/) {}
  virtual void reachable(Rank /*rank*/, Rank /*peer*/) {}
  virtual void follow(Rank /*rank*/, const Roster& /*roster*/) {}
  [[nodiscard]] virtual bool allows_steps(Rank /*rank*/) { return true; }
  /// Not of recoveries.
  virtual void step_begins(Rank /*rank*/, const BlockStep& /*step*/) {}
  virtual void step_done(Rank /*rank*/, const BlockStep& /*step*/, double /*seconds*/) {}
  /// All but sends.
  virtual void performed(Rank /*rank*/, const ReplicaEffect& /*effect*/) {}
  /// After every event of the rank, and every `poll_every`.
  virtual void poll(Rank /*rank*/) {}
  /// The store has taken it; no rank knows yet.
  virtual void recorded(const Roster& /*roster*/) {}

 private:
  struct Life;
  /// By the life of a writer, its last delta.
  using Merged = std::map<std::pair<Rank, Incarnation>, std::uint64_t>;
  struct Link {
    std::uint64_t connection = 0;  ///< 0: none
    std::uint64_t busy_until = 0;
    std::uint64_t cut_until = 0;
  };
  struct Event {
    Life* life = nullptr;  ///< on which it happens, if on any
    std::function<void()> happen;
  };

  void on(Rank rank, std::uint64_t time, std::function<void()> event);
  void happen_on(Life& life, const std::function<void()>& event);
  void start(Rank rank, Incarnation incarnation);
  void end(Rank rank);
  void keep_polling(Rank rank);
  void keep_ticking(Rank rank);
  void connect(Rank a, Rank b);
  void disconnect(Rank a, Rank b);
  void change_members(RosterChange change, Rank rank);
  void append(Roster roster);
  void read_rosters(Rank rank, std::size_t count);
  void update_permission(Rank rank);
  void perform(Rank rank, const AsynchronousEffects& effects);
  void follow_contents(Rank rank, const ReplicaEffect& effect);
  void judge_end(Rank coordinator);
  /// At that time, or as soon after it as the rank has its lease.
  void finish(Rank rank, std::uint64_t time, const std::function<void()>& publish);
  void begin(Rank rank, const BlockStep& step);
  [[nodiscard]] bool is_dispensable(Rank rank) const;
  [[nodiscard]] Link& link(Rank from, Rank to) { return links_[from * shape_.capacity + to]; }

  ClusterShape shape_;
  std::uint64_t random_;
  std::vector<ReplicatedBlock> blocks_;
  std::vector<PlacedBlock> placed_;
  std::vector<Roster> rosters_;
  std::optional<BlockOwners> owners_;
  std::vector<Membership> records_;  ///< by roster
  std::vector<std::unique_ptr<Life>> all_lives_;
  std::vector<Life*> lives_;  ///< by rank, the latest
  std::vector<double> slowness_;
  std::vector<Link> links_;
  std::map<std::pair<BlockId, Version>, Merged> contents_;
  bool has_lost_deltas_ = false;  ///< and has said so
  std::multimap<std::uint64_t, Event> events_;
  std::uint64_t now_ = 0;
  std::uint64_t connections_ = 0;
  std::optional<std::string> violation_;
  bool is_stopped_ = false;
};

}  // namespace concerto::sim
