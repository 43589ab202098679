// Holds state that all S3 requests of the process share, protected by a lock.
#pragma once

#include <mutex>

#include <pthread.h>

namespace concerto::arrow_module {

/// Gives access to the process-wide instance of `State`, and holds its lock for the lifetime of this object. The lock
/// is safe across fork. The instance is never destroyed, because threads may use it while the process exits.
template <typename State>
class ProcessWide {
 public:
  State& operator*() const {
    static auto* const state = new State;  // NOLINT(*-owning-memory)
    return *state;
  }
  State* operator->() const { return &**this; }

 private:
  static std::mutex& mutex() {
    static std::mutex only;
    [[maybe_unused]] static const int survives_fork =
        pthread_atfork([] { only.lock(); }, [] { only.unlock(); }, [] { only.unlock(); });
    return only;
  }

  std::scoped_lock<std::mutex> lock_{mutex()};
};

}  // namespace concerto::arrow_module
