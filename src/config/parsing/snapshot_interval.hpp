// The interval between checkpoints, as set by `output.checkpoint_every`.
#pragma once

#include <cstdint>
#include <string>

namespace concerto {

/// An interval in either epochs or seconds. Exactly one of the fields is positive.
struct SnapshotInterval {
  std::uint32_t epochs = 0;
  double seconds = 0.0;
};

/// Parses a number of epochs, such as "5", or a duration for `parse_duration`, such as "60s". Throws Error{kBadInput}
/// for anything else.
[[nodiscard]] SnapshotInterval parse_snapshot_interval(const std::string& text);

}  // namespace concerto
