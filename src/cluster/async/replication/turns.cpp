// The order in which workers write a block (see turns.hpp).
#include "cluster/async/replication/turns.hpp"

#include <algorithm>
#include <optional>
#include <utility>

namespace concerto {

Turns::Turns(std::span<const Incarnation> founders, std::uint32_t blocks)
    : blocks_(blocks), founders_(founders.begin(), founders.end()) {
  const std::uint64_t count =
      std::max<std::uint64_t>(1, founders.size() - static_cast<std::uint64_t>(std::ranges::count(founders, 0U)));
  std::uint64_t founder = 0;
  std::uint64_t other = 0;
  for (const Incarnation life : founders) {
    const std::uint64_t halves = life != 0 ? 2 * founder++ : 2 * (other++ % count) + 1;
    // Rounded up, so that the end of the matrix falls on a step boundary if a sweep is divided evenly.
    const std::uint64_t start = (blocks * halves + 2 * count - 1) / (2 * count);
    starts_.push_back(start < blocks ? static_cast<std::uint32_t>(start) : 0);
  }
}

bool Turns::is_in_line(Rank rank, const FrontierEntry& entry) const noexcept {
  return entry.sequence != kRetired && (entry.incarnation != 0 || founders_[rank] != 0);
}

Rank Turns::next_writer(std::uint32_t place, std::span<const FrontierEntry> frontier) const noexcept {
  Rank next = kNoRank;
  std::pair<SweepClock, std::uint32_t> earliest;
  for (Rank r = 0; r < starts_.size(); ++r) {
    if (!is_in_line(r, frontier[r])) continue;
    const std::pair arrival(frontier[r].clock, (place + blocks_ - starts_[r]) % blocks_);
    if (next == kNoRank || arrival < earliest) {
      next = r;
      earliest = arrival;
    }
  }
  return next;
}

bool Turns::is_between_sweeps(std::span<const FrontierEntry> frontier) const noexcept {
  std::optional<SweepClock> common;
  for (Rank r = 0; r < starts_.size(); ++r) {
    if (!is_in_line(r, frontier[r])) continue;
    if (common && *common != frontier[r].clock) return false;
    common = frontier[r].clock;
  }
  return true;
}

std::uint32_t Turns::longest_step(Rank writers) const noexcept {
  if (writers <= 1) return blocks_;
  return (blocks_ + 2 * writers - 1) / (2 * writers);
}

}  // namespace concerto
