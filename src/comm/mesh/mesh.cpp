// Greetings, one connection a pair, and connecting anew.
//
// A connection begins with a greeting of each side: the one that connected sends it first, the other answers. Only then
// is it told of; so all of a connection's events come from the network's thread, in their order. A life that is
// not wanted yet gets no answer; once it is, an empty message asks it to greet again.
#include "comm/mesh/mesh.hpp"

#include <algorithm>
#include <atomic>
#include <mutex>
#include <thread>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/check.hpp"
#include "base/checksum.hpp"
#include "base/codec/little_endian.hpp"
#include "base/random/rng.hpp"
#include "comm/mesh/callback_gate.hpp"
#include "comm/mesh/mesh_directory.hpp"
#include "comm/mesh/mesh_peer.hpp"
#include "comm/roles.hpp"
#include "comm/threads.hpp"

namespace concerto {
namespace {

using Clock = std::chrono::steady_clock;
using std::chrono::milliseconds;

constexpr milliseconds kForever = std::chrono::hours(1);

using Phase = MeshLink::Phase;
using LinkOwner = std::shared_ptr<MeshLink>;

class MeshState : public std::enable_shared_from_this<MeshState> {
 public:
  MeshState(Network& network, Store& store, const MeshOptions& options, MeshEvents events)
      : network_(network),
        options_(options),
        events_(std::move(events)),
        directory_(store, options.prefix),
        peers_(options.size) {
    const std::string name = fmt::format("{}\n{}\n{}", options.self.job, options.prefix, options.size);
    for (Rank rank = 0; rank < options.size; ++rank) {
      peers_[rank].random = Random(options.seed, (std::uint64_t{options.self.index} << 32) | rank);
    }
    group_ = checksum(std::as_bytes(std::span(name)));
  }

  void start(Store& store) {
    if (options_.peers) set_peers(*options_.peers);
    listener_ = network_.listen(options_.listen_address, [weak = weak_from_this()](std::shared_ptr<Channel> channel) {
      const auto self = weak.lock();
      return self ? self->accept(std::move(channel)) : ChannelEvents{};
    });
    address_ = listener_->address();
    publish_place(store, options_.self.index, options_.prefix,
                  {options_.self.incarnation, options_.reached_at.empty() ? address_ : options_.reached_at},
                  options_.store_limit, options_.stop);
    thread_ = start_thread([this] { run(); });
  }
  void release_store() {
    is_stopping_ = true;
    directory_.wake();
    if (thread_.joinable()) thread_.join();
    directory_.close();
  }
  void stop() {
    release_store();
    gate_.shut();
    listener_.reset();
    cut_links([](const MeshLink& link) { return link.phase == Phase::kGreeting; }, "is no longer expected");
    std::vector<std::shared_ptr<Channel>> channels;
    {
      const std::lock_guard lock(mutex_);
      for (const auto& weak : links_) {
        const auto link = weak.lock();
        if (link && link->channel) channels.push_back(link->channel);
      }
      for (MeshPeer& peer : peers_) peer.current.reset();
    }
    for (const auto& channel : channels) channel->close();
  }

