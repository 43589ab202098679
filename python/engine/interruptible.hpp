// Long work beside a Python that lives on: other threads run, and Ctrl-C ends it.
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

/// Has the thread that called run_interruptibly run a function with the GIL, and waits for it. The function is skipped
/// once the work has been interrupted.
using InPython = std::function<void(const std::function<void()>&)>;

/// Calls `work(stop, in_python)` in a thread of its own, since signals reach Python in the calling one. That one has
/// the GIL here, lets it go, and takes it some times a second to look at signals and to call `look`. What either raises
/// stops the work and is raised here once it has ended.
inline void run_interruptibly(const std::function<void(const std::stop_token&, const InPython&)>& work,
                              const std::function<void()>& look) {
  using namespace std::chrono_literals;
  std::mutex mutex;
  std::condition_variable changed;
  bool has_ended = false;
  const std::function<void()>* errand = nullptr;
  const InPython in_python = [&](const std::function<void()>& function) {
    std::unique_lock lock(mutex);
    errand = &function;
    changed.notify_all();
    changed.wait(lock, [&] { return errand == nullptr; });
  };
  std::exception_ptr failure;
  std::exception_ptr interruption;
  const Unlocked without_lock;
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
  const std::stop_callback at_end(end_of_python(), [&] { worker.request_stop(); });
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
  if (!interruption) heed(nullptr);  // The last messages are told too.
  if (interruption) std::rethrow_exception(interruption);
  if (failure) std::rethrow_exception(failure);
}

}  // namespace concerto::python
