// Chooses the wide rows, the rounds and the tiles of a job (see layout.hpp).
#include "cluster/run/sizing/layout.hpp"

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <limits>
#include <utility>
#include <vector>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "concerto/base/error.hpp"

#include "cluster/sync/sharded.hpp"
#include "machine/memory.hpp"
#include "train/solvers/row_solver.hpp"
#include "train/solvers/support.hpp"

namespace concerto {
namespace {

/// A round consists of whole blocks.
std::uint32_t most_rounds(Rank workers) {
  return std::max<std::uint32_t>(1, kBlocksPerTable / workers);
}

/// Returns why no row can be wide, or an empty string.
std::string obstacle_to_sums(const Config& config, const TrainOptions& options, bool sums_systems) {
  if (!supports(options.solver, "replication.collective", "grams"))
    return "exchanging partial Gram matrices requires solver.kind = \"als\"";
  if (sums_systems && options.rank > kMaxCholeskyRank)
    return fmt::format("exchanging partial Gram matrices requires a model.rank of at most {}", kMaxCholeskyRank);
  if (config.compute.deterministic) {
    return "compute.deterministic = true guarantees bit-identical results for any number of workers, but sums of "
           "partial Gram matrices depend on that number";
  }
  return {};
}

/// Returns the threshold with the lowest predicted time for the exchanges of an epoch. A GPU reads a narrow row's
/// interactions once, but those of a wide row again in each pass.
EntryIndex choose_wide_rows(const JobShape& shape, const TrainOptions& options, ShardedOptions layout,
                            double gpu_link) {
  constexpr double kHostBytesPerSecond = 1e9;
  constexpr double kGatheredBytesPerSecond = 1.5e12;
  constexpr double kSecondsOfExchange = 50e-6;
  const Degrees& other = shape.of(other_side(layout.home));
  const double passes = layout.sums_systems ? 1.0 : options.cg_steps + 1.0;
  const auto seconds_with = [&](EntryIndex threshold) {
    layout.wide_above = threshold;
    const Traffic traffic = predict_traffic(shape, options, layout, std::max(layout.ranks, 2U));
    // A worker keeps its wide rows between rounds, so they must not take more room than its own rows.
    if (layout.fetch_rounds > 0 && traffic.wide_rows * layout.ranks > other.rows)
      return std::numeric_limits<double>::max();
    double seconds = traffic.bytes_of_epoch() / (gpu_link > 0.0 ? gpu_link : kHostBytesPerSecond);
    if (!layout.has_wide_rows()) return seconds;
    seconds += 2.0 * passes * kSecondsOfExchange * (gpu_link > 0.0 ? kRoundsInFlight : 1);
    const double wide_entries = (1.0 - traffic.narrow_share) * static_cast<double>(shape.entries) / layout.ranks;
    const double reread = wide_entries * (passes - 1.0) * options.rank * sizeof(std::uint16_t);
    return seconds + (gpu_link > 0.0 ? reread / kGatheredBytesPerSecond : 0.0);
  };
  std::vector<EntryIndex> thresholds{kNoWideRows};
  const double highest = other.bins.empty() ? 0.0 : other.bins.back().degree;
  for (EntryIndex degree = 0; static_cast<double>(degree) < highest; degree = std::max<EntryIndex>(1, 2 * degree))
    thresholds.push_back(degree);
  return std::ranges::min(thresholds, {}, seconds_with);
}

/// On a CPU, each round costs a message to every worker, which takes more processor time than the cache misses of a
/// large tile. On a GPU, only large tiles fill the device, and each round is an operation of NCCL.
std::uint32_t choose_tiles(const Traffic& traffic, const TrainOptions& options, const ShardedOptions& layout,
                           Thrift thrift) {
  constexpr double kMessageBytes = 256 << 10U;
  constexpr double kSystemBytes = 4 << 20U;
  constexpr double kMostProductTiles = 96;
  constexpr double kGpuBytes = 2048.0 * (1U << 20U);
  constexpr double kThriftyGpuBytes = 32 << 20U;
  constexpr double kMostGpuProductTiles = 9;
  const std::size_t floats = layout.sums_systems ? make_row_solver(options)->sum_floats_per_item() : options.rank;
  const double bytes = traffic.wide_rows * static_cast<double>(floats * sizeof(float));
  double tiles = bytes / (layout.sums_systems ? kSystemBytes : kMessageBytes * std::max(layout.ranks, 8U));
  if (layout.is_on_gpus) tiles = std::max<double>(kRoundsInFlight, bytes / (thrift > 0 ? kThriftyGpuBytes : kGpuBytes));
  if (!layout.sums_systems) tiles = std::min(tiles, layout.is_on_gpus ? kMostGpuProductTiles : kMostProductTiles);
  return static_cast<std::uint32_t>(std::max(1.0, std::ceil(tiles)));
}

/// Returns the rounds of a sweep that solves so many rows of each worker, and fills so many mirrors. On a CPU, a
/// round's buffer takes a few megabytes, or a small fraction of very many mirrors. On a GPU, a round must fill the
/// device.
std::uint32_t choose_rounds(double own_rows, double mirrors, std::uint32_t for_overlap, const TrainOptions& options,
                            bool is_on_gpus) {
  constexpr double kRoundBytes = 2 << 20U;
  constexpr double kMostRounds = 64;
  constexpr double kRowsOfLaunch = 6144;  // The largest GPUs solve about 1,600 rows at a time.
  constexpr double kMostGpuRounds = 8;
  const double buffers = mirrors * options.rank * sizeof(float) / kRoundBytes;
  if (is_on_gpus) return static_cast<std::uint32_t>(std::clamp(own_rows / kRowsOfLaunch, 1.0, kMostGpuRounds));
  return static_cast<std::uint32_t>(
      std::clamp<double>(buffers, std::min<double>(for_overlap, 1.0 + 8.0 * buffers), kMostRounds));
}

/// A slow worker skips whole rounds, so a relaxed sweep has many. A step of softmax prepares the negatives of each of
/// its anchors, which only many rows repay.
std::uint32_t choose_relaxed_rounds(double own_rows, const TrainOptions& options, bool is_on_gpus) {
  constexpr double kRowsOfSampledRound = 512;
  constexpr double kFewest = 3;
  const double most = is_on_gpus ? 4 : 16;
  const bool samples = make_row_solver(options)->most_sampled_rows(1) > 0;
  return static_cast<std::uint32_t>(samples ? std::clamp(own_rows / kRowsOfSampledRound, kFewest, most) : most);
}

void size_rounds(const Config& config, const TrainOptions& options, const JobShape& shape, Thrift thrift,
                 ShardedOptions& layout) {
  constexpr double kItemBatchBytes = 16 << 20U;
  const RowIndex home = shape.of(layout.home).rows;
  const RowIndex other = shape.of(other_side(layout.home)).rows;
  const double workers = layout.ranks;
  const std::uint32_t for_overlap = best_rounds(options, home, other, shape.entries, layout.ranks);
  layout.rounds = config.replication.rounds > 0 ? config.replication.rounds : for_overlap;
  if (!layout.is_on_gpus || thrift > 0) {
    const double bytes = static_cast<double>(FactorTable::bytes({shape.of(Side::kItems).rows, options.rank, false}));
    layout.item_batches = static_cast<std::uint32_t>(std::clamp(bytes / kItemBatchBytes, 1.0, 2.0 * workers));
  }
  if (!options.traits().solves_rows) return;
  const Traffic traffic = predict_traffic(shape, options, layout, layout.ranks);
  layout.wide_tiles = choose_tiles(traffic, options, layout, thrift);
  if (config.replication.rounds > 0) return;
  layout.relaxed_rounds =
      std::min(choose_relaxed_rounds(home / workers, options, layout.is_on_gpus), most_rounds(layout.ranks));
  layout.rounds = choose_rounds(home / workers, traffic.home_mirrors, for_overlap, options, layout.is_on_gpus);
  layout.other_rounds = choose_rounds(other / workers, std::max(0.0, traffic.other_mirrors - traffic.wide_rows),
                                      for_overlap, options, layout.is_on_gpus);
  // 8-bit changes are meant for thin links, on which even a few rows take long to send.
  const std::uint32_t least = layout.sends_changes && !layout.is_on_gpus ? for_overlap : 1;
  for (std::uint32_t* rounds : {&layout.rounds, &layout.other_rounds})
    *rounds = std::min(std::max(*rounds, least), most_rounds(layout.ranks));
}

}  // namespace

std::string obstacle_to_partitioning(const Config& config, const TrainOptions& options) {
  if (!options.traits().solves_rows) return {};
  const ReplicationConfig& replication = config.replication;
  std::vector<std::string> changes;
  const auto need = [&](bool is_lacking, const char* setting) {
    if (is_lacking) changes.emplace_back(setting);
  };
  need(replication.collective == "factors", R"(replication.collective = "auto")");
  need(config.compute.deterministic, "compute.deterministic = false");
  if (changes.empty()) return {};
  return fmt::format("set {}", fmt::join(changes, " and "));
}

ShardedOptions job_layout(const Config& config, const TrainOptions& options, const JobShape& shape, Rank founders,
                          Thrift thrift, double gpu_link) {
  const ReplicationConfig& replication = config.replication;
  const std::string obstacle = obstacle_to_partitioning(config, options);
  if (replication.layout == "partitioned" && !obstacle.empty()) {
    throw Error(ErrorCode::kUnsupported, "to partition the factors, " + obstacle + R"(; otherwise use "auto")",
                R"(replication.layout = "partitioned")");
  }
  const std::unique_ptr<RowSolver> solver = make_row_solver(options);
  const bool solves_rows = options.traits().solves_rows;
  const bool wants_systems = replication.collective == "grams";
  ShardedOptions layout;
  layout.ranks = founders;
  layout.digest_every = replication.digest_every;
  layout.is_on_gpus = gpu_link > 0.0;
  layout.sums_systems = wants_systems || solver->kernel() != MemoryShape::Solver::kCg ||
                        wide_row_floats(options, true) <= wide_row_floats(options, false);
  if (!config.compute.deterministic && !wants_systems && solver->can_tile_users() && founders > 1 &&
      shape.of(Side::kItems).rows > shape.of(Side::kUsers).rows)
    layout.home = Side::kItems;
  // A worker that starts alone would only mirror itself.
  layout.is_partitioned = replication.layout != "replicated" && obstacle.empty() &&
                          (replication.layout == "partitioned" || founders > 1 || !solves_rows);
  if (!layout.is_partitioned) layout.home = Side::kUsers;
  // Fetched mirrors have no old version to fall back on, and NCCL cannot go on without a worker. "auto" prefers both to
  // a relaxed level.
  const bool is_automatic = replication.control == "auto";
  const bool must_relax = founders > 1 && replication.level != "strong" && !is_automatic;
  if (layout.is_partitioned && solves_rows && thrift > 1 && !must_relax)
    layout.fetch_rounds = std::min(1U << thrift, most_rounds(founders));
  layout.is_relaxed = must_relax || (founders > 1 && is_automatic && !layout.is_on_gpus && layout.fetch_rounds == 0);
  layout.is_leased = founders > 1 && (is_automatic || replication.placement == "leased");
  layout.sends_changes = replication.precision == "int8" && layout.fetch_rounds == 0;
  layout.sends_halves = replication.precision == "int16";
  const std::string no_sums = obstacle_to_sums(config, options, layout.sums_systems);
  if (wants_systems && !no_sums.empty())
    throw Error(ErrorCode::kUnsupported, no_sums + R"(; use "auto" or "factors")",
                R"(replication.collective = "grams")");
  if (no_sums.empty()) {
    if (wants_systems) layout.wide_above = 0;
    if (!wants_systems && layout.is_partitioned) layout.wide_above = choose_wide_rows(shape, options, layout, gpu_link);
  }
  size_rounds(config, options, shape, thrift, layout);
  return layout;
}

std::string describe_layout(const TrainOptions& options, const ShardedOptions& layout, const JobShape& shape) {
  if (!layout.is_partitioned) return {};
  if (!options.traits().solves_rows)
    return fmt::format("the {} are partitioned, so each worker holds only its own", side_name(layout.home));
  std::string line = "the factors are partitioned, so each worker holds only its own rows and mirrors";
  if (layout.fetch_rounds > 0)
    line += fmt::format(", which it fetches in {} rounds to save memory", layout.fetch_rounds);
  if (layout.has_wide_rows()) line += fmt::format("; {} are solved from sums", describe_wide_rows(layout));
  const double sent = predict_traffic(shape, options, layout, layout.ranks).bytes_of_epoch();
  return fmt::format("{}; a worker sends about {} per epoch", line, bytes_text(static_cast<std::uint64_t>(sent)));
}

}  // namespace concerto
