// What sentinels say to each other (sentinel.hpp). Each message says what is so, and may be lost, doubled or late.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <variant>
#include <vector>

#include "concerto/base/ids.hpp"

namespace concerto {

/// Why a synchronization is forced, and what the alarm's value then is.
enum class AlarmCause : std::uint8_t {
  kNone,
  kDrift,      ///< of the farthest copy, while one has been beyond D for half of T
  kIndex,      ///< the consistency index
  kLoss,       ///< the share by which the loss is higher
  kRoundTrip,  ///< seconds; permits are over when they arrive
};

struct DriftAlarm {
  AlarmCause cause = AlarmCause::kNone;
  Rank rank = 0;  ///< that has the copies
  double value = 0.0;
};

struct Synchronization {
  DriftAlarm alarm;
  double seconds = 0.0;          ///< when it began, by the watcher's clock
  double mended_seconds = -1.0;  ///< from then until all copies were equal; negative: they have not been
  std::uint64_t number = 0;      ///< from 1, over all watchers
};

/// Of a reader: how are my copies of your blocks?
struct PermitQuestion {
  double asked_at = 0.0;  ///< by the reader's clock
};

struct PermitAnswer {
  double asked_at = 0.0;
  double held_seconds = 0.0;  ///< from the question's arrival to the answer
  double far_seconds = 0.0;   ///< so long before the answer, or since, each copy was within D
};

enum class SyncStage : std::uint8_t {
  kGo,
  kDrain,   ///< begin no step; done when none runs and all deltas are stable
  kSettle,  ///< done when all holders have what the rank owns
  kTurn,    ///< one rank steps without a permit, since nobody else changes anything; then as kDrain
};

/// Of the watcher.
struct SyncDirective {
  std::uint64_t serial = 0;  ///< rises under one record
  SyncStage stage = SyncStage::kGo;
  Rank turn = kNoRank;  ///< who has it, or had the last one
  Synchronization synchronization{};
};

/// To the watcher: the directive is done, or, under kGo, there is an alarm.
struct SyncReport {
  std::uint64_t serial = 0;
  DriftAlarm alarm{};
};

/// Of the watcher, without values: send your copies of the fixed sample. With values: here they are.
struct SampledCopies {
  std::uint32_t number = 0;
  double late_seconds = 0.0;  ///< the longest that a version of the sender's has been on its way
  std::vector<float> values{};
};

struct SentinelMessage {
  std::uint64_t record = 0;  ///< the epoch of the membership under which it is said
  std::variant<PermitQuestion, PermitAnswer, SyncDirective, SyncReport, SampledCopies> body;
};

/// For the network, and back; nothing for other bytes.
[[nodiscard]] std::vector<std::byte> encode_sentinel_message(const SentinelMessage& message);
[[nodiscard]] std::optional<SentinelMessage> parse_sentinel_message(std::span<const std::byte> bytes);

}  // namespace concerto
