// Counts the threads that run engine code without the GIL, so that the interpreter's shutdown can wait for them.
#include "interpreter.hpp"

#include <chrono>
#include <thread>

namespace concerto::python {
namespace {

int at_work = 0;  // The number of live `Unlocked` objects. Guarded by the GIL.
std::stop_source& end() {
  static std::stop_source source;
  return source;
}

}  // namespace

Unlocked::Unlocked() : state_((++at_work, PyEval_SaveThread())) {}

Unlocked::~Unlocked() {
  PyEval_RestoreThread(state_);
  --at_work;
}

std::stop_token end_of_python() {
  return end().get_token();
}

void finish_work() {
  end().request_stop();
  while (at_work > 0) {
    PyThreadState* const state = PyEval_SaveThread();
    std::this_thread::sleep_for(std::chrono::milliseconds(5));
    PyEval_RestoreThread(state);
  }
}

}  // namespace concerto::python
