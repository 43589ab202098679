// Draws the sweeps of a job (see sweep_run.hpp).
#include "sim/membership/sweep_run.hpp"

#include <stdexcept>

#include "support/sweep_cluster.hpp"

namespace concerto::sim {
namespace {

test::SweepPlot draw_sweep_plot(std::uint64_t seed) {
  Random random(seed, 0x5449'4c45);
  const auto draw = [&](std::uint32_t below) { return static_cast<std::uint32_t>(random.below(below)); };
  test::SweepPlot plot{.workers = 1 + draw(4), .fetches_mirrors = draw(3) == 0, .seed = seed};
  if (draw(4) == 0) plot.parts_per_worker = 1 + draw(4);
  for (SweepOutline& sweep : plot.sweeps) sweep = {draw(2) == 0, draw(2) == 0, 1 + draw(5), draw(4) > 0};
  SweepOutline& with_wide_rows = plot.sweeps.at(draw(2));
  with_wide_rows.tiles = draw(8);
  with_wide_rows.passes = 1 + draw(3);
  return plot;
}

}  // namespace

std::optional<std::string> simulate_sweeps(std::uint64_t seed) {
  const test::SweepPlot plot = draw_sweep_plot(seed);
  try {
    (void)test::SweepCluster(plot).run();
  } catch (const std::logic_error& violation) {
    return violation.what();
  }
  return std::nullopt;
}

}  // namespace concerto::sim
