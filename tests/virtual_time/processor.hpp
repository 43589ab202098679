// A simulated worker's processor, and the thread on which its trainer really computes.
#pragma once

#include <algorithm>
#include <exception>
#include <functional>
#include <semaphore>
#include <thread>
#include <utility>

#include "base/random/rng.hpp"
#include "virtual_time/job.hpp"

namespace concerto::virtual_time {

/// Draws its speed for each period of time, so every method meets the same disturbances.
class Processor {
 public:
  Processor(const JobSetup& setup, Rank rank)
      : setup_(setup), rank_(rank), offset_(Random(setup.options.seed, rank).uniform()) {}

  /// Returns the time at which work of this price ends. Work without a price still waits for the end of a pause.
  [[nodiscard]] double end_of(double time, double price) const {
    const Scenario& scenario = setup_.scenario;
    double work = price / setup_.epoch_price * (rank_ + 1 == setup_.workers ? scenario.slowness : 1.0);
    for (auto period = static_cast<std::uint64_t>(time / scenario.period + offset_);; ++period) {
      Random random(setup_.options.seed, (period + 1) << 16U | rank_);
      const double usual = 0.95 + 0.1 * random.uniform();
      const bool is_disturbed = scenario.cycle > 0 ? is_chosen_in_cycle(period) : random.uniform() < scenario.disturbed;
      const double speed = usual * (is_disturbed ? scenario.speed : 1.0);
      const double end = std::max(time, (static_cast<double>(period + 1) - offset_) * scenario.period);
      if (speed > 0.0 && work <= (end - time) * speed) return time + work / speed;
      work -= (end - std::exchange(time, end)) * speed;
    }
  }

 private:
  [[nodiscard]] bool is_chosen_in_cycle(std::uint64_t period) const {
    const std::uint64_t cycle = setup_.scenario.cycle;
    return Random(~setup_.options.seed, (period / cycle) << 16U | rank_).below(cycle) == period % cycle;
  }

  const JobSetup& setup_;
  Rank rank_;
  double offset_;
};

/// Runs work that can stop halfway to wait for other workers. Its thread runs only while the caller waits for it.
class Coroutine {
 public:
  Coroutine() = default;
  ~Coroutine() {
    is_abandoned_ = true;
    resumed_.release();
  }

  /// These two return when the work has ended or is suspended, and rethrow its errors.
  void start(std::function<void()> work) {
    work_ = std::move(work);
    resume();
  }
  void resume() {
    resumed_.release();
    stopped_.acquire();
    if (error_) std::rethrow_exception(error_);
  }
  /// Call this from the work.
  void suspend() {
    if (!is_abandoned_) {
      stopped_.release();
      resumed_.acquire();
    }
    if (is_abandoned_) throw Abandoned();
  }

 private:
  struct Abandoned : std::exception {};

  void serve() {
    for (resumed_.acquire(); !is_abandoned_; resumed_.acquire()) {
      try {
        work_();
      } catch (const std::exception&) {
        error_ = std::current_exception();
      }
      if (is_abandoned_) return;
      stopped_.release();
    }
  }

  std::function<void()> work_;
  std::exception_ptr error_;
  bool is_abandoned_ = false;
  std::binary_semaphore resumed_{0};
  std::binary_semaphore stopped_{0};
  std::jthread thread_{[this] { serve(); }};
};

}  // namespace concerto::virtual_time
