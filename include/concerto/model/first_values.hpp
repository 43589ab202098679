// The random start of a factor table, drawn by several threads.
#pragma once

#include <cstdint>

#include "concerto/base/thread_pool.hpp"
#include "concerto/model/factors.hpp"

namespace concerto {

/// The values of `initialize` in factors.hpp, for any number of threads.
void initialize(FactorTable& table, Side side, std::uint64_t seed, double stddev, ThreadPool& pool);

}  // namespace concerto
