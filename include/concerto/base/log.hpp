// A logging interface that lets any component report progress and warnings without knowing where they are shown.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <utility>

namespace concerto {

enum class LogLevel : std::uint8_t { kInfo, kWarning };

/// Passes each line to a callback on the calling thread. Without a callback, lines are discarded.
class Log {
 public:
  using Callback = std::function<void(LogLevel level, const std::string& line)>;

  Log() = default;
  explicit Log(Callback callback) : callback_(std::move(callback)) {}
  void info(const std::string& line) const { tell(LogLevel::kInfo, line); }
  void warn(const std::string& line) const { tell(LogLevel::kWarning, line); }

 private:
  void tell(LogLevel level, const std::string& line) const {
    if (callback_) callback_(level, line);
  }
  Callback callback_;
};

}  // namespace concerto
