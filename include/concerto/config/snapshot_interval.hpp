// What output.snapshot_every means.
#pragma once

#include <cstdint>
#include <string>

namespace concerto {

/// One of the two is above 0.
struct SnapshotInterval {
  std::uint32_t epochs = 0;
  double seconds = 0.0;
};

/// "5" is epochs; "60s" is a time as parse_duration reads it. Error{kBadInput} for anything else.
[[nodiscard]] SnapshotInterval parse_snapshot_interval(const std::string& text);

}  // namespace concerto
