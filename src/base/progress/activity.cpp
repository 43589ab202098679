// Tracks the CPU-time clocks of the working threads (see activity.hpp).
#include "base/progress/activity.hpp"

#include <array>
#include <atomic>
#include <ctime>
#include <map>
#include <mutex>
#include <utility>

#include <pthread.h>

namespace concerto {
namespace {

// NOLINTBEGIN(cppcoreguidelines-avoid-non-const-global-variables): This state describes the whole process.
std::atomic<std::uint64_t> noted_progress{0};
std::atomic<int> owed_works{0};
std::atomic<int> opaque_waits{0};
thread_local int working_depth = 0;
// NOLINTEND(cppcoreguidelines-avoid-non-const-global-variables)

struct WorkingClocks {
  std::mutex mutex;
  std::map<clockid_t, std::pair<time_t, long>> last_readings;
};

/// Returns the process-wide clocks. They are never destroyed, because a thread pool may outlive static objects.
WorkingClocks& working_clocks() {
  static WorkingClocks* const clocks = [] {
    const auto unlock = [] { working_clocks().mutex.unlock(); };
    (void)pthread_atfork([] { working_clocks().mutex.lock(); }, unlock, unlock);
    alignas(WorkingClocks) static std::array<std::byte, sizeof(WorkingClocks)> room;
    return new (room.data()) WorkingClocks;  // NOLINT(cppcoreguidelines-owning-memory)
  }();
  return *clocks;
}

clockid_t clock_of_this_thread() {
  clockid_t clock{};
  (void)pthread_getcpuclockid(pthread_self(), &clock);
  return clock;
}

}  // namespace

std::uint64_t progress_counter() {
  const std::scoped_lock lock(working_clocks().mutex);
  for (auto& [clock, last] : working_clocks().last_readings) {
    timespec time{};
    (void)clock_gettime(clock, &time);
    const std::pair reading{time.tv_sec, time.tv_nsec};
    if (std::exchange(last, reading) != reading) note_progress();
  }
  if (opaque_waits > 0) note_progress();
  return noted_progress;
}

bool is_progress_expected() noexcept {
  return owed_works > 0;
}

void note_progress() noexcept {
  ++noted_progress;
}

WorkingThread::WorkingThread() {
  ++working_depth;
  try {
    const std::scoped_lock lock(working_clocks().mutex);
    working_clocks().last_readings.try_emplace(clock_of_this_thread());
  } catch (const std::bad_alloc&) {
    // Do not throw, because nothing could catch an exception at the start of a thread. The thread's work will report
    // the lack of memory.
    return;
  }
}

WorkingThread::~WorkingThread() {
  const std::scoped_lock lock(working_clocks().mutex);
  if (--working_depth == 0) working_clocks().last_readings.erase(clock_of_this_thread());
  note_progress();
}

AwaitedWork::AwaitedWork() {
  ++owed_works;
}

AwaitedWork::~AwaitedWork() {
  --owed_works;
}

PeerWait::PeerWait() noexcept {
  --owed_works;
}

PeerWait::~PeerWait() {
  ++owed_works;
}

OpaqueWait::OpaqueWait() noexcept {
  if (working_depth > 0) ++opaque_waits;
}

OpaqueWait::~OpaqueWait() {
  if (working_depth > 0) --opaque_waits;
}

}  // namespace concerto
