// Tells the kernel's SIGKILL for want of memory from anybody else's: the control group counts those kills.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "concerto/base/control_groups.hpp"

namespace concerto {

class MemoryKills {
 public:
  /// `groups` as control_groups("memory") gives them, of version 1 or 2. Kills before now do not count.
  explicit MemoryKills(std::vector<ControlGroup> groups);
  /// For a process that SIGKILL has ended: the cause, with the least limit and the remedy, if there has been a kill
  /// that explains no other yet. Else empty, also where nothing can be read.
  [[nodiscard]] std::string explain_kill();
  /// Forgets the kills from before the last call: they have hit other processes of the group.
  void age();

 private:
  [[nodiscard]] std::uint64_t kills() const;

  std::vector<ControlGroup> groups_;
  std::uint64_t explained_;
  std::uint64_t aged_ = 0;  ///< kills at the last age()
};

}  // namespace concerto