  void set_peers(const std::vector<RankLife>& lives);
  [[nodiscard]] const std::string& address() const { return address_; }
  [[nodiscard]] std::optional<ConnectionNumber> connection(Rank peer) const {
    const std::lock_guard lock(mutex_);
    const LinkOwner& current = peers_.at(peer).current;
    return current && !is_dropped(*current) ? std::optional(current->number) : std::nullopt;
  }
  [[nodiscard]] Result<void> send(Rank rank, ConnectionNumber number, Outgoing message) {
    CONCERTO_CHECK(message.type != kMeshMessage, "a type of message that is the mesh's own");
    const std::shared_ptr<Channel> channel = channel_of(rank, number);
    if (!channel) {
      return Failure{FailureKind::kLost, fmt::format("connection {} to rank {} is closed", number, rank)};
    }
    Result<void> sent = channel->send(std::move(message));
    if (!sent && sent.failure().kind == FailureKind::kConflict) {
      const std::lock_guard lock(mutex_);
      ++peers_.at(rank).counters.refused_sends;
    }
    return sent;
  }
  void reject(Rank rank, ConnectionNumber number, const std::string& why) {
    Failure verdict{FailureKind::kCorrupt, fmt::format("rank {} sent {} and was disconnected", rank, why)};
    std::shared_ptr<Channel> channel;
    {
      const std::lock_guard lock(mutex_);
      const LinkOwner& current = peers_.at(rank).current;
      if (!current || current->number != number) return;
      current->close_reason = verdict;
      channel = current->channel;
    }
    channel->cut(verdict);
  }
  [[nodiscard]] MeshCounters counters(Rank rank) const {
    MeshCounters all;
    std::shared_ptr<Channel> channel;
    {
      const std::lock_guard lock(mutex_);
      const MeshPeer& peer = peers_.at(rank);
      all = peer.counters;
      if (peer.current) channel = peer.current->channel;
    }
    if (channel) add(all.channel, channel->counters());
    return all;
  }

 private:
  static void add(ChannelCounters& sum, const ChannelCounters& more) {
    sum.messages_sent += more.messages_sent;
    sum.messages_received += more.messages_received;
    sum.bytes_sent += more.bytes_sent;
    sum.bytes_received += more.bytes_received;
    sum.queued_bytes += more.queued_bytes;
  }
  [[nodiscard]] std::shared_ptr<Channel> channel_of(Rank rank, ConnectionNumber number) const {
    const std::lock_guard lock(mutex_);
    const LinkOwner& current = peers_.at(rank).current;
    return current && current->number == number ? current->channel : nullptr;
  }
  [[nodiscard]] bool is_dropped(const MeshLink& link) const {  // with the mutex held
    return peers_[link.peer].has_dropped(link.place.incarnation);
  }
  [[nodiscard]] Message greeting() const {
    Message message{kMeshMessage, 0, {}};
    append_numbers(message.payload, group_);
    return message;
  }
  void refused(const Failure& failure) const {
    if (events_.on_refused) events_.on_refused(failure);
  }
  /// A link that did not come to be: `why` in the words of who was asked.
  void not_linked(const LinkOwner& link, const Failure& told, const Failure& why) const {
    refused(told);
    if (link->is_dialed && events_.on_not_reached) events_.on_not_reached(link->peer, link->place.address, why);
  }

  [[nodiscard]] LinkOwner new_link(Rank peer, const MeshPlace& place) {  // with the mutex held
    std::erase_if(links_, [](const auto& weak) { return weak.expired(); });
    auto link = std::make_shared<MeshLink>();
    link->peer = peer;
    link->is_dialed = !place.address.empty();
    link->place = place;
    link->since = Clock::now();
    links_.push_back(link);
    return link;
  }
  [[nodiscard]] ChannelEvents events_of(const LinkOwner& link) {
    const auto weak = weak_from_this();
    ChannelEvents events;
    events.on_message = [weak, link](Channel&, Message message) {
      if (const auto self = weak.lock()) self->receive(link, std::move(message));
    };
    events.on_closed = [weak, link](Channel&, const Failure& failure) {
      if (const auto self = weak.lock()) self->close(link, failure);
    };
    events.on_room = [weak, link](Channel&) {
      if (const auto self = weak.lock()) self->tell_room(link);
    };
    events.take_part = [weak, link](const MessagePart& part) {
      const auto self = weak.lock();
      return self && self->take_part(*link, part);
    };
    return events;
  }

  [[nodiscard]] ChannelEvents accept(std::shared_ptr<Channel> channel);
  void receive(const LinkOwner& link, Message message);
  [[nodiscard]] bool take_part(const MeshLink& link, const MessagePart& part);
  void greet(const LinkOwner& link, const Message& message);
  /// Why a greeting is refused; with the mutex held.
  [[nodiscard]] std::optional<Failure> objection(const MeshLink& link, const Message& message) const;
  void close(const LinkOwner& link, const Failure& failure);
  void tell_room(const LinkOwner& link);
  /// Ends the links that are chosen, with the mutex held, because "rank R `why`". Only open ones are told of.
  void cut_links(const std::function<bool(const MeshLink&)>& is_chosen, const std::string& why);

