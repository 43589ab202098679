// Draws a job at a relaxed level (see relaxed_plot.hpp).
#include "sim/relaxed/relaxed_plot.hpp"

#include <algorithm>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "base/random/rng.hpp"

namespace concerto::sim {
namespace {

class RelaxedPlotDrawer {
 public:
  explicit RelaxedPlotDrawer(std::uint64_t seed) : random_(seed, 0x524c'5831) {}

  RelaxedPlot draw() {
    draw_job();
    draw_machines();
    if (one_in(8)) {
      make_calm();
    } else if (one_in(8)) {
      make_standstill();
    } else if (one_in(5)) {
      make_drift();
    } else {
      make_storm();
    }
    return plot_;
  }

 private:
  std::uint32_t below(std::uint32_t bound) { return static_cast<std::uint32_t>(random_.below(bound)); }
  bool one_in(std::uint32_t count) { return below(count) == 0; }
  double between(double least, double most) { return least + (most - least) * random_.uniform(); }

  void draw_job() {
    NodeOptions& node = plot_.node;
    node.ranks = 2 + below(one_in(12) ? 11 : 4);
    node.first_epoch = one_in(4) ? 1 + below(5) : 1;
    node.epochs = node.first_epoch + below(12);
    node.has_two_sweeps = !one_in(4);
    if (!node.has_two_sweeps) plot_.rotation = Rotation{node.ranks, 1 + below(2), random_(), true};
    for (SweepOutline& sweep : plot_.sweeps) {
      sweep = {.has_samples = one_in(4), .row_rounds = 1 + below(one_in(3) ? 12 : 4), .is_relaxed = true};
    }
    plot_.sweeps.at(std::to_underlying(Side::kUsers)).has_tally = true;
    SweepOutline& with_wide_rows = plot_.sweeps.at(below(2));
    with_wide_rows.tiles = one_in(2) ? 0 : 1 + below(4);
    with_wide_rows.passes = 1 + below(3);
    plot_.sends_changes = one_in(2);

    DeadlineOptions& deadlines = node.deadlines.emplace();
    if (one_in(2)) {
      for (std::uint32_t& misses : deadlines.most_misses) misses = one_in(4) ? kAnyMisses : below(4);
    }
    if (one_in(4)) deadlines.sentinel_seconds = between(0.2, 1.0);
    deadlines.full_epochs = one_in(8) ? 2 : 0;
    deadlines.waits_for_all = one_in(16);
    deadlines.stops_by_loss = one_in(2);
    deadlines.postponed_bytes = one_in(3) ? 0 : std::uint64_t{1024} << below(12);
    deadlines.batch_work = below(4);
    plot_.evaluates_every = one_in(4) ? 1 + below(5) : 0;
  }

  void draw_machines() {
    plot_.step_seconds = between(0.002, 0.03);
    plot_.jitter = one_in(2) ? 0.1 : 0.9;
    plot_.latency = between(0.0001, one_in(3) ? 0.02 : 0.002);
    plot_.bytes_per_second = one_in(4) ? between(2e5, 2e6) : 1e8;
    plot_.piece_bytes = 16 + below(2000);
    plot_.node.deadlines.value().window_bytes = std::uint64_t{1024} << (one_in(2) ? below(4) : 10);
  }

  void make_calm() {
    plot_.theme = RelaxedPlot::Theme::kCalm;
    plot_.jitter = 0.0;
    plot_.latency = std::min(plot_.latency, 0.0005);
    plot_.bytes_per_second = 1e8;
  }

  /// The run begins the standstill itself, once the first iterations are over.
  void make_standstill() {
    plot_.theme = RelaxedPlot::Theme::kStandstill;
    plot_.node.deadlines = DeadlineOptions{.window_bytes = plot_.deadlines().window_bytes};
    plot_.node.epochs = plot_.node.first_epoch + 15;
    plot_.evaluates_every = 0;
    plot_.jitter = 0.1;
  }

  void make_drift() {
    using Kind = Disturbance::Kind;
    plot_.theme = RelaxedPlot::Theme::kDrift;
    plot_.step_seconds = between(0.02, 0.06);
    plot_.evaluates_every = 0;
    const double iteration = plot_.iteration_seconds();
    const double within = 0.2 + iteration * between(0.0, 1.5);
    plot_.node.deadlines = DeadlineOptions{.window_bytes = plot_.deadlines().window_bytes, .sentinel_seconds = within};
    const Rank ranks = plot_.node.ranks;
    double at = iteration;
    for (std::uint32_t count = 0; count < 4; ++count) {
      const Rank reader = below(ranks);
      at += iteration * between(0.0, 2.0);
      const double length = within * between(0.5, 4.0);
      for (Rank owner = 0; owner < ranks; ++owner) {
        if (owner != reader && !one_in(3)) plot_.disturbances.push_back({Kind::kStall, at, length, owner, reader});
      }
      plot_.disturbances.push_back({Kind::kPause, at + within * between(0.0, 1.0), within * between(0.0, 3.0), reader});
      at += length;
    }
  }

  void make_storm() {
    using Kind = Disturbance::Kind;
    const Rank ranks = plot_.node.ranks;
    const double iteration = plot_.iteration_seconds();
    const double horizon = iteration * (plot_.node.epochs - plot_.node.first_epoch + 1);
    for (std::uint32_t count = 1 + below(8); count > 0; --count) {
      Disturbance& next = plot_.disturbances.emplace_back();
      next.kind = static_cast<Kind>(below(std::to_underlying(one_in(2) ? Kind::kCount : Kind::kClose)));
      next.at = between(0.0, horizon);
      next.length = iteration * between(0.0, one_in(3) ? 12.0 : 3.0);
      next.rank = below(ranks);
      next.other = (next.rank + 1 + below(ranks - 1)) % ranks;
      next.factor = between(1.2, one_in(3) ? 30.0 : 5.0);
      if (next.kind != Kind::kSlowness || one_in(2)) continue;
      // The worker is slow throughout.
      next.at = 0.0;
      next.length = 1e9;
    }
  }

  Random random_;
  RelaxedPlot plot_;
};

}  // namespace

std::uint32_t RelaxedPlot::most_misses(Side side) const {
  const std::array<std::uint32_t, 2>& misses = deadlines().most_misses;
  return rotation ? std::ranges::min(misses) : misses.at(std::to_underlying(side));
}

std::vector<SweepRound> RelaxedPlot::rounds(Rank rank, std::uint32_t iteration, Side side) const {
  std::vector<SweepRound> all =
      rotation ? plan_rounds(*rotation, true) : plan_rounds(sweeps.at(std::to_underlying(side)));
  std::uint32_t turn = 0;
  for (SweepRound& round : all) {
    if (round.kind == RoundKind::kRows || round.kind == RoundKind::kPartialSums) round.work = 1.0;
    if (round.kind != RoundKind::kPart) continue;
    round.block = rotation.value().part(rank, iteration, turn++);
    round.pass = 0;
    round.work = 1.0;
  }
  return all;
}

std::size_t RelaxedPlot::rounds_of_iteration() const {
  return rounds(0, 1, Side::kItems).size() + (rotation ? 0 : rounds(0, 1, Side::kUsers).size());
}

double RelaxedPlot::iteration_seconds() const {
  const double transfer = static_cast<double>(piece_bytes) / bytes_per_second;
  return static_cast<double>(rounds_of_iteration()) * (step_seconds + 2 * latency + transfer);
}

std::string describe(const RelaxedPlot& plot) {
  constexpr std::array kThemes{"calm", "standstill", "drift", "storm"};
  constexpr std::array kKinds{"slowness", "pause", "freeze", "stall", "cut", "barrier", "close", "adjourn"};
  const DeadlineOptions& deadlines = plot.deadlines();
  std::string text =
      fmt::format("{}: {} workers, {}, epochs {} to {}, misses {}, sentinel {:.2f} s, window {}, steps of {:.3f} s",
                  kThemes.at(std::to_underlying(plot.theme)), plot.node.ranks,
                  plot.rotation ? "rotation" : "two sweeps", plot.node.first_epoch, plot.node.epochs,
                  deadlines.most_misses, deadlines.sentinel_seconds, deadlines.window_bytes, plot.step_seconds);
  for (const Disturbance& one : plot.disturbances) {
    text += fmt::format("\n  {} of rank {} (other {}, factor {:.1f}) at {:.3f} s for {:.3f} s",
                        kKinds.at(std::to_underlying(one.kind)), one.rank, one.other, one.factor, one.at, one.length);
  }
  return text;
}

RelaxedPlot draw_relaxed_plot(std::uint64_t seed) {
  return RelaxedPlotDrawer(seed).draw();
}

}  // namespace concerto::sim
