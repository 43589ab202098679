// Predicts how evenly the steps of implicit ALS divide among more threads than this machine has.
//
//   bench_imbalance PREPARED_DIRECTORY THREADS FACTORS cg|cholesky
//
// It trains three epochs on a simulated pool, and prints JSON. The imbalance of a step is how much longer its loops
// take than with perfectly even shares. A step counts with its better one of the last two epochs, which limits the
// effect of other processes. Contention for memory and the cost of waking threads are not simulated.
#include <algorithm>
#include <cstdio>
#include <exception>
#include <stdexcept>
#include <string>
#include <vector>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "compute/backends.hpp"
#include "data/dataset.hpp"
#include "simulated_pool.hpp"
#include "train/trainer.hpp"

namespace concerto::bench {
namespace {

constexpr std::uint32_t kEpochs = 3;

/// By epoch and step. The copy at the end of an epoch counts with the next step.
std::vector<std::vector<LoopTimes>> measure(const std::string& data, unsigned threads, TrainOptions options) {
  ThreadPool pool(threads);
  const Dataset::Opened prepared = Dataset::map(data, pool);
  options.objective.kind = ObjectiveKind::kImplicitAlpha;
  options.objective.alpha = 3.0;
  options.objective.regularization = 60.0;
  options.objective.regularization_exponent = 0.0;
  options.epochs = kEpochs;
  options.evaluate_every = 0;
  std::vector<std::vector<LoopTimes>> times(kEpochs);
  TrainObserver observer;
  observer.on_step = [&](std::uint32_t epoch, double) { times[epoch - 1].push_back(take_loop_times()); };
  (void)train(*make_cpu_backend(pool), prepared.dataset, nullptr, nullptr, options, std::nullopt, observer, {});
  return times;
}

void run(const std::vector<std::string>& words) {
  if (words.size() != 4 || (words[3] != "cg" && words[3] != "cholesky") || std::stoi(words[1]) < 1) {
    throw std::invalid_argument("usage: bench_imbalance PREPARED_DIRECTORY THREADS FACTORS cg|cholesky");
  }
  const auto threads = static_cast<unsigned>(std::stoi(words[1]));
  TrainOptions options;
  options.rank = static_cast<std::uint32_t>(std::stoul(words[2]));
  options.inner = words[3] == "cg" ? InnerSolver::kCg : InnerSolver::kCholesky;
  const std::vector<std::vector<LoopTimes>> times = measure(words[0], threads, options);
  const auto imbalance = [threads](const LoopTimes& of) { return of.makespans * threads / of.work - 1.0; };
  std::vector<double> steps;
  LoopTimes epoch;
  for (std::size_t step = 0; step < times.back().size(); ++step) {
    const LoopTimes better = std::ranges::min(times[kEpochs - 2][step], times[kEpochs - 1][step], {}, imbalance);
    steps.push_back(imbalance(better));
    epoch.work += better.work;
    epoch.makespans += better.makespans;
  }
  fmt::print(R"({{"epoch": {:.4f}, "steps": [{:.4f}]}})"
             "\n",
             imbalance(epoch), fmt::join(steps, ", "));
}

}  // namespace
}  // namespace concerto::bench

int main(int count, char** words) {
  try {
    concerto::bench::run({words + 1, words + count});
    return 0;
  } catch (const std::exception& error) {
    fmt::print(stderr, "bench_imbalance: error: {}\n", error.what());
    return 2;
  }
}
