// Ctrl-C and SIGTERM as a stop request.
#pragma once

#include <atomic>
#include <chrono>
#include <csignal>
#include <optional>
#include <ostream>
#include <stop_token>
#include <thread>
#include <vector>

namespace concerto {

/// What each signal in a series asks for. Pure.
class StopWishes {
 public:
  enum class Answer { kStop, kNothingNew, kEndNow };
  /// A scheduler may signal a launcher and its ranks at once, and the launcher passes its signal on to the ranks: what
  /// comes within this time of the first is the same wish.
  static constexpr std::chrono::milliseconds kOneWish{200};
  [[nodiscard]] Answer take(std::chrono::steady_clock::time_point now) noexcept {
    if (!first_) {
      first_ = now;
      return Answer::kStop;
    }
    return now - *first_ < kOneWish ? Answer::kNothingNew : Answer::kEndNow;
  }

 private:
  std::optional<std::chrono::steady_clock::time_point> first_;
};

/// While it lives, the first SIGINT or SIGTERM requests a stop and says on `err` what that leaves; one that is another
/// wish (see above) ends the process at once with status 130. Construct it before threads of one's own. Afterwards both
/// signals end the process again, as by default.
class StopSignals {
 public:
  /// With `takes_hangups`, SIGHUP does not end the process, but is noted for take_hangup().
  explicit StopSignals(std::ostream& err, bool takes_hangups = false);
  ~StopSignals();
  StopSignals(const StopSignals&) = delete;
  StopSignals& operator=(const StopSignals&) = delete;
  /// What a stop leaves from now on; at first "nothing will be saved". `left` must outlive this object.
  void leaves(const char* left) { left_ = left; }
  /// For work that leaves nothing and does not look at the token, such as parsing or waiting for other ranks: if it
  /// still goes on kPatience after a stop was requested, the process ends with this error and status 130. Null: that
  /// work is over. `error` must outlive this object.
  void cuts_short(const char* error) { cut_short_ = error; }
  /// The exit status of a command that was stopped, and has saved a part of its work.
  static constexpr int kStoppedStatus = 4;
  /// Time to end by itself, for a rank that is about to say what is wrong.
  static constexpr std::chrono::milliseconds kPatience{1000};
  [[nodiscard]] std::stop_token token() const { return source_.get_token(); }
  /// Was it SIGTERM that requested the stop: a service's end, not a person's wish?
  [[nodiscard]] bool was_terminated() const noexcept { return was_terminated_; }
  /// Whether SIGHUP has arrived since the last call.
  [[nodiscard]] bool take_hangup() noexcept { return has_hangup_.exchange(false); }

 private:
  void watch();

  std::ostream& err_;
  std::vector<int> numbers_ = {SIGINT, SIGTERM};
  std::atomic<bool> has_hangup_ = false;
  std::atomic<bool> was_terminated_ = false;
  std::atomic<const char*> left_ = "nothing will be saved";
  std::atomic<const char*> cut_short_ = nullptr;
  std::stop_source source_;
  int signal_descriptor_ = -1;
  int end_descriptor_ = -1;
  std::thread watcher_;
};

}  // namespace concerto
