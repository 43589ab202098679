// Time, links, rosters and steps of a small cluster (see small_cluster.hpp).
#include "sim/control/small_cluster.hpp"

#include <algorithm>
#include <cstddef>

#include <fmt/format.h>

#include "sim/replication/contents.hpp"

namespace concerto::sim {

struct SmallCluster::Life {
  Life(const AsynchronousOptions& given, const std::vector<ReplicatedBlock>& blocks)
      : options(given), node(given, blocks), contents(blocks.size()) {}

  AsynchronousOptions options;
  AsynchronousNode node;
  std::vector<Merged> contents;   ///< by block
  std::vector<NodeEvent> queued;  ///< while effects are performed
  std::size_t rosters = 0;        ///< that it has read
  std::uint64_t frozen_until = 0;
  bool is_alive = true;
  bool is_between_steps = false;  ///< hooks are yet to be told what the next step depends on
  bool allows_steps = true;
};

SmallCluster::SmallCluster(ClusterShape shape, std::uint64_t seed)
    : shape_(std::move(shape)),
      random_(mix(seed, 0)),
      lives_(shape_.capacity),
      slowness_(shape_.capacity, 1.0),
      links_(std::size_t{shape_.capacity} * shape_.capacity) {
  const bool is_adding = shape_.node.is_adding;
  for (BlockId b = 0; b < shape_.items + shape_.users; ++b) {
    const bool is_item = b < shape_.items;
    blocks_.push_back({is_item ? Side::kItems : Side::kUsers, 100, is_adding && is_item, is_item || !is_adding});
    placed_.push_back({b, 1.0});
  }
  if (shape_.adjust_blocks) shape_.adjust_blocks(blocks_);
  Roster& first = rosters_.emplace_back();
  first.stage = RunStage::kTraining;
  for (Rank r = 0; r < shape_.founders; ++r) first.members.push_back({r, 1, false});
  const BlockOwners& owners = owners_.emplace(placed_tables(placed_, blocks_, 2), shape_.capacity, first);
  records_.push_back(owners.record());
  shape_.node.replicator.ranks = shape_.capacity;
  shape_.node.replicator.founders = owners.founders();
  shape_.node.weights.assign(blocks_.size(), 1);
  shape_.node.replicator.has_ordered_links = true;
  shape_.node.replicator.has_turns = true;
}

SmallCluster::~SmallCluster() = default;

// ---- time ----

std::optional<std::string> SmallCluster::run() {
  for (Rank r = 0; r < shape_.founders; ++r) start(r, 1);
  while (!violation_ && !is_stopped_) {
    if (events_.empty() || now_ > shape_.time_limit) {
      std::string places;
      for (Rank r = 0; r < shape_.capacity; ++r) places += is_alive(r) ? "; " + node(r).describe() : "";
      violate("the run does not end" + places);
      break;
    }
    auto next = events_.extract(events_.begin());
    now_ = next.key();
    const Event& event = next.mapped();
    if (event.life == nullptr) {
      event.happen();
    } else if (event.life->is_alive) {
      happen_on(*event.life, event.happen);
    }
  }
  return violation_;
}

void SmallCluster::violate(const std::string& what) {
  if (!violation_) violation_ = fmt::format("at {} ms: {}", now_, what);
}

std::uint64_t SmallCluster::draw(std::uint64_t bound) {
  return mix(++random_, 1) % std::max<std::uint64_t>(bound, 1);
}

void SmallCluster::at(std::uint64_t time, std::function<void()> event) {
  events_.emplace(std::max(time, now_), Event{nullptr, std::move(event)});
}

void SmallCluster::on(Rank rank, std::uint64_t time, std::function<void()> event) {
  if (is_alive(rank))
    events_.emplace(std::max(time, lives_[rank]->frozen_until), Event{lives_[rank], std::move(event)});
}

void SmallCluster::happen_on(Life& life, const std::function<void()>& event) {
  const Rank rank = life.options.replicator.self;
  if (shape_.node.has_deadlines)
    act(rank, [this](AsynchronousNode& node, AsynchronousEffects& out) { node.time_passed(seconds(), out); });
  event();
  if (!life.is_alive) return;
  poll(rank);
  act(rank, nullptr);
  if (life.rosters < rosters_.size()) return;
  if (life.node.is_coordinator() && life.node.phase() == RunPhase::kFinished) {
    judge_end(rank);
    stop();
  } else if (life.node.may_leave()) {
    change_members(RosterChange::kLeft, rank);
  }
}

void SmallCluster::keep_polling(Rank rank) {
  on(rank, now_ + shape_.poll_every, [this, rank] { keep_polling(rank); });
}

/// As often as the program does, unless messages take so long that hardly anything else would be simulated.
void SmallCluster::keep_ticking(Rank rank) {
  on(rank, now_ + std::max<std::uint64_t>(100, 4 * shape_.delay), [this, rank] {
    act(rank, [](AsynchronousNode& node, AsynchronousEffects& out) { node.tick(out); });
    keep_ticking(rank);
  });
}

void SmallCluster::freeze(Rank rank, std::uint64_t duration) {
  if (!is_alive(rank)) return;
  Life& life = *lives_[rank];
  life.frozen_until = std::max(life.frozen_until, now_ + duration);
  std::vector<Event> postponed;
  for (auto it = events_.begin(); it != events_.end() && it->first <= life.frozen_until;) {
    const auto event = it++;
    if (event->second.life == &life) postponed.push_back(std::move(events_.extract(event).mapped()));
  }
  for (Event& event : postponed) events_.emplace(life.frozen_until, std::move(event));
}

// ---- links ----

void SmallCluster::connect(Rank a, Rank b) {
  if (a == b || !is_member(a) || !is_member(b) || link(a, b).connection != 0 || now_ < link(a, b).cut_until) return;
  if (is_frozen(a) || is_frozen(b)) {
    return at(std::max(lives_[a]->frozen_until, lives_[b]->frozen_until), [this, a, b] { connect(a, b); });
  }
  link(a, b).connection = link(b, a).connection = ++connections_;
  for (const Rank rank : {a, b}) {
    const Rank peer = a + b - rank;
    on(rank, now_, [this, rank, peer, life = options(peer).replicator.incarnation] {
      act(rank, [=](AsynchronousNode& node, AsynchronousEffects& out) { node.connected(peer, life, out); });
      reachable(rank, peer);
    });
  }
}

void SmallCluster::disconnect(Rank a, Rank b) {
  if (link(a, b).connection == 0) return;
  link(a, b).connection = link(b, a).connection = 0;
  for (const Rank rank : {a, b})
    on(rank, now_, [this, rank, peer = a + b - rank] { lives_[rank]->node.disconnected(peer); });
}

void SmallCluster::cut(Rank a, Rank b, std::uint64_t duration) {
  disconnect(a, b);
  link(a, b).cut_until = link(b, a).cut_until = std::max(link(a, b).cut_until, now_ + duration);
  at(now_ + duration, [this, a, b] { connect(a, b); });
}

void SmallCluster::stall(Rank from, Rank to, std::uint64_t duration) {
  if (from != to) link(from, to).busy_until = std::max(link(from, to).busy_until, now_ + duration);
}

bool SmallCluster::send(Rank from, Rank to, std::function<void()> arrive) {
  Link& way = link(from, to);
  if (from != to && way.connection == 0) return false;
  way.busy_until = from == to ? now_ : std::max(way.busy_until, now_ + 1 + draw(shape_.delay));
  on(to, way.busy_until, [&way, connection = way.connection, arrive = std::move(arrive)] {
    if (way.connection == connection) arrive();
  });
  return true;
}

// ---- members ----

void SmallCluster::start(Rank rank, Incarnation incarnation) {
  AsynchronousOptions own = shape_.node;
  own.replicator.self = rank;
  own.replicator.incarnation = incarnation;
  lives_[rank] = all_lives_.emplace_back(std::make_unique<Life>(own, blocks_)).get();
  born(rank);
  read_rosters(rank, rosters_.size());
  for (Rank peer = 0; peer < shape_.capacity; ++peer) connect(rank, peer);
  keep_polling(rank);
  keep_ticking(rank);
}

void SmallCluster::end(Rank rank) {
  lives_[rank]->is_alive = false;
  for (Rank peer = 0; peer < shape_.capacity; ++peer) disconnect(rank, peer);
}

bool SmallCluster::is_dispensable(Rank rank) const {
  return is_member(rank) && std::ranges::any_of(rosters_.back().members, [&](const RosterMember& other) {
           if (other.rank == rank || other.is_leaving || !is_member(other.rank)) return false;
           for (BlockId b = 0; b < blocks_.size(); ++b) {
             if (blocks_[b].is_read_by_all && !node(other.rank).replicator().holds(b)) return false;
           }
           return true;
         });
}

void SmallCluster::lose(Rank rank, std::uint64_t noticed_after) {
  if (!is_dispensable(rank)) return;
  end(rank);
  at(now_ + noticed_after, [this, rank] { change_members(RosterChange::kLost, rank); });
}

void SmallCluster::expel(Rank rank) {
  if (is_dispensable(rank)) change_members(RosterChange::kLost, rank);
}

void SmallCluster::leave(Rank rank) {
  if (is_dispensable(rank) && !records_.back().is_leaving(rank)) change_members(RosterChange::kLeaving, rank);
}

void SmallCluster::join(Rank rank) {
  if (rosters_.back().index_of(rank)) return;
  if (is_alive(rank)) end(rank);
  change_members(RosterChange::kJoined, rank);
  start(rank, rosters_.back().subject.incarnation);
}

void SmallCluster::change_members(RosterChange change, Rank rank) {
  Roster roster = rosters_.back();
  roster.change = change;
  roster.formed = roster.epoch + 1;
  roster.evidence = roster.order = "";
  const Incarnation life = lives_[rank] == nullptr ? 0 : options(rank).replicator.incarnation;
  roster.subject = {rank, change == RosterChange::kJoined ? life + 1 : life, change == RosterChange::kLeaving};
  std::erase_if(roster.members, [rank](const RosterMember& member) { return member.rank == rank; });
  if (change == RosterChange::kJoined || change == RosterChange::kLeaving) roster.members.push_back(roster.subject);
  std::ranges::sort(roster.members, {}, &RosterMember::rank);
  append(std::move(roster));
}

void SmallCluster::propose(std::uint32_t after, RosterChange change, std::string evidence, std::string order) {
  Roster roster = rosters_.at(after - 1);
  roster.change = change;
  roster.subject = {};
  roster.evidence = std::move(evidence);
  roster.order = std::move(order);
  at(now_ + 1 + draw(shape_.store_delay), [this, roster] {
    if (rosters_.back().epoch == roster.epoch) append(roster);
  });
}

void SmallCluster::append(Roster roster) {
  if (!owners_) return;
  ++roster.epoch;
  owners_->follow(roster);
  records_.push_back(owners_->record());
  rosters_.push_back(roster);
  recorded(roster);
  for (Rank r = 0; r < shape_.capacity; ++r) {
    on(r, now_ + 1 + draw(shape_.store_delay), [this, r, count = rosters_.size()] { read_rosters(r, count); });
  }
}

void SmallCluster::read_rosters(Rank rank, std::size_t count) {
  Life& life = *lives_[rank];
  if (count <= life.rosters) return;
  if (!rosters_[count - 1].has(rank, life.options.replicator.incarnation)) return end(rank);
  const std::size_t known = std::exchange(life.rosters, count);
  life.is_between_steps = true;
  act(rank, [this, rank](AsynchronousNode& node, AsynchronousEffects& out) { node.membership(record(rank), out); });
  for (std::size_t i = known; i < count; ++i) follow(rank, Roster(rosters_[i]));
  life.is_between_steps = false;
}

// ---- nodes ----

void SmallCluster::act(Rank rank, NodeEvent event) {
  Life& life = *lives_[rank];
  life.queued.push_back(std::move(event));
  if (life.queued.size() > 1) return;
  for (std::size_t done = 0; done < life.queued.size();) {
    const NodeEvent next = std::move(life.queued[done++]);
    update_permission(rank);
    AsynchronousEffects effects;
    if (next) next(life.node, effects);
    perform(rank, effects);
  }
  life.queued.clear();
}

void SmallCluster::update_permission(Rank rank) {
  Life& life = *lives_[rank];
  const bool allows = life.rosters > 0 && !life.is_between_steps && allows_steps(rank);
  if (std::exchange(life.allows_steps, allows) == allows) return;
  AsynchronousEffects effects;
  life.node.allow_steps(allows, effects);
  perform(rank, effects);
}

void SmallCluster::perform(Rank rank, const AsynchronousEffects& effects) {
  const auto deliver = [&](Rank peer, NodeEvent event) {
    send(rank, peer, [this, peer, event = std::move(event)]() mutable { act(peer, std::move(event)); });
  };
  for (const ReplicaEffect& effect : effects.replica.list) {
    if (effect.kind != ReplicaEffectKind::kSend) {
      follow_contents(rank, effect);
      performed(rank, effect);
      continue;
    }
    std::vector<FrontierEntry> frontier;
    if (effect.message.kind == ReplicaMessageKind::kPut || effect.message.kind == ReplicaMessageKind::kState) {
      const auto first = effects.replica.frontiers.begin() + effect.frontier;
      frontier.assign(first, first + shape_.capacity);
    }
    deliver(effect.peer, [this, rank, message = effect.message, frontier = std::move(frontier)](
                             AsynchronousNode& node, AsynchronousEffects& out) {
      if (!node.received(rank, message, frontier, out)) violate("a message makes no sense");
    });
  }
  for (const auto& sent : effects.sends) {
    deliver(sent.peer,
            [rank, sent](AsynchronousNode& node, AsynchronousEffects& out) { node.received(rank, sent.message, out); });
  }
  if (effects.step) begin(rank, *effects.step);
}

void SmallCluster::follow_contents(Rank rank, const ReplicaEffect& effect) {
  using Kind = ReplicaEffectKind;
  if (effect.kind == Kind::kExpelled || !blocks_[effect.block].has_many_writers) return;
  Merged& held = lives_[rank]->contents[effect.block];
  const std::pair version(effect.block, effect.message.version);
  const bool merges = effect.kind >= Kind::kMergeReceived && effect.kind <= Kind::kMergeOpen;
  if (effect.kind == Kind::kLostDeltas || effect.kind == Kind::kRecover) has_lost_deltas_ = true;
  if (effect.kind == Kind::kInstall) held = contents_[version];
  if (merges) {
    const FrontierEntry& delta = effect.message.writer;
    const std::uint64_t last = std::exchange(held[{effect.peer, delta.incarnation}], delta.sequence);
    if (delta.sequence <= last || (delta.sequence > last + 1 && !has_lost_deltas_)) {
      violate(
          fmt::format("block {} gets delta {} of rank {} after {}", effect.block, delta.sequence, effect.peer, last));
    }
  }
  if (merges || effect.kind == Kind::kTookOver || effect.kind == Kind::kEnrolled) contents_[version] = held;
}

void SmallCluster::judge_end(Rank coordinator) {
  for (Rank r = 0; r < shape_.capacity; ++r) {
    if (!is_member(r)) continue;
    if (!node(r).replicator().is_drained()) violate(fmt::format("the run ends without deltas of rank {}", r));
    for (BlockId b = 0; b < blocks_.size(); ++b) {
      const bool is_alike = node(r).replicator().version(b) == node(coordinator).replicator().version(b) &&
                            lives_[r]->contents[b] == lives_[coordinator]->contents[b];
      if (blocks_[b].is_read_by_all && !is_alike) violate(fmt::format("rank {} ends with another block {}", r, b));
    }
  }
}

void SmallCluster::finish(Rank rank, std::uint64_t time, const std::function<void()>& publish) {
  on(rank, time, [this, rank, publish] {
    if (!node(rank).replicator().has_lease()) return finish(rank, now_ + shape_.poll_every, publish);
    publish();
  });
}

void SmallCluster::begin(Rank rank, const BlockStep& step) {
  if (step.is_recovery) {
    return finish(rank, now_ + shape_.block_time, [this, rank, clocks = std::vector(step.blocks.size(), step.clock)] {
      act(rank, [&](AsynchronousNode& node, AsynchronousEffects& out) { node.recovery_finished(clocks, out); });
    });
  }
  step_begins(rank, step);
  double work = static_cast<double>(shape_.block_time * step.blocks.size()) * slowness_[rank];
  if (shape_.node.is_adding) {  // it goes over own users, of which a founder's even share counts as one
    double users = 0;
    for (BlockId b = shape_.items; b < blocks_.size(); ++b) users += node(rank).replicator().owns(b) ? 1 : 0;
    work *= users * shape_.founders / shape_.users;
  }
  const auto least = std::max<std::uint64_t>(1, static_cast<std::uint64_t>(work));
  finish(rank, now_ + least + draw(least / 4 + 1), [this, rank, step, began = seconds()] {
    lives_[rank]->is_between_steps = true;
    act(rank, [](AsynchronousNode& node, AsynchronousEffects& out) { node.step_finished(out); });
    step_done(rank, step, seconds() - began);
    lives_[rank]->is_between_steps = false;
  });
}

const AsynchronousNode& SmallCluster::node(Rank rank) const {
  return lives_[rank]->node;
}

const Membership& SmallCluster::record(Rank rank) const {
  return lives_[rank]->rosters == 0 ? records_.back() : records_[lives_[rank]->rosters - 1];
}

const AsynchronousOptions& SmallCluster::options(Rank rank) const {
  return lives_[rank]->options;
}

bool SmallCluster::is_alive(Rank rank) const {
  return lives_[rank] != nullptr && lives_[rank]->is_alive;
}

bool SmallCluster::is_frozen(Rank rank) const {
  return is_alive(rank) && now_ < lives_[rank]->frozen_until;
}

bool SmallCluster::is_member(Rank rank) const {
  return is_alive(rank) && rosters_.back().has(rank, options(rank).replicator.incarnation);
}

}  // namespace concerto::sim
