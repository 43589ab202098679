// Queues the messages that a full connection rejected, and updates them before they are sent.
#include "cluster/async/protocol/refused_sends.hpp"

#include <algorithm>
#include <utility>

#include "planted_node.hpp"

namespace concerto {
namespace {

/// Updates a queued message to the block's current state. Returns false if the message is no longer valid.
bool refresh_queued_message(ReplicaMessage& message, Rank peer, const Replicator& replicator) {
  if (planted(NodeBug::kSendOldVersion)) return true;
  const BlockId block = message.block;
  const bool is_same_term = replicator.term(block) == message.term;
  switch (message.kind) {
    case ReplicaMessageKind::kPut:
    case ReplicaMessageKind::kState: {
      const bool is_put = message.kind == ReplicaMessageKind::kPut;
      if (!is_same_term || !(is_put ? replicator.owns(block) : replicator.owner(block) == peer)) return false;
      if (message.version != replicator.version(block)) message.clock = replicator.clock(block);
      message.version = replicator.version(block);
      return true;
    }
    case ReplicaMessageKind::kDelta:  // A delta never changes once it is sealed for sending.
      return is_same_term && replicator.owner(block) == peer && replicator.has_sealed(block);
    case ReplicaMessageKind::kStatus:
      // A late status is harmless, but its digest would describe a different version.
      message.carries_digest = message.carries_digest && message.version == replicator.version(block);
      return true;
    case ReplicaMessageKind::kFence:
    case ReplicaMessageKind::kFetch:
      return true;
  }
  return true;
}

}  // namespace

void RefusedSends::refuse(Rank peer, const ReplicaMessage& message) {
  refuse(peer);
  if (planted(NodeBug::kForgetRefused)) return;
  std::vector<ReplicaMessage>& due = peers_[peer].due;
  const auto same = std::ranges::find_if(
      due, [&](const ReplicaMessage& m) { return m.block == message.block && m.kind == message.kind; });
  if (same == due.end()) {
    due.push_back(message);
    return;
  }
  // The newer message replaces the older one, but keeps its request and reply flags.
  const ReplicaMessage before = std::exchange(*same, message);
  same->answers_put |= before.answers_put;
  same->answers_delta |= before.answers_delta;
  same->answers_fence |= before.answers_fence;
  same->asks |= before.asks;
  same->is_forced |= before.is_forced;
}

bool RefusedSends::resume(Rank peer, const Replicator& replicator, ReplicaEffects& out) {
  bool is_all_said = true;
  for (ReplicaMessage message : std::exchange(peers_[peer], {}).due) {
    if (!refresh_queued_message(message, peer, replicator)) {
      is_all_said = false;
      continue;
    }
    ReplicaEffect& effect = out.list.emplace_back();
    effect.kind = ReplicaEffectKind::kSend;
    effect.block = message.block;
    effect.peer = peer;
    effect.message = message;
    if (message.kind != ReplicaMessageKind::kPut && message.kind != ReplicaMessageKind::kState) continue;
    effect.frontier = static_cast<std::uint32_t>(out.frontiers.size());
    const auto frontier = replicator.frontier(message.block);
    out.frontiers.insert(out.frontiers.end(), frontier.begin(), frontier.end());
  }
  return is_all_said;
}

}  // namespace concerto
