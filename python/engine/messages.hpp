// Carries the engine's log to Python, where warnings become ConcertoWarning.
#pragma once

#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include <nanobind/nanobind.h>

#include "concerto/base/log.hpp"

#include "interpreter.hpp"

namespace concerto::python {

class BufferedLog {
 public:
  /// Returns a log that buffers its lines in this object. It may be used from any thread, without the GIL.
  [[nodiscard]] Log log() {
    return Log([this](LogLevel level, const std::string& line) {
      const std::scoped_lock lock(mutex_);
      lines_.emplace_back(level, line);
    });
  }

  /// Forwards the lines logged since the last call to Python. The caller must hold the GIL. Throws if Python's warning
  /// filter turns a warning into an error.
  void forward_to_python() {
    std::unique_lock lock(mutex_);
    const auto lines = std::exchange(lines_, {});
    lock.unlock();
    for (const auto& [level, line] : lines) {
      nanobind::module_::import_("concerto_mf._messages")
          .attr("tell")(level == LogLevel::kWarning, nanobind::bytes(line.data(), line.size()));
    }
  }

 private:
  std::mutex mutex_;
  std::vector<std::pair<LogLevel, std::string>> lines_;
};

/// Runs `work(log)` without the GIL, forwards its log messages to Python, and returns its result.
template <class Work>
auto run_with_log(const Work& work) {
  BufferedLog messages;
  auto result = without_gil([&] { return work(messages.log()); });
  messages.forward_to_python();
  return result;
}

}  // namespace concerto::python
