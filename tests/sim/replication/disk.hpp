// A rank's disk. What is written to it is in flight, written but not synced, or durable; a crash keeps what is durable
// and any part of the rest. Beside the bytes stands what they were made from, for the oracle.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "base/random/rng.hpp"
#include "cluster/version.hpp"
#include "sim/replication/contents.hpp"
#include "sim/replication/scenario.hpp"

namespace concerto::sim {

struct DiskRecord {
  std::vector<std::byte> bytes;
  Version version;
  Contents contents;
  bool is_torn = false;
};

class Disk {
 public:
  Disk(const RankDisk& speed, std::size_t blocks) : speed_(speed), blocks_(blocks) {}

  [[nodiscard]] const RankDisk& speed() const noexcept { return speed_; }
  /// False: the one before is not durable yet.
  [[nodiscard]] bool write(BlockId block, DiskRecord record);
  void written(BlockId block) { blocks_[block].is_written = true; }
  const DiskRecord& synced(BlockId block);
  /// What is in flight is torn or lost; of what is written and not synced any part may be there.
  void crash(Random& random);
  /// The records that a process finds when it comes back, good or not. They are durable from here on.
  [[nodiscard]] std::vector<DiskRecord> found(BlockId block);
  void clear() { blocks_.assign(blocks_.size(), {}); }

  [[nodiscard]] const DiskRecord* durable(BlockId block) const {
    return blocks_[block].durable ? &*blocks_[block].durable : nullptr;
  }
  /// The newest that would be found after a crash that has been.
  [[nodiscard]] const DiskRecord* newest(BlockId block) const;

  std::uint64_t life = 0;   ///< of the machine: writes of an earlier one end nowhere
  bool has_failed = false;  ///< takes nothing more

 private:
  struct Slot {
    std::optional<DiskRecord> durable;
    std::optional<DiskRecord> next;  ///< takes the durable one's place when it is synced
    bool is_written = false;
  };
  RankDisk speed_;
  std::vector<Slot> blocks_;
};

/// Contents as bytes, for what a disk keeps.
[[nodiscard]] std::vector<std::byte> bytes_of(const Contents& contents);
/// And back; `bytes` becomes what follows. Of torn bytes whatever comes out.
[[nodiscard]] Contents contents_of(std::span<const std::byte>& bytes);

}  // namespace concerto::sim
