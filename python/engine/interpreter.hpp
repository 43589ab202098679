// Releases the GIL while the engine works, so that other Python threads can run, and makes the interpreter's shutdown
// wait for such work.
#pragma once

#include <stop_token>

#include <nanobind/nanobind.h>

namespace concerto::python {

/// Releases the GIL for its lifetime, and registers the thread so that `finish_work` waits for it. Without that wait,
/// the interpreter's shutdown would terminate the thread inside C++ code, which aborts the process.
class Unlocked {
 public:
  Unlocked();
  ~Unlocked();
  Unlocked(const Unlocked&) = delete;
  Unlocked& operator=(const Unlocked&) = delete;

 private:
  PyThreadState* state_;
};

/// Returns a token on which a stop is requested when the interpreter shuts down.
[[nodiscard]] std::stop_token end_of_python();

/// Requests a stop on `end_of_python` and waits until no thread is inside an `Unlocked` scope. Call it once, at
/// interpreter exit, with the GIL held.
void finish_work();

/// Runs `work` without the GIL.
template <class Work>
auto unlocked(const Work& work) {
  const Unlocked without_lock;
  return work();
}

}  // namespace concerto::python
