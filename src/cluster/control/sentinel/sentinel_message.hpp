// The messages that sentinels exchange (see sentinel.hpp, which also defines the limits D and T). Each message
// describes a state rather than an event, so it may be lost, duplicated or delayed.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <variant>
#include <vector>

#include "concerto/base/ids.hpp"

namespace concerto {

/// The reason for a forced synchronization. It determines the meaning of `DriftAlarm::value`.
enum class AlarmCause : std::uint8_t {
  kNone,
  /// A replica has exceeded `max_drift` for half of `within_seconds`. The value is the largest drift of such a replica.
  kDrift,
  kIndex,  ///< The consistency index is too low. The value is the index.
  kLoss,   ///< The sampled loss is too high on a worker's replicas. The value is the relative increase.
  /// The owners' confirmations of low drift expire before they arrive. The value is the round-trip time in seconds.
  kRoundTrip,
};

struct DriftAlarm {
  AlarmCause cause = AlarmCause::kNone;
  Rank rank = 0;  ///< The worker that holds the affected replicas.
  double value = 0.0;
};

struct Synchronization {
  DriftAlarm alarm;
  double seconds = 0.0;  ///< The start time, on the clock of the worker that directs the synchronization.
  /// The time from the start until all replicas were equal. Negative if they have not become equal.
  double mended_seconds = -1.0;
  std::uint64_t number = 0;  ///< Counts the run's synchronizations from 1, even if different workers direct them.
};

/// A reader's request for an owner to confirm that the reader's replicas of the owner's blocks are within `max_drift`.
struct PermitQuestion {
  double asked_at = 0.0;  ///< The time of the request on the reader's clock.
};

struct PermitAnswer {
  double asked_at = 0.0;
  double held_seconds = 0.0;  ///< The time from the arrival of the question to the answer.
  /// Each replica was within `max_drift` this long before the answer, or at some later time.
  double far_seconds = 0.0;
};

enum class SyncStage : std::uint8_t {
  kGo,
  kDrain,   ///< Begin no steps. A worker is done when no step is running and all its deltas are stable.
  kSettle,  ///< A worker is done when all replica holders have the current versions of its blocks.
  /// One worker runs steps without having its drift confirmed, since no other worker changes anything. Afterwards, all
  /// workers behave as in `kDrain`.
  kTurn,
};

/// An instruction to all workers from the member that directs forced synchronizations (`Sentinel::watcher()`).
struct SyncDirective {
  std::uint64_t serial = 0;  ///< Increases with each directive under the same `Membership`.
  SyncStage stage = SyncStage::kGo;
  Rank turn = kNoRank;  ///< The worker whose turn it is, or that had the last turn.
  Synchronization synchronization{};
};

/// A worker's reply that it has carried out a `SyncDirective`. In stage `kGo`, it reports a drift alarm instead.
struct SyncReport {
  std::uint64_t serial = 0;
  DriftAlarm alarm{};
};

/// If `values` is empty, a request for a worker's copies of the rows that are sampled to compare replicas. Otherwise,
/// the reply with these copies.
struct SampledCopies {
  std::uint32_t number = 0;
  double late_seconds = 0.0;  ///< The age of the sender's oldest version that some peer has not yet acknowledged.
  std::vector<float> values{};
};

struct SentinelMessage {
  std::uint64_t record = 0;  ///< The epoch of the `Membership` under which the message was sent.
  std::variant<PermitQuestion, PermitAnswer, SyncDirective, SyncReport, SampledCopies> body;
};

/// Encodes a message for the network, and parses it. Parsing returns nullopt if the bytes are malformed.
[[nodiscard]] std::vector<std::byte> encode_sentinel_message(const SentinelMessage& message);
[[nodiscard]] std::optional<SentinelMessage> parse_sentinel_message(std::span<const std::byte> bytes);

}  // namespace concerto
