// See channel_transport.hpp. The channels send from the caller's memory, and copy from their read buffers into it.
#include "comm/collectives/channel_transport.hpp"

#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <map>
#include <mutex>
#include <optional>
#include <span>
#include <stop_token>
#include <string>
#include <utility>
#include <vector>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "base/check.hpp"
#include "base/checksum.hpp"
#include "comm/collectives/host_communicator.hpp"
#include "comm/mesh/callback_gate.hpp"
#include "comm/mesh/mesh.hpp"
#include "comm/rendezvous.hpp"
#include "comm/stores.hpp"

namespace concerto {
namespace {

/// After the first attempt to connect has failed. The peer listens by then: what is in the way will stay there.
constexpr std::chrono::milliseconds kRetryFor{3'000};

std::vector<RankLife> members_of(const ChannelOptions& options) {
  std::vector<RankLife> members = options.formation.members;
  for (auto rank = static_cast<Rank>(members.size()); rank < options.size; ++rank) members.push_back({rank, 0});
  return members;
}

Rank place_of(const std::vector<RankLife>& members, Rank rank) {
  return static_cast<Rank>(std::ranges::find(members, rank, &RankLife::rank) - members.begin());
}

/// The mesh knows a worker by its rank number, and the communicator by its place.
class MeshTransport final : public Transport {
 public:
  MeshTransport(Network& network, Store& store, const MeshOptions& options, TransportEvents& events)
      : self_(options.self.index),
        formation_{options.peers.value(), options.stop},
        events_(&events),
        peers_(options.size) {
    MeshEvents of_mesh;
    of_mesh.on_connected = [this](Rank rank, Incarnation, ConnectionNumber connection) {
      const std::scoped_lock lock(mutex_);
      if (peers_.at(rank).connection == 0) peers_[rank].connection = connection;
      unreached_.erase(rank);
      changed_.notify_all();
    };
    of_mesh.on_message = [this](Rank rank, ConnectionNumber connection, const Message& message) {
      if (peers_.at(rank).connection == connection) end_message(rank, message);
    };
    of_mesh.on_part = [this](Rank rank, ConnectionNumber connection, const MessagePart& part) {
      if (peers_.at(rank).connection == connection) take_part(rank, part);
    };
    of_mesh.on_disconnected = [this](Rank rank, ConnectionNumber connection, const Failure& failure) {
      if (peers_.at(rank).connection == connection)
        events_->on_lost(place_of(formation_.members, rank), failure.message);
    };
    of_mesh.on_refused = [this](const Failure& failure) {
      const std::lock_guard lock(mutex_);
      last_refusal_ = failure.message;
    };
    of_mesh.on_not_reached = [this](Rank peer, const std::string& address, const Failure& failure) {
      const std::lock_guard lock(mutex_);
      // Most failures begin with the address.
      const std::string& said = failure.message;
      const std::string why = failure.kind == FailureKind::kTimeout ? "no answer"
                              : said.starts_with(address + ": ")    ? said.substr(address.size() + 2)
                                                                    : said;
      unreached_.try_emplace(peer, Unreached{address, why, std::chrono::steady_clock::now() + kRetryFor});
      changed_.notify_all();
    };
    mesh_ = make_mesh(network, store, options, std::move(of_mesh));
  }
  ~MeshTransport() override { close(); }
  MeshTransport(const MeshTransport&) = delete;
  MeshTransport& operator=(const MeshTransport&) = delete;

  /// Waits for a connection with every other worker. After a success, the store is no longer used.
  [[nodiscard]] Result<void> await_all(Deadline deadline, const std::vector<std::string>& hosts);
  void send(std::vector<TransportMessage> messages) override;
  void close() noexcept override;

 private:
  struct Peer {
    ConnectionNumber connection = 0;  ///< Written once, by the network's thread.
    std::size_t unsent = 0;           ///< The number of messages whose bytes the channel still holds.
    /// What remains to be filled of the place of the arriving message. It is nullopt if that message has no place.
    std::optional<std::span<std::byte>> unfilled;
  };
  struct Unreached {
    std::string address;
    std::string why;
    Deadline given_up;
  };

  void take_part(Rank rank, const MessagePart& part);
  void end_message(Rank rank, const Message& message);
  // These require the mutex.
  [[nodiscard]] std::vector<Rank> absent() const;
  [[nodiscard]] Failure missing() const;

  const Rank self_;
  const Formation formation_;
  TransportEvents* events_;
  CallbackGate gate_;
  std::mutex mutex_;
  std::condition_variable changed_;
  std::vector<Peer> peers_;  ///< Indexed by rank number.
  std::string last_refusal_;
  std::map<Rank, Unreached> unreached_;
  std::unique_ptr<Mesh> mesh_;
};

void MeshTransport::take_part(Rank rank, const MessagePart& part) {
  std::optional<std::span<std::byte>>& unfilled = peers_[rank].unfilled;
  if (!unfilled) {
    const std::span<std::byte> place =
        events_->place_for(place_of(formation_.members, rank), static_cast<MessageKind>(part.type), part.payload_bytes);
    if (place.empty()) return;
    unfilled = place;
  }
  std::ranges::copy(part.bytes, unfilled->begin());
  unfilled = unfilled->subspan(part.bytes.size());
}

void MeshTransport::end_message(Rank rank, const Message& message) {
  if (std::exchange(peers_[rank].unfilled, std::nullopt))
    events_->on_received(place_of(formation_.members, rank), static_cast<MessageKind>(message.type));
}

void MeshTransport::send(std::vector<TransportMessage> messages) {
  for (const auto& [peer, kind, bytes] : messages) {
    const Rank rank = formation_.rank_at(peer);
    Outgoing message(std::to_underlying(kind), 0, {});
    message.body = bytes;
    message.owner.reset(bytes.data(), [this, peer, rank](const void*) {
      const CallbackGate::Pass pass(gate_);
      {
        const std::scoped_lock lock(mutex_);
        --peers_[rank].unsent;
        changed_.notify_all();
      }
      events_->on_sent(peer);
    });
    {
      const std::scoped_lock lock(mutex_);
      ++peers_[rank].unsent;
    }
    const Result<void> queued = mesh_->send(rank, peers_[rank].connection, std::move(message));
    // The mesh reports the end of a connection itself, after the messages that it has received.
    if (!queued && queued.failure().kind != FailureKind::kLost) events_->on_lost(peer, queued.failure().message);
  }
}

/// A channel that still holds the caller's memory is cut, because its peer may never read it.
void MeshTransport::close() noexcept {
  if (!mesh_) return;
  std::unique_lock lock(mutex_);
  for (Rank rank = 0; rank < peers_.size(); ++rank) {
    if (peers_[rank].unsent > 0) mesh_->reject(rank, peers_[rank].connection, "no answer before the abort");
  }
  changed_.wait(lock,
                [this] { return std::ranges::all_of(peers_, [](const Peer& peer) { return peer.unsent == 0; }); });
  lock.unlock();
  gate_.shut();
  mesh_.reset();
}

std::vector<Rank> MeshTransport::absent() const {
  std::vector<Rank> ranks;
  for (const RankLife& member : formation_.members) {
    if (member.rank != self_ && peers_[member.rank].connection == 0) ranks.push_back(member.rank);
  }
  return ranks;
}

Failure MeshTransport::missing() const {
  const std::vector<Rank> ranks = absent();
  return {FailureKind::kTimeout,
          fmt::format("timed out connecting to {} {}{}", ranks.size() == 1 ? "rank" : "ranks", fmt::join(ranks, ", "),
                      last_refusal_.empty() ? "" : "; " + last_refusal_)};
}

Result<void> MeshTransport::await_all(Deadline deadline, const std::vector<std::string>& hosts) {
  const std::stop_callback wake(formation_.stop, [this] {
    const std::lock_guard lock(mutex_);
    changed_.notify_all();
  });
  std::unique_lock lock(mutex_);
  while (!absent().empty()) {
    if (formation_.stop.stop_requested()) return called_off();
    if (time_until(deadline).count() == 0) return missing();
    Deadline next = deadline;
    for (const auto& [peer, attempt] : unreached_) {
      if (time_until(attempt.given_up).count() == 0)
        return not_connected(self_, peer, hosts, attempt.address, attempt.why);
      next = std::min(next, attempt.given_up);
    }
    changed_.wait_until(lock, next);
  }
  lock.unlock();
  mesh_->release_store();
  return {};
}

}  // namespace

Result<std::unique_ptr<Transport>> connect_channels(Network& network, Store& store, const ChannelOptions& options,
                                                    const CommLimits& limits, TransportEvents& events) {
  if (options.size == 1) return std::unique_ptr<Transport>();
  const Deadline deadline = std::chrono::steady_clock::now() + limits.arrival + limits.connect;
  const std::vector<RankLife> members = members_of(options);
  MeshOptions mesh;
  mesh.self = options.self;
  mesh.size = std::ranges::max(members, {}, &RankLife::rank).rank + 1;
  mesh.peers = members;
  mesh.stop = options.formation.stop;
  mesh.listen_address = options.listen_address;
  mesh.reached_at = options.reached_at;
  mesh.prefix = options.prefix;
  mesh.connects_anew = false;
  mesh.seed = checksum(std::as_bytes(std::span(options.prefix)));
  mesh.connect_limit = store_patience(options.size);  // all come to rank 0 at once, as they do to a store
  mesh.store_limit = limits.connect;
  auto transport = std::make_unique<MeshTransport>(network, store, mesh, events);
  if (const Result<void> met = transport->await_all(deadline, options.hosts); !met) return met.failure();
  return std::unique_ptr<Transport>(std::move(transport));
}

Result<std::unique_ptr<Communicator>> make_channel_communicator(Network& network, Store& store,
                                                                const ChannelOptions& options,
                                                                const CommLimits& limits) {
  CONCERTO_CHECK(options.self.role == Role::kRank, "only workers form a communicator");
  auto communicator = std::make_unique<HostCommunicator>(place_of(members_of(options), options.self.index),
                                                         options.size, limits, options.formation);
  auto transport = connect_channels(network, store, options, limits, *communicator);
  if (!transport) return transport.failure();
  communicator->attach("channel", std::move(transport).value());
  return std::unique_ptr<Communicator>(std::move(communicator));
}

}  // namespace concerto
