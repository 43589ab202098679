// Counts the threads that run engine code without the GIL, so that the interpreter's shutdown can wait for them.
#include "interpreter.hpp"

#include <chrono>
#include <thread>

namespace concerto::python {
namespace {

int active_call_count = 0;  // The number of live `GilRelease` objects. Guarded by the GIL.
std::stop_source& shutdown_source() {
  static std::stop_source source;
  return source;
}

}  // namespace

GilRelease::GilRelease() : state_((++active_call_count, PyEval_SaveThread())) {}

GilRelease::~GilRelease() {
  PyEval_RestoreThread(state_);
  --active_call_count;
}

std::stop_token python_shutdown_token() {
  return shutdown_source().get_token();
}

void stop_and_await_work() {
  shutdown_source().request_stop();
  while (active_call_count > 0) {
    PyThreadState* const state = PyEval_SaveThread();
    std::this_thread::sleep_for(std::chrono::milliseconds(5));
    PyEval_RestoreThread(state);
  }
}

}  // namespace concerto::python
