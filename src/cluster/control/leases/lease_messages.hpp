// The messages of load balancing, which say how long a worker's passes take and which blocks move.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/base/ids.hpp"

#include "cluster/async/replication/membership.hpp"

namespace concerto {

/// A worker's report to the coordinator. A lost report only delays a decision.
struct SpeedReport {
  std::uint64_t record = 0;  ///< The epoch of the `Membership` under which the time was measured.
  Side table = Side::kItems;
  double seconds = 0.0;  ///< The time spent in steps for one pass over the worker's blocks of `table`. It is positive.
  bool is_estimate = false;  ///< Whether the time is extrapolated from the first steps of the run.
  friend bool operator==(const SpeedReport&, const SpeedReport&) = default;
};

/// The block moves that a `kLeased` membership view stores in `Roster::order`.
struct LeaseOrder {
  std::vector<LeaseMove> moves;
  SweepClock sweep = 0;  ///< The epoch that the coordinator was in, as users count epochs.
  double seconds = 0.0;  ///< The time since training began.
  friend bool operator==(const LeaseOrder&, const LeaseOrder&) = default;
};

/// These functions encode and parse the messages. Parsing returns nullopt if the bytes are malformed.
[[nodiscard]] std::vector<std::byte> encode_speed_report(const SpeedReport& report);
[[nodiscard]] std::optional<SpeedReport> parse_speed_report(std::span<const std::byte> bytes);
[[nodiscard]] std::string encode_lease_order(const LeaseOrder& order);
[[nodiscard]] std::optional<LeaseOrder> parse_lease_order(std::string_view bytes);

}  // namespace concerto
