// Tracks whether this process is making progress, for the heartbeats of a worker.
//
// Progress is measured by the CPU time of the threads that do the work. This time increases during any computation and
// with every completed read or write, so long operations do not have to report anything. It stops increasing in a
// deadlock or if a disk hangs.
#pragma once

#include <cstdint>

namespace concerto {

/// Returns a counter that never decreases. It increases whenever a thread marked by `WorkingThread` has used CPU time.
[[nodiscard]] std::uint64_t progress_counter();
/// Returns whether other workers are waiting for this process, so that `progress_counter` is expected to increase.
[[nodiscard]] bool is_progress_expected() noexcept;
/// Reports progress directly, whether or not it took processor time.
void note_progress() noexcept;

/// Counts the calling thread's CPU time as progress for the lifetime of this object. The threads of a thread pool
/// always count.
class WorkingThread {
 public:
  WorkingThread();
  ~WorkingThread();
  WorkingThread(const WorkingThread&) = delete;
  WorkingThread& operator=(const WorkingThread&) = delete;
};

/// Marks the calling thread as doing work that other workers are waiting for, for the lifetime of this object.
class AwaitedWork {
 public:
  AwaitedWork();
  ~AwaitedWork();
  AwaitedWork(const AwaitedWork&) = delete;
  AwaitedWork& operator=(const AwaitedWork&) = delete;

 private:
  WorkingThread thread_;
};

/// Suspends an `AwaitedWork` while its thread waits for other workers.
class PeerWait {
 public:
  PeerWait() noexcept;
  ~PeerWait();
  PeerWait(const PeerWait&) = delete;
  PeerWait& operator=(const PeerWait&) = delete;
};

/// Marks a wait whose progress cannot be observed, such as fsync, for the lifetime of this object. If the thread is
/// marked by `WorkingThread`, the wait counts as progress.
class OpaqueWait {
 public:
  OpaqueWait() noexcept;
  ~OpaqueWait();
  OpaqueWait(const OpaqueWait&) = delete;
  OpaqueWait& operator=(const OpaqueWait&) = delete;
};

}  // namespace concerto
