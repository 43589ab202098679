// The event loop's network code. It dispatches incoming messages to the node or a service, and sends their outgoing
// messages.
#include <algorithm>
#include <memory>
#include <utility>

#include <fmt/format.h>

#include "base/check.hpp"
#include "base/codec/little_endian.hpp"
#include "cluster/async/driver/asynchronous_loop.hpp"

namespace concerto {
namespace {

bool has_frontier(const ReplicaMessage& message) {
  return message.kind == ReplicaMessageKind::kPut || message.kind == ReplicaMessageKind::kState;
}

}  // namespace

MeshEvents AsynchronousLoop::mesh_events() {
  MeshEvents events;
  events.on_connected = [this](Rank peer, Incarnation incarnation, ConnectionNumber connection) {
    events_.push([this, peer, incarnation, connection] {
      connections_[peer] = connection;
      peer_incarnations_[peer] = incarnation;
      if (run_.epochs != nullptr && run_.node.replicator.founders.at(peer) != incarnation) {
        post(peer, mesh_type::kEpochs, run_.epochs->encode(kMaxPayload / 4));
      }
      dispatch_event([&](AsynchronousEffects& out) { node_.connected(peer, incarnation, out); });
      send_keep_alive(peer);
      for (RunService* service : run_.services) service->on_peer_reachable(*this, peer);
    });
  };
  events.on_message = [this](Rank peer, ConnectionNumber connection, Message message) {
    events_.push([this, peer, connection, shared = std::make_shared<const Message>(std::move(message))] {
      receive(peer, connection, *shared);
    });
  };
  events.on_disconnected = [this](Rank peer, ConnectionNumber connection, const Failure&) {
    events_.push([this, peer, connection] {
      const auto known = connections_.find(peer);
      if (known == connections_.end() || known->second != connection) return;
      const bool was_member = outcome_.record.members[peer] == peer_incarnations_[peer];
      connections_.erase(known);
      node_.disconnected(peer);
      // Ignore disconnections once training has ended and the replicas are settling, because the first worker to learn
      // that all have settled closes its connections.
      if (was_member && node_.phase() < RunPhase::kSettling) members_.lost_touch(peer);
    });
  };
  events.on_room = [this](Rank peer, ConnectionNumber connection) {
    events_.push([this, peer, connection] {
      const auto known = connections_.find(peer);
      if (known == connections_.end() || known->second != connection) return;
      dispatch_event([&](AsynchronousEffects& out) { node_.room(peer, out); });
      for (RunService* service : run_.services) service->on_peer_reachable(*this, peer);
    });
  };
  events.on_not_reached = [this](Rank peer, const std::string& address, const Failure& failure) {
    events_.push([this, peer, address, why = failure.message] { node_.judge().not_reached(peer, address, why); });
  };
  return events;
}

void AsynchronousLoop::receive(Rank peer, ConnectionNumber connection, const Message& message) {
  const auto known = connections_.find(peer);
  if (known == connections_.end() || known->second != connection) return;
  if (dispatch_message(peer, message)) return links_.heard(peer, now());
  mesh_->reject(peer, connection, fmt::format("an invalid message of type {:#x}", message.type));
}

bool AsynchronousLoop::dispatch_message(Rank peer, const Message& message) {
  // Consistency samples and checkpoints depend on who owns each block, so their messages are ignored while ownership is
  // changing.
  const bool is_timely = message.epoch == membership_epoch() && node_.is_in_place();
  switch (message.type) {
    case mesh_type::kReplica:
      return handle_replica_message(peer, message);
    case mesh_type::kRun: {
      const auto parsed = parse_run_message(message.payload);
      if (parsed) dispatch_event([&](AsynchronousEffects& out) { node_.received(peer, *parsed, out); });
      return parsed.has_value();
    }
    case mesh_type::kMarker:
      return !is_timely || (message.payload.size() == sizeof(std::uint64_t) && peer == node_.coordinator() &&
                            meter_.sample_at_marker(LittleEndianReader(message.payload).number<std::uint64_t>()));
    case mesh_type::kSnapshot:
      return run_.snapshots != nullptr &&
             (!is_timely || run_.snapshots->receive(peer, message.payload, node_, snapshot_sender()));
    case mesh_type::kEpochs:
      return run_.epochs != nullptr && run_.epochs->merge(message.payload);
    case mesh_type::kGramPart:
      return trainer_.take_gram_part(peer, message.payload);
    case mesh_type::kKeepAlive:
      return outcome_.recovered.merge(message.payload);
    default:
      RunService* const service = find_service(message.type);
      return service != nullptr && service->on_message(*this, peer, message.payload);
  }
}

RunService* AsynchronousLoop::find_service(std::uint16_t type) const {
  const auto found = std::ranges::find(run_.services, type, &RunService::message_type);
  return found == run_.services.end() ? nullptr : *found;
}

bool AsynchronousLoop::handle_replica_message(Rank peer, const Message& message) {
  auto parsed = parse_replica_message(message.payload);
  if (!parsed) return false;
  const Rank ranks = run_.node.replicator.ranks;
  if (has_frontier(parsed->message) && parsed->frontier.size() < ranks) parsed->frontier.resize(ranks);
  meter_.received(peer, parsed->message);
  bool is_sound = true;
  dispatch_event(
      [&](AsynchronousEffects& out) { is_sound = node_.received(peer, parsed->message, parsed->frontier, out); },
      &*parsed);
  return is_sound;
}

bool AsynchronousLoop::send(Rank peer, Outgoing outgoing) {
  const auto connection = connections_.find(peer);
  // The next connection starts by resending all that the peer may have missed.
  if (connection == connections_.end()) return true;
  const auto sent = mesh_->send(peer, connection->second, std::move(outgoing));
  return sent || sent.failure().kind != FailureKind::kConflict;
}

void AsynchronousLoop::post(Rank peer, std::uint16_t type, std::vector<std::byte> payload) {
  if (!send(peer, Outgoing(type, membership_epoch(), std::move(payload)))) node_.refused(peer);
}

void AsynchronousLoop::send_gram_part(const BlockStep& step) {
  const std::vector<std::byte> part = trainer_.gram_part(step);
  if (part.empty() || !trainer_.take_gram_part(self_, part)) return;
  const BlockId block = step.blocks.front();
  for (const auto& [peer, connection] : connections_) {
    // Skip a peer that has not acknowledged the block, so that Gram parts do not pile up in the queue of a worker that
    // has stopped reading.
    if (node_.replicator().acknowledged(peer, block) < node_.replicator().version(block)) continue;
    if (send(peer, mesh_type::kGramPart, part)) meter_.sent(ReplicaMessageKind::kPut, part.size());
  }
}

bool AsynchronousLoop::send(Rank peer, std::uint16_t type, std::vector<std::byte> payload) {
  if (peer == self_) {
    events_.push([this, service = find_service(type), payload = std::move(payload)] {
      const bool is_sound = service != nullptr && service->on_message(*this, self_, payload);
      CONCERTO_CHECK(is_sound, "a service understands its own messages");
    });
    return true;
  }
  if (!connections_.contains(peer)) return false;
  if (send(peer, Outgoing(type, membership_epoch(), std::move(payload)))) return true;
  node_.refused(peer);
  return false;
}

void AsynchronousLoop::send(const ReplicaEffect& effect, std::span<const FrontierEntry> frontiers) {
  const ReplicaMessage& message = effect.message;
  if (!connections_.contains(effect.peer)) return;
  if (node_.is_full(effect.peer)) return node_.refused(effect.peer, message);
  auto frontier = frontiers.subspan(effect.frontier, has_frontier(message) ? run_.node.replicator.ranks : 0);
  // Trim unused trailing entries, because most of the possible rank numbers are never used.
  while (!frontier.empty() && frontier.back() == FrontierEntry{}) frontier = frontier.first(frontier.size() - 1);
  const std::uint64_t digest = message.carries_digest ? trainer_.digest(effect.block) : 0;
  Outgoing outgoing(mesh_type::kReplica, membership_epoch(), encode(message, frontier, digest));
  SharedPayload payload = trainer_.shared_payload(message, node_.replicator().acknowledged(effect.peer, effect.block));
  outgoing.body = payload.bytes;
  outgoing.owner = std::move(payload.owner);
  const std::size_t bytes = outgoing.payload_bytes();
  if (!send(effect.peer, std::move(outgoing))) return node_.refused(effect.peer, message);
  meter_.sent(effect.peer, message, bytes);
}

}  // namespace concerto
