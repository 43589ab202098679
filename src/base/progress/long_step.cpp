// Tracks long-running steps and logs their progress (see long_step.hpp).
#include "base/progress/long_step.hpp"

#include <algorithm>
#include <condition_variable>
#include <mutex>
#include <system_error>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "base/progress/activity.hpp"

namespace concerto {
namespace {

// NOLINTBEGIN(cppcoreguidelines-avoid-non-const-global-variables): This state describes the whole process.
std::atomic<bool> are_steps_shown{false};
std::mutex steps_mutex;
std::vector<LongStep*> steps_under_way;
// NOLINTEND(cppcoreguidelines-avoid-non-const-global-variables)

std::string rough_duration(double seconds) {
  return seconds < 120.0 ? fmt::format("{:.0f} s", std::max(seconds, 1.0)) : fmt::format("{:.0f} min", seconds / 60.0);
}

}  // namespace

LongStep::LongStep(std::string name, std::string advice)
    : name_(std::move(name)), advice_(std::move(advice)), is_listed_(are_steps_shown) {
  if (!is_listed_) return;
  const std::scoped_lock lock(steps_mutex);
  steps_under_way.push_back(this);
}

LongStep::~LongStep() {
  if (!is_listed_) return;
  const std::scoped_lock lock(steps_mutex);
  std::erase(steps_under_way, this);
}

void LongStep::set_progress(double fraction) noexcept {
  fraction_ = fraction;
  note_progress();
}

StepLog::StepLog(const Log& log, std::chrono::milliseconds interval) : interval_(interval) {
  const auto show = [this, &log](const std::stop_token& stop) {
    std::mutex mutex;
    std::condition_variable_any stopped;
    std::unique_lock lock(mutex);
    while (!stopped.wait_for(lock, stop, interval_ / 10, [&stop] { return stop.stop_requested(); })) {
      if (const std::string line = next_line(); !line.empty()) log.info(line);
    }
  };
  try {
    thread_ = std::jthread(show);
    are_steps_shown = true;
  } catch (const std::system_error&) {
    // The logging thread could not be started. Continue without progress lines, since the work may need no extra
    // thread.
    are_steps_shown = false;
  }
}

StepLog::~StepLog() {
  are_steps_shown = false;
}

std::string StepLog::next_line() {
  constexpr int kIntervalsOfLongStep = 6;
  using Seconds = std::chrono::duration<double>;
  const std::scoped_lock lock(steps_mutex);
  if (steps_under_way.empty()) return {};
  LongStep& step = *steps_under_way.front();
  const auto now = LongStep::Clock::now();
  const Seconds age = now - step.began_;
  if (now - step.shown_ < std::max<Seconds>(interval_, age / 5)) return {};
  step.shown_ = now;
  const double fraction = step.fraction_;
  if (fraction <= 0.0 || fraction >= 1.0) return fmt::format("{}: {} so far", step.name_, rough_duration(age.count()));
  const Seconds total = age / fraction;
  std::string line = fmt::format("{}: {:.0f}% done, about {} left", step.name_, 100.0 * fraction,
                                 rough_duration((total - age).count()));
  if (total > kIntervalsOfLongStep * interval_ && !step.advice_.empty() && step.advice_ != given_advice_) {
    given_advice_ = step.advice_;
    line += "; " + step.advice_;
  }
  return line;
}

}  // namespace concerto
