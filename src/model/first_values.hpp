// Multithreaded random initialization of a factor matrix.
#pragma once

#include <cstdint>

#include "concerto/model/factors.hpp"

#include "base/thread_pool.hpp"

namespace concerto {

/// Fills `table` with random factors in parallel. The values equal those of `initialize` in factors.hpp for any number
/// of threads.
void initialize(FactorTable& table, Side side, std::uint64_t seed, double stddev, ThreadPool& pool);

}  // namespace concerto
