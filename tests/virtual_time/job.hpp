// Runs a job in virtual time. The nodes, the trainers, the layout, the stopping rule and the load balancing are those
// of the product. Only processors, links and the store are simulated.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "concerto/config/config.hpp"

#include "cluster/sync/sharded.hpp"
#include "virtual_time/costs.hpp"

namespace concerto::virtual_time {

/// Times are in epochs of a healthy worker, each of which lasts one virtual second.
struct Scenario {
  std::string name;
  double slowness = 1.0;   ///< The last worker always takes so many times as long.
  double disturbed = 0.0;  ///< In this share of the periods, a worker runs at `speed`. At speed 0, it does not answer.
  double period = 1.0;
  double speed = 1.0;
  std::uint64_t cycle = 0;  ///< If this is not 0, exactly one in so many periods is disturbed instead.
  double sending = 0.05;    ///< A link needs this long for one worker's rows of an epoch, in 32 bits.
  double delay = 0.002;
};

struct Method {
  std::string name;
  std::string level = "strong";
  std::string precision = "int16";
  bool has_leases = false;
};

struct JobSetup {
  const Dataset& data;
  const Config& config;
  TrainOptions options;
  Rank workers = 4;
  bool has_judge = true;  ///< Whether the true loss is measured, which is possible only with implicit ALS.
  Scenario scenario{};
  Method method{};
  double epoch_price = 1.0;  ///< So much work takes a healthy worker one second.
};

struct JobOutcome {
  struct Point {
    double seconds = 0.0;
    double loss = 0.0;
  };
  /// With ALS, the loss of the owners' rows after each iteration, and otherwise the recorded loss of each epoch. The
  /// last point is the saved model.
  std::vector<Point> curve;
  double epoch_price = 0.0;  ///< The mean work of a worker in an epoch.
  double epochs = 0.0;
  std::size_t moves = 0;

  /// Returns the time from which the loss stays at or below `loss`, or infinity if the saved model misses it.
  [[nodiscard]] double seconds_until(double loss) const;
};

/// Adds the work of all workers to `meter`. Throws if the job does not end, or if its training fails.
[[nodiscard]] JobOutcome run_job(const JobSetup& setup, CostMeter& meter);

}  // namespace concerto::virtual_time
