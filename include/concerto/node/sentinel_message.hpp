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
  kDrift,      ///< A replica has exceeded D for half of T. The value is the largest drift of such a replica.
  kIndex,      ///< The consistency index is too low. The value is the index.
  kLoss,       ///< The sampled loss is too high on a worker's replicas. The value is the relative increase.
  kRoundTrip,  ///< Permits expire before they arrive. The value is the round-trip time in seconds.
};

struct DriftAlarm {
  AlarmCause cause = AlarmCause::kNone;
  Rank rank = 0;  ///< The worker that holds the affected replicas.
  double value = 0.0;
};

struct Synchronization {
  DriftAlarm alarm;
  double seconds = 0.0;  ///< The start time on the watcher's clock.
  /// The time from the start until all replicas were equal. Negative if they have not become equal.
  double mended_seconds = -1.0;
  std::uint64_t number = 0;  ///< Counts from 1, and continues when the watcher changes.
};

/// A reader's request for an owner to confirm that the reader's replicas of the owner's blocks are within D.
struct PermitQuestion {
  double asked_at = 0.0;  ///< The time of the request on the reader's clock.
};

struct PermitAnswer {
  double asked_at = 0.0;
  double held_seconds = 0.0;  ///< The time from the arrival of the question to the answer.
  double far_seconds = 0.0;   ///< Each replica was within D this long before the answer, or at some later time.
};

enum class SyncStage : std::uint8_t {
  kGo,
  kDrain,   ///< Begin no steps. A worker is done when no step is running and all its deltas are stable.
  kSettle,  ///< A worker is done when all replica holders have the current versions of its blocks.
  /// One worker runs steps without a permit, since no other worker changes anything. Then all drain as in `kDrain`.
  kTurn,
};

/// The watcher's instruction to all workers.
struct SyncDirective {
  std::uint64_t serial = 0;  ///< Increases with each directive under the same `Membership`.
  SyncStage stage = SyncStage::kGo;
  Rank turn = kNoRank;  ///< The worker whose turn it is, or that had the last turn.
  Synchronization synchronization{};
};

/// Tells the watcher that a directive has been carried out or, in stage `kGo`, that there is an alarm.
struct SyncReport {
  std::uint64_t serial = 0;
  DriftAlarm alarm{};
};

/// With empty `values`, the watcher's request for a worker's copies of the fixed sample's rows. Otherwise, the reply.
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
