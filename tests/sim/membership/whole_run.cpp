// What drivers, a mesh, a communicator and a store do for the nodes of a run, and what is demanded of its end.
#include "sim/membership/whole_run.hpp"

#include <algorithm>
#include <array>
#include <cstdio>
#include <deque>
#include <functional>
#include <map>
#include <queue>
#include <set>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/rng.hpp"
#include "concerto/node/asynchronous.hpp"
#include "concerto/node/node.hpp"

namespace concerto::sim {
namespace {

enum class Mishap : std::uint8_t {
  kNone,
  kKilled,     ///< its connections end at once, its lease later
  kFrozen,     ///< it says nothing any more, but its connections stay
  kUnreached,  ///< it and another rank are never connected
  kStepFails,
  kStoreLost,
  kCut,               ///< a connection ends, and another is made
  kStoreRestarts,     ///< it is silent for a while, and answers some ranks sooner than others
  kStoreFallsSilent,  ///< for good, and a rank freezes with it
  kLeaseEnds,         ///< of a rank that goes on sending
  kCount
};
constexpr std::array<const char*, static_cast<std::size_t>(Mishap::kCount)> kMishaps{
    "nothing",           "a rank is killed",    "a rank freezes",     "two ranks are not connected", "a step fails",
    "the store is lost", "a connection is cut", "the store restarts", "the store falls silent",      "a lease ends"};

constexpr Tick kWatchEvery{200};
/// From the last thing that happened to the end of all, besides the limits of the judge.
constexpr Tick kSlack{2'500};
constexpr Tick kConnectWithin{9'000};
constexpr Tick kStoreSilence{16'000};

class WholeRun {
 public:
  WholeRun(std::uint64_t seed, bool trace);
  std::optional<std::string> run();

 private:
  struct Member {
    explicit Member(AsynchronousOptions options, std::span<const ReplicatedBlock> blocks)
        : training(std::move(options), blocks) {}
    AsynchronousNode training;
    std::optional<Node> ending;
    bool is_alive = true;
    std::set<Rank> connected;
    std::vector<std::function<void(FailureJudge&)>> lasting;  ///< what the store says for good
    std::optional<std::pair<Rank, Tick>> cut_off;             ///< its collectives fail, because of that rank
    std::vector<std::pair<int, std::uint64_t>> joined;        ///< collectives that are not done
    std::optional<FailRun> failure;
    bool has_finished = false;
    Tick ended{0};
    Tick store_back{0};  ///< until then it neither tells nor hears through the store

    [[nodiscard]] bool is_over() const { return failure || has_finished || !is_alive; }
    [[nodiscard]] FailureJudge& judge() { return ending ? ending->judge() : training.judge(); }
  };
  struct Direction {
    std::uint32_t queued = 0;
    bool is_room_wanted = false;
    Tick last{0};
    std::uint64_t connection = 0;
  };
  struct Event {
    Tick at;
    std::uint64_t order;
    std::function<void()> what;
    bool operator<(const Event& other) const { return std::pair(at, order) > std::pair(other.at, other.order); }
  };

  void after(Tick delay, std::function<void()> what) { queue_.push({now_ + delay, order_++, std::move(what)}); }
  Tick draw(int least, int most) { return Tick{least + static_cast<int>(random_.below(most - least + 1))}; }
  void log(const std::string& text) const {
    if (trace_) fmt::print(stderr, "{:>7}  {}\n", now_.count(), text);
  }
  void violate(const std::string& text) {
    if (!violation_)
      violation_ = fmt::format("a whole run ({} at {} ms): {}", kMishaps[int(mishap_)], at_.count(), text);
  }
  bool are_unreached(Rank a, Rank b) const {
    return mishap_ == Mishap::kUnreached && std::minmax(a, b) == std::minmax(victim_, other_);
  }

  void begin_mishap();
  void watch(Rank r);
  void connect(Rank a, Rank b);
  void disconnect(Rank a, Rank b);
  void act(Rank r, const std::function<void(AsynchronousEffects&)>& event);
  template <class Deliver>
  bool send(Rank from, Rank to, Deliver deliver);
  void send(Rank from, const ReplicaEffect& effect, const ReplicaEffects& all);
  void drain(Rank r);
  void tell_all(Rank from, const std::function<void(FailureJudge&)>& what);

  void perform(Rank r, const PublishHeartbeat& effect);
  void perform(Rank r, const AbortCollectives&) { cut_collectives(r); }
  void perform(Rank r, const FailRun& effect);
  void perform(Rank r, const FinishRun& effect);
  void perform(Rank r, const ExchangeSums& e) {
    join(r, e.operation, [](Node& n) { n.sums_exchanged(); });
  }
  void perform(Rank r, const ExchangeResult& e) {
    join(r, e.operation, [](Node& n) { n.result_exchanged(); });
  }
  void perform(Rank r, const MeetAtEnd& e) {
    join(r, e.operation, [](Node& n) { n.met_at_end(); });
  }
  void perform(Rank r, const MeasureEpoch&) {
    compute(r, [](Node& n) { n.epoch_measured(); });
  }
  void perform(Rank r, const DecideEpoch&) {
    compute(r, [](Node& n) { n.epoch_decided(true); });
  }
  void perform(Rank r, const PrepareResult&) {
    compute(r, [](Node& n) { n.result_prepared(); });
  }
  void perform(Rank r, const MeasureResult&) {
    compute(r, [](Node& n) { n.result_measured(); });
  }
  void perform(Rank r, const TakeResult&) {
    compute(r, [](Node& n) { n.result_taken(); });
  }
  template <class Other>
  void perform(Rank, const Other&) {
    violate("the end of a run asks for a step of training");
  }
  void compute(Rank r, void (*done)(Node&));
  void join(Rank r, std::uint64_t operation, void (*done)(Node&));
  void join(Rank r, int stage, std::uint64_t operation, std::function<void()> done);
  void cut_collectives(Rank from);
  void fail_collectives(Rank r);
  void check_end();

  bool trace_;
  Random random_;
  Rank ranks_;
  Mishap mishap_ = Mishap::kNone;
  Rank victim_ = 0;
  Rank other_ = 1;
  Tick at_;
  std::optional<Tick> stop_at_;
  std::uint32_t queue_length_;
  Tick step_;
  bool is_slow_end_;
  bool has_begun_ = false;  ///< the mishap, while some rank was still to meet the others for the last time
  Tick now_{0};
  std::uint64_t order_ = 0;
  std::priority_queue<Event> queue_;
  std::vector<ReplicatedBlock> blocks_;
  Membership record_;
  std::vector<Member> members_;
  std::map<std::pair<Rank, Rank>, Direction> directions_;
  std::map<std::pair<int, std::uint64_t>, std::map<Rank, std::function<void()>>> collectives_;
  std::optional<std::string> violation_;
};

WholeRun::WholeRun(std::uint64_t seed, bool trace) : trace_(trace), random_(seed, 5) {
  ranks_ = static_cast<Rank>(2 + random_.below(4));
  // What happens most is that nothing does.
  if (random_.below(4) > 0) mishap_ = static_cast<Mishap>(random_.below(static_cast<std::uint64_t>(Mishap::kCount)));
  victim_ = static_cast<Rank>(random_.below(ranks_));
  other_ = static_cast<Rank>((victim_ + 1 + random_.below(ranks_ - 1)) % ranks_);
  at_ = mishap_ == Mishap::kUnreached ? Tick{0} : draw(0, 500 << random_.below(5));
  const bool may_stop = mishap_ == Mishap::kNone || mishap_ == Mishap::kUnreached || mishap_ == Mishap::kCut;
  if (may_stop && random_.below(3) == 0) stop_at_ = draw(0, 5'000);
  queue_length_ = random_.below(2) == 0 ? 1'000'000 : static_cast<std::uint32_t>(1 + random_.below(4));
  step_ = draw(20, 400);
  is_slow_end_ = random_.below(4) == 0;

  AsynchronousOptions options;
  options.is_adding = random_.below(2) == 0;
  options.epochs = static_cast<SweepClock>(1 + random_.below(4));
  options.levels = {TableLevel{Level::kBounded, 1}, TableLevel{Level::kBounded, 1}};
  if (random_.below(2) == 0) options.levels = {TableLevel{Level::kEventual, 0}, TableLevel{Level::kEventual, 0}};
  options.judge.connect_within = kConnectWithin;
  options.judge.store_silence = kStoreSilence;
  options.replicator.ranks = ranks_;
  options.replicator.window_bytes = 100 * (1 + random_.below(4));
  const std::uint64_t items = 1 + random_.below(4);
  const std::uint64_t users = 1 + random_.below(4);
  std::vector<PlacedBlock> placed;
  for (std::uint64_t b = 0; b < items + users; ++b) {
    const bool is_item = b < items;
    blocks_.push_back(
        {is_item ? Side::kItems : Side::kUsers, 100, options.is_adding && is_item, is_item || !options.is_adding});
    placed.push_back({b + 1, 1.0});
    options.weights.push_back(1);
  }
  record_ = first_membership(placed, std::vector<Incarnation>(ranks_, 1));
  for (Rank r = 0; r < ranks_; ++r) {
    options.replicator.self = r;
    members_.emplace_back(options, blocks_);
  }
}

// ---- what happens ----

void WholeRun::begin_mishap() {
  Member& victim = members_[victim_];
  // Whoever has begun the final meeting has done its part: what befalls it then may come too late for some, or all.
  const auto is_meeting = [](const Member& m) {
    return m.is_over() || (m.ending && m.ending->place() == "the final meeting");
  };
  if (std::ranges::any_of(members_, is_meeting)) return;
  has_begun_ = true;
  log(fmt::format("{}: rank {}", kMishaps[int(mishap_)], victim_));
  switch (mishap_) {
    case Mishap::kKilled:
    case Mishap::kFrozen:
      victim.is_alive = false;
      if (mishap_ == Mishap::kKilled) {
        cut_collectives(victim_);
        for (Rank r = 0; r < ranks_; ++r) {
          if (r != victim_) disconnect(victim_, r);
        }
      }
      after(Tick{5'000} - draw(0, 1'500), [this] {
        tell_all(victim_, [v = victim_](FailureJudge& judge) { judge.lost(v, "its lease in the store has ended"); });
      });
      break;
    case Mishap::kStepFails:
      victim.judge().failed("training diverged", victim_);
      break;
    case Mishap::kStoreLost:
      for (Member& m : members_) m.judge().store_lost("connection refused");
      break;
    case Mishap::kStoreRestarts: {
      const Tick back = now_ + draw(500, 11'000);
      for (Member& m : members_) m.store_back = back + draw(0, 1'500);
      break;
    }
    case Mishap::kStoreFallsSilent:
      victim.is_alive = false;
      for (Member& m : members_) m.store_back = std::chrono::hours(1);
      break;
    case Mishap::kCut:
      if (members_[victim_].connected.contains(other_)) {
        disconnect(victim_, other_);
        after(draw(50, 900), [this] { connect(victim_, other_); });
      }
      break;
    default:
      break;
  }
  for (Rank r = 0; r < ranks_; ++r) {  // as drivers do after every event, before the last exchanges can pass
    if (!members_[r].ending || members_[r].is_over()) continue;
    members_[r].ending->tick(now_);
    drain(r);
  }
}

void WholeRun::watch(Rank r) {
  Member& m = members_[r];
  if (m.is_over()) return;
  if (m.ending) {
    m.ending->tick(now_);
    drain(r);
  } else {
    act(r, [&](AsynchronousEffects& out) { m.training.tick(out); });
    if (!m.ending) act(r, [&](AsynchronousEffects& out) { m.training.watch(now_, out); });
  }
  after(kWatchEvery, [this, r] { watch(r); });
}

// ---- messages ----

void WholeRun::connect(Rank a, Rank b) {
  if (are_unreached(a, b)) {
    const Rank higher = std::max(a, b);
    members_[higher].judge().not_reached(std::min(a, b), "10.0.0.1:4711", "10.0.0.1:4711: Connection refused");
    after(Tick{1'000}, [this, a, b] { connect(a, b); });
    return;
  }
  for (const auto& [mine, other] : {std::pair(a, b), std::pair(b, a)}) {
    Member& m = members_[mine];
    if (m.is_over() || m.ending || members_[other].is_over() || members_[other].ending) return;
  }
  for (const auto& [mine, other] : {std::pair(a, b), std::pair(b, a)}) {
    Direction& d = directions_[{mine, other}];
    d = {0, false, now_, d.connection + 1};
    members_[mine].connected.insert(other);
  }
  for (const auto& [mine, other] : {std::pair(a, b), std::pair(b, a)}) {
    act(mine, [&](AsynchronousEffects& out) { members_[mine].training.connected(other, 1, out); });
  }
}

void WholeRun::disconnect(Rank a, Rank b) {
  for (const auto& [mine, other] : {std::pair(a, b), std::pair(b, a)}) {
    ++directions_[{mine, other}].connection;
    if (members_[mine].connected.erase(other) > 0) members_[mine].training.disconnected(other);
  }
}

/// False: the queue is full.
template <class Deliver>
bool WholeRun::send(Rank from, Rank to, Deliver deliver) {
  Direction& d = directions_[{from, to}];
  if (d.queued >= queue_length_) {
    d.is_room_wanted = true;
    return false;
  }
  ++d.queued;
  d.last = std::max(d.last, now_ + draw(1, 20));
  after(d.last - now_, [this, from, to, number = d.connection, deliver] {
    Direction& still = directions_[{from, to}];
    if (still.connection != number) return;
    --still.queued;
    if (still.is_room_wanted && still.queued <= queue_length_ / 2) {
      still.is_room_wanted = false;
      if (!members_[from].is_over()) {
        act(from, [&](AsynchronousEffects& out) { members_[from].training.room(to, out); });
      }
    }
    if (!members_[to].is_over() && !members_[to].ending) act(to, deliver);
  });
  return true;
}

void WholeRun::send(Rank from, const ReplicaEffect& effect, const ReplicaEffects& all) {
  Member& m = members_[from];
  const ReplicaMessage& message = effect.message;
  if (!m.connected.contains(effect.peer)) return;
  if (m.training.is_full(effect.peer)) return m.training.refused(effect.peer, message);
  std::vector<FrontierEntry> frontier;
  if (message.kind == ReplicaMessageKind::kPut) {
    frontier.assign(all.frontiers.begin() + effect.frontier, all.frontiers.begin() + effect.frontier + ranks_);
  }
  // The bytes that go along are those of now.
  if (message.kind == ReplicaMessageKind::kPut && message.version != m.training.replicator().version(effect.block)) {
    violate(fmt::format("rank {} sends block {} as another version than it is", from, effect.block));
  }
  const bool is_sent =
      send(from, effect.peer, [this, from, to = effect.peer, message, frontier](AsynchronousEffects& out) {
        if (!members_[to].training.received(from, message, frontier, out)) violate("a message makes no sense");
        if (mishap_ == Mishap::kLeaseEnds && from == victim_) members_[to].judge().lost(from, "its lease has ended");
      });
  if (!is_sent) m.training.refused(effect.peer, message);
}

void WholeRun::act(Rank r, const std::function<void(AsynchronousEffects&)>& event) {
  Member& m = members_[r];
  AsynchronousEffects out;
  event(out);
  for (const ReplicaEffect& effect : out.replica.list) {
    if (effect.kind == ReplicaEffectKind::kSend) send(r, effect, out.replica);
    if (effect.kind != ReplicaEffectKind::kCompareDigest) continue;
    after(Tick{0}, [this, r, effect] {
      if (members_[r].is_over()) return;
      act(r, [&](AsynchronousEffects& next) {
        members_[r].training.digest_compared(effect.peer, effect.block, effect.message.version, true, next);
      });
    });
  }
  for (const auto& [peer, message] : out.sends) {
    if (!m.connected.contains(peer)) continue;
    const bool is_sent = send(r, peer, [this, r, to = peer, message](AsynchronousEffects& next) {
      members_[to].training.received(r, message, next);
    });
    if (!is_sent) m.training.refused(peer);
  }
  if (out.step) {
    log(m.training.describe());
    after(step_ / 2 + draw(0, static_cast<int>(step_.count())), [this, r] {
      if (members_[r].is_over()) return;
      act(r, [&](AsynchronousEffects& next) { members_[r].training.step_finished(next); });
    });
  }
  if (out.is_finished) {
    join(r, 0, 0, [this, r] { act(r, [&](AsynchronousEffects& next) { members_[r].training.met_at_end(next); }); });
  }
  for (const Effect& effect : out.run) std::visit([&](const auto& e) { perform(r, e); }, effect);
}

// ---- the store ----

/// All others that live, in their time.
void WholeRun::tell_all(Rank from, const std::function<void(FailureJudge&)>& what) {
  for (Rank r = 0; r < ranks_; ++r) {
    if (r == from) continue;
    after(std::max(members_[r].store_back - now_, Tick{0}) + draw(1, 200), [this, r, what] {
      members_[r].lasting.push_back(what);
      what(members_[r].judge());
    });
  }
}

void WholeRun::perform(Rank r, const PublishHeartbeat& effect) {
  for (Rank other = 0; other < ranks_; ++other) {
    if (now_ < std::max(members_[r].store_back, members_[other].store_back)) continue;
    after(draw(1, 200), [this, r, other, effect] { members_[other].judge().heard(r, effect.heartbeat, now_); });
  }
}

void WholeRun::perform(Rank r, const FailRun& effect) {
  Member& m = members_[r];
  log(fmt::format("rank {} gives up, blames {}: {}", r, static_cast<int>(effect.blamed), effect.failure.message));
  m.failure = effect;
  m.ended = now_;
  tell_all(r, [r, effect](FailureJudge& judge) { judge.gave_up(r, effect); });
  for (Rank other = 0; other < ranks_; ++other) {
    if (other != r) disconnect(r, other);
  }
}

void WholeRun::perform(Rank r, const FinishRun& effect) {
  Member& m = members_[r];
  if (m.ending) {
    log(fmt::format("rank {} has finished", r));
    m.has_finished = true;
    m.ended = now_;
    tell_all(r, [r](FailureJudge& judge) { judge.finished(r); });
    return;
  }
  log(fmt::format("rank {} has trained", r));
  NodeOptions options;
  options.rank = r;
  options.ranks = ranks_;
  options.judge.store_silence = kStoreSilence;
  m.ending.emplace(options, 1, now_);
  for (const auto& what : m.lasting) what(m.ending->judge());
  m.ending->start_at_end(std::max(effect.epochs, 1U), now_);
  drain(r);
}

// ---- the end ----

void WholeRun::drain(Rank r) {
  for (const Effect& effect : members_[r].ending->take_effects()) {
    std::visit([&](const auto& e) { perform(r, e); }, effect);
  }
}

void WholeRun::compute(Rank r, void (*done)(Node&)) {
  // Work that takes longer than a silence may last.
  const Tick takes = is_slow_end_ && r == other_ ? draw(6'000, 9'000) : draw(1, 60);
  after(takes, [this, r, done] {
    if (members_[r].is_over()) return;
    done(*members_[r].ending);
    drain(r);
  });
}

void WholeRun::join(Rank r, std::uint64_t operation, void (*done)(Node&)) {
  join(r, 1, operation, [this, r, done] {
    done(*members_[r].ending);
    drain(r);
  });
}

void WholeRun::join(Rank r, int stage, std::uint64_t operation, std::function<void()> done) {
  const std::pair key(stage, operation);
  members_[r].joined.push_back(key);
  if (members_[r].cut_off) return fail_collectives(r);
  auto& joined = collectives_[key];
  joined[r] = std::move(done);
  if (joined.size() < ranks_) return;
  for (auto& [rank, what] : joined) {
    std::erase(members_[rank].joined, key);
    after(draw(1, 30), [this, rank = rank, what = what] {
      if (!members_[rank].is_over()) what();
    });
  }
}

/// The connections of a communicator end: whoever waits in it learns that, and whoever uses it later.
void WholeRun::cut_collectives(Rank from) {
  for (Rank r = 0; r < ranks_; ++r) {
    if (members_[r].cut_off || r == from) continue;
    members_[r].cut_off = {from, now_};
    if (!members_[r].joined.empty()) fail_collectives(r);
  }
}

void WholeRun::fail_collectives(Rank r) {
  after(Tick{5}, [this, r] {
    Member& m = members_[r];
    if (m.is_over()) return;
    const Failure failure{FailureKind::kLost, "the connection has ended"};
    const std::vector<Rank> suspects{m.cut_off->first};
    if (m.ending) {
      m.ending->collective_failed(failure, suspects, now_);
      drain(r);
    } else {
      act(r, [&](AsynchronousEffects& out) { m.training.meeting_failed(failure, suspects, now_, out); });
    }
  });
}

// ---- the oracle ----

void WholeRun::check_end() {
  const bool is_lost = has_begun_ && (mishap_ == Mishap::kKilled || mishap_ == Mishap::kFrozen);
  const bool has_failed = is_lost || (has_begun_ && (mishap_ == Mishap::kStepFails || mishap_ == Mishap::kStoreLost));
  const Member* first = nullptr;
  for (Rank r = 0; r < ranks_; ++r) {
    const Member& m = members_[r];
    if (!m.is_alive) continue;
    if (!m.is_over()) return violate(fmt::format("rank {} does not end: {}", r, m.training.describe()));
    const std::string how = m.failure ? m.failure->failure.message : "it finished";
    const auto kind = [](const Member& which) { return which.has_finished ? 0 : which.failure->is_stopped ? 1 : 2; };
    if (first == nullptr) first = &m;
    if (kind(m) != kind(*first)) {
      return violate(fmt::format("rank {} ends otherwise than another: {}", r, how));
    }
    const Rank blamed = is_lost || mishap_ == Mishap::kStepFails ? victim_ : kNoRank;
    // A rank that dies before it is connected may be missed before it is judged; it must be named all the same.
    const bool is_missed = is_lost && m.failure && how.find("could not connect") != std::string::npos;
    if (m.failure && m.failure->blamed != (is_missed ? kNoRank : blamed)) {
      return violate(fmt::format("rank {} blames rank {}: {}", r, static_cast<int>(m.failure->blamed), how));
    }
    if (m.failure && blamed != kNoRank && blamed != r &&
        how.find(fmt::format("rank {}", blamed)) == std::string::npos) {
      return violate(fmt::format("rank {} does not name who is to blame: {}", r, how));
    }
    if (has_failed && m.failure && m.ended > at_ + Tick{2 * 5'000} + kSlack) {
      return violate(fmt::format("rank {} learns it late, at {} ms: {}", r, m.ended.count(), how));
    }
    if (has_begun_ && mishap_ == Mishap::kStoreFallsSilent) {
      const bool is_true = how.starts_with("the store is gone") || how.find("could not connect") != std::string::npos;
      if (is_true && m.ended <= at_ + kStoreSilence + kSlack) continue;
      return violate(fmt::format("rank {} does not name the store in time: {}", r, how));
    }
    // What befalls a run when all have met for the last time does not end it.
    if (mishap_ != Mishap::kUnreached) {
      if (m.failure && !has_failed && !m.failure->is_stopped) return violate(fmt::format("rank {} fails: {}", r, how));
      continue;
    }
    if (!m.failure) return violate(fmt::format("rank {} finishes without a connection", r));
    if (m.failure->is_stopped ? !stop_at_ || m.ended > *stop_at_ + kSlack : m.ended > kConnectWithin + kWatchEvery) {
      return violate(fmt::format("rank {} waits until {} ms", r, m.ended.count()));
    }
    const bool names_both = how.find(fmt::format("rank {}", victim_)) != std::string::npos &&
                            how.find(fmt::format("rank {}", other_)) != std::string::npos;
    if (!m.failure->is_stopped && (!names_both || how.find("10.0.0.1:4711") == std::string::npos)) {
      return violate(fmt::format("rank {} does not say who was to connect where: {}", r, how));
    }
  }
}

std::optional<std::string> WholeRun::run() {
  for (Rank r = 0; r < ranks_; ++r) {
    members_[r].judge().reached_at("10.0.0.1:4711");
    after(draw(0, 50), [this, r] {
      act(r, [&](AsynchronousEffects& out) { members_[r].training.membership(record_, out); });
      watch(r);
    });
    for (Rank other = r + 1; other < ranks_; ++other) {
      after(draw(51, random_.below(3) == 0 ? 4'000 : 300), [this, r, other] { connect(r, other); });
    }
  }
  if (mishap_ != Mishap::kNone) after(at_, [this] { begin_mishap(); });
  if (stop_at_) {
    // Ctrl-C reaches one rank or all.
    const bool is_for_all = random_.below(2) == 0;
    for (Rank r = 0; r < ranks_; ++r) {
      if (!is_for_all && r != other_) continue;
      after(*stop_at_ + draw(0, 20), [this, r] {
        Member& m = members_[r];
        if (!m.is_over() && !m.ending) act(r, [&](AsynchronousEffects& out) { m.training.end_training(out); });
      });
    }
  }
  const Tick limit{120'000};
  while (!queue_.empty() && !violation_) {
    if (std::ranges::all_of(members_, [](const Member& m) { return m.is_over(); })) break;
    const Event next = queue_.top();
    queue_.pop();
    now_ = next.at;
    if (now_ > limit) break;
    next.what();
  }
  if (!violation_) check_end();
  return violation_;
}

}  // namespace

std::optional<std::string> simulate_whole_run(std::uint64_t seed, bool trace) {
  return WholeRun(seed, trace).run();
}

}  // namespace concerto::sim