  void run();
  [[nodiscard]] bool has_met_all() const;
  void learn(Rank rank, const MeshPlace& place);
  /// Ends greetings that take too long; when the next one would.
  [[nodiscard]] Clock::time_point end_slow_greetings();
  /// Connects to whom it is time to; when it next will be.
  [[nodiscard]] Clock::time_point dial_those_due();
  void dial(const LinkOwner& link);
  void dialed(const LinkOwner& link, Result<std::shared_ptr<Channel>> result);
  /// With the mutex held: the next attempt comes after a pause.
  void schedule_attempt(const MeshLink& link, bool has_lasted);

  Network& network_;
  const MeshOptions options_;
  const MeshEvents events_;
  std::uint64_t group_ = 0;
  std::string address_;
  MeshDirectory directory_;
  CallbackGate gate_;
  std::atomic<bool> is_stopping_{false};
  std::unique_ptr<Listener> listener_;
  std::thread thread_;

  mutable std::mutex mutex_;  // of what follows
  std::vector<MeshPeer> peers_;
  std::vector<std::weak_ptr<MeshLink>> links_;
};

ChannelEvents MeshState::accept(std::shared_ptr<Channel> channel) {
  const CallbackGate::Pass pass(gate_);
  const Identity peer = channel->peer();
  const bool is_expected =
      may(peer.role, Privilege::kExchangeFactors) && peer.index > options_.self.index && peer.index < options_.size;
  if (!pass || !is_expected) {
    const Failure failure{FailureKind::kRefused,
                          fmt::format("{} at {} is not allowed to connect to rank {}", to_string(peer),
                                      channel->peer_address(), options_.self.index)};
    channel->cut(failure);
    if (pass) refused(failure);
    return {};
  }
  LinkOwner link;
  {
    const std::lock_guard lock(mutex_);
    link = new_link(peer.index, {peer.incarnation, ""});
    link->channel = std::move(channel);
  }
  directory_.wake();  // its greeting has a deadline now
  return events_of(link);
}

void MeshState::receive(const LinkOwner& link, Message message) {
  const CallbackGate::Pass pass(gate_);
  if (!pass) return;
  Phase phase{};
  {
    const std::lock_guard lock(mutex_);
    phase = link->phase;
    if (phase == Phase::kOpen && is_dropped(*link)) return;
  }
  if (phase == Phase::kOver) return;
  if (phase == Phase::kGreeting && link->is_dialed && message.type == kMeshMessage && message.payload.empty()) {
    return (void)link->channel->send(greeting());
  }
  if (phase == Phase::kGreeting) return greet(link, message);
  if (message.type == kMeshMessage) return reject(link->peer, link->number, "a duplicate handshake");
  if (events_.on_message) events_.on_message(link->peer, link->number, std::move(message));
}

bool MeshState::take_part(const MeshLink& link, const MessagePart& part) {
  if (!events_.on_part || part.type == kMeshMessage) return false;
  const CallbackGate::Pass pass(gate_);
  std::unique_lock lock(mutex_);
  const bool is_wanted = pass && link.phase == Phase::kOpen && !is_dropped(link);
  lock.unlock();
  if (is_wanted) events_.on_part(link.peer, link.number, part);
  return true;
}

std::optional<Failure> MeshState::objection(const MeshLink& link, const Message& message) const {
  const Identity& peer = link.channel->peer();
  const std::string who = fmt::format("rank {} at {}", link.peer, link.channel->peer_address());
  if (message.type != kMeshMessage || message.payload.size() != sizeof group_) {
    return Failure{FailureKind::kCorrupt, who + " did not send a handshake and was disconnected"};
  }
  if (LittleEndianReader(message.payload).number<std::uint64_t>() != group_) {
    return Failure{FailureKind::kMismatch,
                   fmt::format("{} does not belong to mesh \"{}\" of {} workers", who, options_.prefix, options_.size)};
  }
  const Incarnation known = peers_.at(link.peer).incarnation;
  if (peer.incarnation < known) {
    return Failure{FailureKind::kRefused, fmt::format("{} is incarnation {}, but incarnation {} has already been seen",
                                                      who, peer.incarnation, known)};
  }
  if (is_dropped(link)) {
    return Failure{FailureKind::kRefused,
                   fmt::format("{} (incarnation {}) is no longer a member", who, peer.incarnation)};
  }
  return std::nullopt;
}

void MeshState::greet(const LinkOwner& link, const Message& message) {
  LinkOwner before;
  std::optional<Failure> refusal;
  const std::shared_ptr<Channel> channel = link->channel;
  const Incarnation incarnation = channel->peer().incarnation;
  {
    const std::lock_guard lock(mutex_);
    MeshPeer& peer = peers_.at(link->peer);
    if (link->phase == Phase::kOver) return;
    refusal = objection(*link, message);
    link->is_early = !refusal && !peer.expects_incarnation(incarnation);
    if (link->is_early) return;
    if (refusal) {
      link->phase = Phase::kOver;
      if (link->is_dialed) schedule_attempt(*link, false);
    } else {
      before = std::exchange(peer.current, link);
      if (before) {
        before->phase = Phase::kOver;
        add(peer.counters.channel, before->channel->counters());
      }
      peer.incarnation = incarnation;
      link->phase = Phase::kOpen;
      link->since = Clock::now();
      link->number = ++peer.number;
      ++peer.counters.connections;
    }
  }
  if (refusal) {
    channel->cut(*refusal);
    directory_.wake();
    return not_linked(link, *refusal, *refusal);
  }
  if (!link->is_dialed) (void)channel->send(greeting());  // if it is lost by now, its end follows
  if (!options_.connects_anew) directory_.wake();         // it may be the last
  if (before) {
    const Failure lost{FailureKind::kLost, fmt::format("rank {} has reconnected", link->peer)};
    before->channel->cut(lost);
    if (events_.on_disconnected) events_.on_disconnected(link->peer, before->number, lost);
  }
  if (events_.on_connected) events_.on_connected(link->peer, incarnation, link->number);
}

void MeshState::close(const LinkOwner& link, const Failure& failure) {
  const CallbackGate::Pass pass(gate_);
  if (!pass) return;
  Phase was{};
  Failure told = failure;
  {
    const std::lock_guard lock(mutex_);
    was = std::exchange(link->phase, Phase::kOver);
    if (was == Phase::kOver) return;
    if (link->close_reason) told = *link->close_reason;
    MeshPeer& peer = peers_.at(link->peer);
    if (peer.current == link) {
      add(peer.counters.channel, link->channel->counters());
      peer.current.reset();
    }
    if (link->is_dialed) {
      schedule_attempt(*link, was == Phase::kOpen && Clock::now() - link->since >= options_.longest_pause);
    }
  }
  if (link->is_dialed) directory_.wake();
  if (was != Phase::kOpen) return not_linked(link, told, told);
  if (events_.on_disconnected) events_.on_disconnected(link->peer, link->number, told);
}

void MeshState::tell_room(const LinkOwner& link) {
  const CallbackGate::Pass pass(gate_);
  if (!pass || !events_.on_room) return;
  {
    const std::lock_guard lock(mutex_);
    if (link->phase != Phase::kOpen) return;
  }
  events_.on_room(link->peer, link->number);
}

void MeshState::cut_links(const std::function<bool(const MeshLink&)>& is_chosen, const std::string& why) {
  std::vector<std::pair<std::shared_ptr<Channel>, Failure>> ended;
  {
    const std::lock_guard lock(mutex_);
    for (const auto& weak : links_) {
      const LinkOwner link = weak.lock();
      if (!link || link->phase == Phase::kOver || !is_chosen(*link)) continue;
      link->close_reason = Failure{FailureKind::kLost, fmt::format("rank {} {}", link->peer, why)};
      if (link->channel) ended.emplace_back(link->channel, *link->close_reason);
      if (link->phase == Phase::kOpen) continue;
      // An attempt at a stopped process lasts until its limit, for which the next one does not wait.
      link->phase = Phase::kOver;
      if (link->is_dialed) peers_[link->peer].is_dialing = false;
    }
  }
  for (const auto& [channel, verdict] : ended) channel->cut(verdict);
}

void MeshState::set_peers(const std::vector<RankLife>& lives) {
  std::vector<std::optional<Incarnation>> wanted(options_.size);
  for (const RankLife& life : lives) wanted.at(life.rank) = life.incarnation;
  std::vector<std::shared_ptr<Channel>> called;
  {
    const std::lock_guard lock(mutex_);
    for (Rank rank = 0; rank < options_.size; ++rank) peers_[rank].expect_incarnation(wanted[rank]);
    for (const auto& weak : links_) {
      const LinkOwner link = weak.lock();
      if (!link || !peers_[link->peer].expects_incarnation(link->place.incarnation)) continue;
      if (std::exchange(link->is_early, false)) called.push_back(link->channel);
    }
  }
  cut_links([this](const MeshLink& link) { return is_dropped(link); }, "is no longer a member");
  for (const auto& channel : called) (void)channel->send(Message{kMeshMessage, 0, {}});
  directory_.wake();
}

void MeshState::run() {
  while (!is_stopping_ && (options_.connects_anew || !has_met_all())) {
    const Clock::time_point due = std::min(end_slow_greetings(), dial_those_due());
    const auto left = std::chrono::ceil<milliseconds>(due - Clock::now());
    if (left.count() <= 0) continue;
    directory_.follow(std::min(left, kForever), [this](Rank rank, const MeshPlace& place) { learn(rank, place); });
  }
}

bool MeshState::has_met_all() const {
  const std::lock_guard lock(mutex_);
  for (Rank rank = 0; rank < peers_.size(); ++rank) {
    if (rank != options_.self.index && peers_[rank].wanted && peers_[rank].number == 0) return false;
  }
  return true;
}

void MeshState::learn(Rank rank, const MeshPlace& place) {
  if (rank >= options_.self.index) return;
  {
    const std::lock_guard lock(mutex_);
    MeshPeer& peer = peers_.at(rank);
    if (place == peer.place || place.incarnation < peer.place.incarnation) return;
    peer.place = place;
    peer.failures = 0;
    peer.next_attempt = Clock::now();
  }
  cut_links([&](const MeshLink& link) { return link.peer == rank && link.place.incarnation < place.incarnation; },
            fmt::format("has restarted as incarnation {}", place.incarnation));
}

Clock::time_point MeshState::end_slow_greetings() {
  std::vector<std::shared_ptr<Channel>> slow;
  const Clock::time_point now = Clock::now();
  Clock::time_point next = now + kForever;
  {
    const std::lock_guard lock(mutex_);
    for (const auto& weak : links_) {
      const LinkOwner link = weak.lock();
      if (!link || link->phase != Phase::kGreeting || !link->channel || link->close_reason) continue;
      const Clock::time_point end = link->since + options_.connect_limit;
      if (end > now) {
        next = std::min(next, end);
        continue;
      }
      link->close_reason =
          Failure{FailureKind::kTimeout, fmt::format("the handshake with rank {} timed out", link->peer)};
      slow.push_back(link->channel);
    }
  }
  for (const auto& channel : slow) channel->cut({FailureKind::kTimeout, "the handshake timed out"});
  return next;
}

Clock::time_point MeshState::dial_those_due() {
  const Clock::time_point now = Clock::now();
  Clock::time_point next = now + kForever;
  std::vector<LinkOwner> due;
  {
    const std::lock_guard lock(mutex_);
    for (Rank rank = 0; rank < options_.self.index; ++rank) {
      MeshPeer& peer = peers_[rank];
      if (peer.place.address.empty() || peer.current || peer.is_dialing) continue;
      if (!peer.expects_incarnation(peer.place.incarnation)) continue;
      if (!options_.connects_anew && peer.number > 0) continue;
      if (peer.next_attempt > now) {
        next = std::min(next, peer.next_attempt);
        continue;
      }
      peer.is_dialing = true;
      due.push_back(new_link(rank, peer.place));
    }
  }
  for (const LinkOwner& link : due) dial(link);
  return next;
}

void MeshState::dial(const LinkOwner& link) {
  const MeshPlace& place = link->place;
  const Identity expected{options_.self.job, Role::kRank, link->peer, place.incarnation};
  try {
    network_.start_connect(place.address, expected, events_of(link), options_.connect_limit,
                           [weak = weak_from_this(), link](Result<std::shared_ptr<Channel>> result) {
                             const auto self = weak.lock();
                             if (self) return self->dialed(link, std::move(result));
                             if (result) result.value()->close();
                           });
  } catch (const Error& error) {  // what was published is no address
    dialed(link, Failure{FailureKind::kCorrupt, error.what()});
  }
}

void MeshState::dialed(const LinkOwner& link, Result<std::shared_ptr<Channel>> result) {
  const CallbackGate::Pass pass(gate_);
  if (!pass) {
    if (result) result.value()->close();
    return;
  }
  {
    const std::lock_guard lock(mutex_);
    if (link->phase == Phase::kOver) return;  // has ended at once, or was given up
    if (result) {
      link->channel = result.value();
      link->since = Clock::now();
    } else {
      link->phase = Phase::kOver;
      ++peers_[link->peer].counters.failed_attempts;
      schedule_attempt(*link, false);
    }
  }
  directory_.wake();
  if (!result) {
    const Failure& failure = result.failure();
    return not_linked(link, {failure.kind, fmt::format("cannot connect to rank {}: {}", link->peer, failure.message)},
                      failure);
  }
  (void)result.value()->send(greeting());  // if it is lost by now, its end follows
}

void MeshState::schedule_attempt(const MeshLink& link, bool has_lasted) {
  MeshPeer& peer = peers_[link.peer];
  peer.is_dialing = false;
  if (link.place != peer.place) return;  // which is tried at once
  peer.failures = has_lasted ? 0 : std::min(peer.failures + 1, 20U);
  const auto longest =
      std::min(options_.longest_pause, options_.first_pause * (std::int64_t{1} << std::max(peer.failures, 1U)) / 2);
  peer.next_attempt =
      Clock::now() + std::chrono::duration_cast<Clock::duration>(longest * (0.5 + 0.5 * peer.random.uniform()));
}

class NetworkMesh final : public Mesh {
 public:
  NetworkMesh(Network& network, Store& store, const MeshOptions& options, MeshEvents events)
      : state_(std::make_shared<MeshState>(network, store, options, std::move(events))) {
    CONCERTO_CHECK(options.self.role == Role::kRank && options.self.index < options.size, "a rank outside its mesh");
    state_->start(store);
  }
  ~NetworkMesh() override { state_->stop(); }
  NetworkMesh(const NetworkMesh&) = delete;
  NetworkMesh& operator=(const NetworkMesh&) = delete;
  [[nodiscard]] std::string address() const override { return state_->address(); }
  [[nodiscard]] std::optional<ConnectionNumber> connection(Rank peer) const override {
    return state_->connection(peer);
  }
  [[nodiscard]] Result<void> send(Rank peer, ConnectionNumber connection, Outgoing message) override {
    return state_->send(peer, connection, std::move(message));
  }
  void reject(Rank peer, ConnectionNumber connection, const std::string& why) override {
    state_->reject(peer, connection, why);
  }
  [[nodiscard]] MeshCounters counters(Rank peer) const override { return state_->counters(peer); }
  void set_peers(const std::vector<RankLife>& peers) override { state_->set_peers(peers); }
  void release_store() override { state_->release_store(); }

 private:
  std::shared_ptr<MeshState> state_;
};

}  // namespace

std::unique_ptr<Mesh> make_mesh(Network& network, Store& store, const MeshOptions& options, MeshEvents events) {
  return std::make_unique<NetworkMesh>(network, store, options, std::move(events));
}

}  // namespace concerto
