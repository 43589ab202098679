// Releases the GIL while the engine works, so that other Python threads can run, and makes the interpreter's shutdown
// wait for such work.
#pragma once

#include <stop_token>

#include <nanobind/nanobind.h>

namespace concerto::python {

/// Releases the GIL for its lifetime, and registers the thread so that `stop_and_await_work` waits for it. Without that
/// wait, the interpreter's shutdown would terminate the thread inside C++ code, which aborts the process.
class GilRelease {
 public:
  GilRelease();
  ~GilRelease();
  GilRelease(const GilRelease&) = delete;
  GilRelease& operator=(const GilRelease&) = delete;

 private:
  PyThreadState* state_;
};

/// Returns a token on which a stop is requested when the interpreter shuts down.
[[nodiscard]] std::stop_token python_shutdown_token();

/// Requests a stop on `python_shutdown_token` and waits until no thread is inside a `GilRelease` scope. Call it once,
/// at interpreter exit, with the GIL held.
void stop_and_await_work();

/// Runs `work` without the GIL.
template <class Work>
auto without_gil(const Work& work) {
  const GilRelease without_lock;
  return work();
}

}  // namespace concerto::python
