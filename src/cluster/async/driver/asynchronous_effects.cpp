// Passes events to the `AsynchronousNode` and performs the resulting effects. An event never starts while the effects
// of another are being performed.
#include <span>
#include <utility>
#include <variant>

#include <fmt/format.h>

#include "cluster/async/driver/asynchronous_loop.hpp"

namespace concerto {
namespace {

bool creates_block_version(ReplicaEffectKind kind) {
  using Kind = ReplicaEffectKind;
  return kind == Kind::kTookOver || kind == Kind::kReplace || kind == Kind::kMergeReceived ||
         kind == Kind::kMergeWritten || kind == Kind::kMergeSealed || kind == Kind::kMergeOpen;
}

}  // namespace

void AsynchronousLoop::perform_event(const std::function<void(AsynchronousEffects&)>& event,
                                     const ParsedReplicaMessage* received) {
  AsynchronousEffects out;
  is_performing_ = true;
  if (are_steps_allowed_ && !may_step()) {
    are_steps_allowed_ = false;
    node_.allow_steps(false, out);
  }
  event(out);
  for (const ReplicaEffect& effect : out.replica.list) {
    if (effect.kind == ReplicaEffectKind::kSend) {
      send(effect, out.replica.frontiers);
    } else {
      perform(effect, received);
    }
  }
  for (const auto& [peer, message] : out.sends) post(peer, mesh_type::kRun, encode_run_message(message));
  if (out.failure) outcome_.failure = out.failure;
  meter_.set_blocked(node_.phase() == RunPhase::kTraining && node_.waits_for().has_value());
  if (out.step) next_step_ = std::move(out.step);
  start_next_task();
  is_performing_ = false;
}

void AsynchronousLoop::dispatch_event(const std::function<void(AsynchronousEffects&)>& event,
                                      const ParsedReplicaMessage* received) {
  perform_event(event, received);
  for (; !deferred_.empty(); deferred_.pop_front()) {
    perform_event([this](AsynchronousEffects& out) { deferred_.front()(node_, out); }, nullptr);
  }
}

void AsynchronousLoop::submit_event(std::function<void(AsynchronousNode&, AsynchronousEffects&)> event) {
  if (is_performing_) return deferred_.push_back(std::move(event));
  dispatch_event([&](AsynchronousEffects& out) { event(node_, out); });
}

void AsynchronousLoop::perform(const ReplicaEffect& effect, const ParsedReplicaMessage* received) {
  switch (effect.kind) {
    case ReplicaEffectKind::kCompareDigest: {
      const bool is_equal = trainer_.digest(effect.block) == received->digest;
      submit_event([effect, is_equal](AsynchronousNode& node, AsynchronousEffects& out) {
        node.digest_compared(effect.peer, effect.block, effect.message.version, is_equal, out);
      });
      break;
    }
    case ReplicaEffectKind::kLostDeltas:
      if (run_.on_loss && std::exchange(reported_lost_deltas_, membership_epoch()) != membership_epoch()) {
        run_.on_loss(fmt::format(
            "the latest updates of rank {} to some items were lost with the workers that stored them", effect.peer));
      }
      break;
    case ReplicaEffectKind::kDamaged:
      fail(fmt::format("copies differ: block {} on rank {} does not match the version that rank {} published",
                       effect.block, effect.peer, self_),
           effect.peer, ErrorReason::kReplicasDiffer);
      break;
    default:
      if (!trainer_.perform(effect, received != nullptr ? received->body : std::span<const std::byte>{})) {
        return fail(fmt::format("received block {} with an unexpected length", effect.block), kNoRank);
      }
      for (RunService* service : run_.services) service->on_effect_performed(*this, effect);
      if (creates_block_version(effect.kind)) {
        meter_.published(effect.block, effect.message.version);
        log_version(effect.block);
      }
  }
}

void AsynchronousLoop::log_version(BlockId block) {
  if (run_.watch.versions == nullptr) return;
  const std::vector<float> state = trainer_.copy_state(block);
  std::span<const float> rest = state;
  const std::size_t floats = rest.size() / plan_.row_count(block);
  for (const RowRange rows : plan_.pieces(block)) {
    run_.watch.versions->add(plan_.blocks[block].table, rows, std::as_bytes(rest.first(rows.size() * floats)), floats);
    rest = rest.subspan(rows.size() * floats);
  }
}

}  // namespace concerto
