// Runs long computations so that other Python threads keep running and Ctrl-C can interrupt them.
#pragma once

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <exception>
#include <functional>
#include <mutex>
#include <stop_token>
#include <thread>
#include <utility>

#include <nanobind/nanobind.h>

#include "interpreter.hpp"

namespace concerto::python {

/// Runs a function with the GIL on the thread that called `run_interruptibly`, and waits for it to finish. The function
/// is skipped once the work has been interrupted.
using RunInPython = std::function<void(const std::function<void()>&)>;

/// Runs `work(stop, in_python)` on a new thread, because the calling thread must stay free to handle Python's signals.
/// The caller must hold the GIL. It is released during the work, and reacquired every 50 ms to check for signals and to
/// call `look`. If either throws, the work is asked to stop, and the exception is rethrown once the work has ended.
inline void run_interruptibly(const std::function<void(const std::stop_token&, const RunInPython&)>& work,
                              const std::function<void()>& look) {
  using namespace std::chrono_literals;
  std::mutex mutex;
  std::condition_variable changed;
  bool has_ended = false;
  const std::function<void()>* errand = nullptr;
  const RunInPython in_python = [&](const std::function<void()>& function) {
    std::unique_lock lock(mutex);
    errand = &function;
    changed.notify_all();
    changed.wait(lock, [&] { return errand == nullptr; });
  };
  std::exception_ptr failure;
  std::exception_ptr interruption;
  const GilRelease without_lock;
  std::jthread worker([&](const std::stop_token& stop) {
    try {
      work(stop, in_python);
    } catch (...) {
      failure = std::current_exception();
    }
    const std::scoped_lock lock(mutex);
    has_ended = true;
    changed.notify_all();
  });
  const auto heed = [&](const std::function<void()>* function) {
    const nanobind::gil_scoped_acquire lock;
    try {
      if (PyErr_CheckSignals() != 0) throw nanobind::python_error();
      look();
      if (function != nullptr) (*function)();
    } catch (...) {
      interruption = std::current_exception();
    }
  };
  const std::stop_callback at_end(python_shutdown_token(), [&] { worker.request_stop(); });
  std::unique_lock lock(mutex);
  while (!has_ended) {
    changed.wait_for(lock, 50ms, [&] { return has_ended || errand != nullptr; });
    const std::function<void()>* const function = errand;
    lock.unlock();
    if (!interruption) heed(function);
    if (interruption) worker.request_stop();
    lock.lock();
    if (function != nullptr) errand = nullptr;
    changed.notify_all();
  }
  lock.unlock();
  worker.join();
  if (!interruption) heed(nullptr);  // Calls `look` once more, so that the last messages are delivered.
  if (interruption) std::rethrow_exception(interruption);
  if (failure) std::rethrow_exception(failure);
}

}  // namespace concerto::python
