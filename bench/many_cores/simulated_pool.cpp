// See simulated_pool.hpp. Like the real pool, it gives the next task to the worker that is free first.
#include "simulated_pool.hpp"

#include <algorithm>
#include <ctime>
#include <mutex>
#include <numeric>
#include <utility>
#include <vector>

#include "concerto/base/thread_pool.hpp"

namespace concerto {
namespace {

std::mutex times_mutex;
bench::LoopTimes loop_times;

double thread_seconds() {
  timespec now{};
  (void)::clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
  return static_cast<double>(now.tv_sec) + 1e-9 * static_cast<double>(now.tv_nsec);
}

}  // namespace

bench::LoopTimes bench::take_loop_times() {
  const std::lock_guard lock(times_mutex);
  return std::exchange(loop_times, {});
}

struct ThreadPool::State {
  unsigned threads;
};

ThreadPool::ThreadPool(unsigned threads) : state_(std::make_unique<State>(State{std::max(threads, 1U)})) {}

ThreadPool::~ThreadPool() = default;

unsigned ThreadPool::size() const noexcept {
  return state_->threads;
}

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
  const std::lock_guard lock(times_mutex);
  loop_times.work += std::accumulate(busy.begin(), busy.end(), 0.0);
  loop_times.makespans += std::ranges::max(busy);
}

void ThreadPool::run_on_all(const std::function<void(unsigned)>& body) {
  parallel_for(size(), 1, [&](std::size_t worker, std::size_t, unsigned) { body(static_cast<unsigned>(worker)); });
}

unsigned usable_processors() noexcept {
  return 1;
}

}  // namespace concerto
