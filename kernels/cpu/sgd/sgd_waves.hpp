// Groups the SGD updates of a block into waves that can be applied at the same time. Private to kernels/cpu.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "sgd/sgd_kernel.hpp"

namespace concerto::cpu {

/// Reorders a block's interactions into waves of up to `kSgdWave` that share no user or item, and returns the sizes of
/// the waves. The input must be grouped by user, and its items must lie in `items`. The interactions of each user and
/// item keep their order, so the result of SGD does not change. Takes linear time, and about 18 bytes of scratch memory
/// per interaction.
[[nodiscard]] std::vector<std::uint8_t> order_in_waves(std::span<SgdEntry> entries, RowRange items);

}  // namespace concerto::cpu
