// Whether this process is making progress, for the heartbeats of a worker.
//
// Progress is the processor time of the threads that do the work. It rises during any computation and with every read
// or write that returns, so no long step has to report anything. It stands still in a deadlock or on a hanging disk.
#pragma once

#include <cstdint>

namespace concerto {

/// A counter that never falls, and changes whenever a working thread has run.
[[nodiscard]] std::uint64_t work_done();
/// Whether other workers depend on `work_done` to rise.
[[nodiscard]] bool is_work_owed() noexcept;
/// Reports progress that takes no processor time, such as that of a GPU.
void note_progress() noexcept;

/// Makes the calling thread a working thread for the lifetime of this object. The threads of a pool always are.
class WorkingThread {
 public:
  WorkingThread();
  ~WorkingThread();
  WorkingThread(const WorkingThread&) = delete;
  WorkingThread& operator=(const WorkingThread&) = delete;
};

/// A working thread for which other workers are waiting.
class OwedWork {
 public:
  OwedWork();
  ~OwedWork();
  OwedWork(const OwedWork&) = delete;
  OwedWork& operator=(const OwedWork&) = delete;

 private:
  WorkingThread thread_;
};

/// Suspends an OwedWork while it waits for other workers.
class PeerWait {
 public:
  PeerWait() noexcept;
  ~PeerWait();
  PeerWait(const PeerWait&) = delete;
  PeerWait& operator=(const PeerWait&) = delete;
};

/// Covers a wait whose progress cannot be observed, such as fsync. On a working thread, it counts as progress.
class OpaqueWait {
 public:
  OpaqueWait() noexcept;
  ~OpaqueWait();
  OpaqueWait(const OpaqueWait&) = delete;
  OpaqueWait& operator=(const OpaqueWait&) = delete;
};

}  // namespace concerto
