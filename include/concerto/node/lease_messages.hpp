// What ranks say about leases: how long their work takes, and which blocks move.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/base/ids.hpp"
#include "concerto/replication/membership.hpp"

namespace concerto {

/// From a rank to the coordinator. One that is lost only delays a decision.
struct SpeedReport {
  std::uint64_t record = 0;  ///< the membership whose blocks were worked on
  Side table = Side::kItems;
  double seconds = 0.0;      ///< in steps, for one pass over the rank's blocks of the table; positive
  bool is_estimate = false;  ///< from the first steps of the run
  friend bool operator==(const SpeedReport&, const SpeedReport&) = default;
};

/// The order of a kLeased roster.
struct LeaseOrder {
  std::vector<LeaseMove> moves;
  SweepClock sweep = 0;  ///< that the coordinator was in
  double seconds = 0.0;  ///< since training began
  friend bool operator==(const LeaseOrder&, const LeaseOrder&) = default;
};

/// As they travel, and back; nothing for other bytes.
[[nodiscard]] std::vector<std::byte> encode_speed_report(const SpeedReport& report);
[[nodiscard]] std::optional<SpeedReport> parse_speed_report(std::span<const std::byte> bytes);
[[nodiscard]] std::string encode_lease_order(const LeaseOrder& order);
[[nodiscard]] std::optional<LeaseOrder> parse_lease_order(std::string_view bytes);

}  // namespace concerto
