// How many summed row systems a step keeps on the device at a time: systems.cu works by it, memory.cpp predicts by it.
#pragma once

#include <cstdint>

namespace concerto::cuda {

/// `widest`: the device's widest_system().
[[nodiscard]] std::uint32_t systems_at_a_time(std::uint32_t rank, std::uint32_t widest) noexcept;

}  // namespace concerto::cuda
