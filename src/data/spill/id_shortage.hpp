// The error for data with so many users and items that even a few bytes for each do not fit in memory.
#pragma once

#include <cstdint>
#include <string>

#include "data/spill/spill.hpp"

namespace concerto::spill {

class IdShortage : public MemoryShortage {
 public:
  IdShortage(std::uint64_t ids, std::uint64_t needed_bytes)
      : MemoryShortage("about " + std::to_string(ids) + " users and items", needed_bytes), ids_(ids) {}
  [[nodiscard]] std::uint64_t ids() const noexcept { return ids_; }

 private:
  std::uint64_t ids_;
};

}  // namespace concerto::spill
