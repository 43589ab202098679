// See simulated_pool.hpp. Like the real pool, it gives the next task to the worker that is free first.
#include "simulated_pool.hpp"

#include <algorithm>
#include <ctime>
#include <mutex>
#include <numeric>
#include <utility>
#include <vector>

#include "base/thread_pool.hpp"

namespace concerto {
namespace {

/// Adds to the sums of all pools and returns them. `takes` resets them.
bench::LoopTimes add_loop_times(bench::LoopTimes more, bool takes) {
  static std::mutex mutex;
  static bench::LoopTimes sums;
  const std::lock_guard lock(mutex);
  sums = {sums.work + more.work, sums.makespans + more.makespans};
  return takes ? std::exchange(sums, {}) : sums;
}

double thread_seconds() {
  timespec now{};
  (void)::clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
  return static_cast<double>(now.tv_sec) + 1e-9 * static_cast<double>(now.tv_nsec);
}

}  // namespace

bench::LoopTimes bench::take_loop_times() {
  return add_loop_times({}, true);
}

struct ThreadPool::State {
  unsigned threads;
};

ThreadPool::ThreadPool(unsigned threads) : state_(std::make_unique<State>(State{std::max(threads, 1U)})) {}

ThreadPool::~ThreadPool() = default;

unsigned ThreadPool::size() const noexcept {
  return state_->threads;
}

// NOLINTNEXTLINE(readability-make-member-function-const): the declaration is that of the real pool
void ThreadPool::parallel_for(std::size_t count, std::size_t grain,
                              const std::function<void(std::size_t, std::size_t, unsigned)>& body) {
  grain = std::max<std::size_t>(grain, 1);
  std::vector<double> busy(size());
  for (std::size_t begin = 0; begin < count; begin += grain) {
    const auto free = std::ranges::min_element(busy);
    const double before = thread_seconds();
    body(begin, std::min(count, begin + grain), static_cast<unsigned>(free - busy.begin()));
    *free += thread_seconds() - before;
  }
  (void)add_loop_times({std::accumulate(busy.begin(), busy.end(), 0.0), std::ranges::max(busy)}, false);
}

void ThreadPool::run_on_all(const std::function<void(unsigned)>& body) {
  parallel_for(size(), 1, [&](std::size_t worker, std::size_t, unsigned) { body(static_cast<unsigned>(worker)); });
}

unsigned usable_processors() noexcept {
  return 1;
}

}  // namespace concerto
