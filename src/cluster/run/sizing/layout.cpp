// Chooses between the partitioned and the replicated layout (see layout.hpp).
#include "cluster/run/sizing/layout.hpp"

#include <algorithm>
#include <cstdint>
#include <utility>
#include <vector>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "concerto/base/error.hpp"

#include "cluster/sync/sharded.hpp"
#include "cluster/sync/sharded_way.hpp"
#include "machine/memory.hpp"
#include "train/solvers/row_solver.hpp"
#include "train/solvers/support.hpp"

namespace concerto {
namespace {

/// Returns the number of rounds with which each round's buffer takes a few megabytes, or a small fraction of a very
/// large matrix.
std::uint32_t rounds_for_small_buffers(RowIndex rows, const TrainOptions& options) {
  constexpr std::uint64_t kRoundBytes = std::uint64_t{4} << 20U;
  constexpr std::uint64_t kMostRounds = 64;
  return static_cast<std::uint32_t>(
      std::min(std::uint64_t{rows} * options.rank * sizeof(float) / kRoundBytes, kMostRounds));
}

/// Returns whether an epoch of conjugate gradient is predicted to be faster with partitioned users, for which workers
/// exchange matrix-vector products, than with replicated users. A CPU makes the same passes in both layouts, so only
/// the bytes sent count. A GPU reads an item's interactions once if it has all of them. With partitioned users it has
/// only some, so it reads them again for each CG step and waits for more exchanges.
bool is_partitioned_cg_faster(const CollectiveBytes& bytes, const TrainOptions& options, EntryIndex own_entries,
                              double gpu_link) {
  constexpr double kGatheredBytesPerSecond = 1.5e12;
  constexpr double kSecondsOfExchange = 50e-6;
  if (bytes.products_epoch >= bytes.factors_epoch) return false;
  if (gpu_link == 0.0) return true;
  const double gathered = static_cast<double>(own_entries) * options.cg_steps * options.rank * sizeof(std::uint16_t);
  const double exchanges = 2.0 * kRoundsInFlight * (options.cg_steps + 1);
  return gathered / kGatheredBytesPerSecond + exchanges * kSecondsOfExchange <
         static_cast<double>(bytes.factors_epoch - bytes.products_epoch) / gpu_link;
}

CollectiveWish requested_collective(const Config& config) {
  using Kind = CollectiveWish::Kind;
  const std::string& word = config.replication.collective;
  const Kind kind = word == "grams" ? Kind::kGrams : (word == "factors" ? Kind::kFactors : Kind::kAuto);
  return {kind, config.compute.deterministic};
}

}  // namespace

bool level_follows_layout(const Config& config, const TrainOptions& options) {
  return config.replication.control == "auto" && has_deadlines(options);
}

Config with_replicated_layout(Config config) {
  config.replication.layout = "replicated";
  return config;
}

std::string obstacle_to_partitioning(const Config& config, const TrainOptions& options, Rank founders) {
  if (!options.traits().solves_rows) return {};
  const ReplicationConfig& replication = config.replication;
  std::vector<std::string> changes;
  const auto need = [&](bool is_lacking, const char* setting) {
    if (is_lacking) changes.emplace_back(setting);
  };
  need(!supports(options.solver, "replication.layout", "partitioned"), R"(solver.kind = "als")");
  const bool has_own_level = founders > 1 && !level_follows_layout(config, options);
  need(has_own_level && replication.level != "strong", R"(replication.level = "strong")");
  need(has_own_level && replication.control != "fixed", R"(replication.control = "fixed")");
  need(has_own_level && replication.is_asynchronous() && replication.placement != "ring" &&
           replication.layout != "partitioned",
       R"(replication.layout = "partitioned")");
  need(replication.collective == "factors", R"(replication.collective = "auto")");
  need(config.compute.deterministic, "compute.deterministic = false");
  if (changes.empty()) return {};
  const char* const by_sgd =
      options.objective.is_implicit() ? "" : R"( (solver.kind = "sgd" allows it at every level))";
  return fmt::format("set {}{}", fmt::join(changes, " and "), by_sgd);
}

namespace {

/// Chooses the layout, allowing only the matrix that is passed as `users` to be partitioned.
ShardedOptions choose_user_layout(const Config& config, const TrainOptions& options, const RowLengths& users,
                                  const RowLengths& items, Rank founders, bool lacks_memory, double gpu_link) {
  const ReplicationConfig& replication = config.replication;
  const std::string obstacle = obstacle_to_partitioning(config, options, founders);
  if (replication.layout == "partitioned" && !obstacle.empty()) {
    throw Error(ErrorCode::kUnsupported, "to partition the users, " + obstacle + R"(; otherwise use "auto")",
                R"(replication.layout = "partitioned")");
  }
  ShardedOptions layout;
  layout.ranks = founders;
  layout.digest_every = replication.digest_every;
  layout.only_concludes = replication.is_asynchronous() && founders > 1;
  layout.collective = choose_collective(users.rows, items.rows, options, founders, requested_collective(config));
  layout.sends_changes = replication.precision == "int8";
  const CollectiveBytes bytes = collective_bytes(users.rows, items.rows, options, founders, layout.sends_changes);
  if (layout.sends_changes && (replication.layout == "replicated" || bytes.factors_epoch <= bytes.grams_epoch))
    layout.collective = Collective::kFactors;
  const bool has_products = make_row_solver(options)->kernel() == MemoryShape::Solver::kCg;
  const bool is_faster = !options.traits().solves_rows || layout.collective == Collective::kGrams ||
                         (has_products && is_partitioned_cg_faster(bytes, options, users.entries() / founders,
                                                                   replication.leases_between_epochs ? 0.0 : gpu_link));
  layout.is_partitioned = replication.layout == "partitioned" ||
                          (replication.layout == "auto" && obstacle.empty() && (is_faster || lacks_memory));
  if (layout.is_partitioned && level_follows_layout(config, options)) layout.only_concludes = false;
  if (layout.only_concludes) layout.sends_changes = false;
  const bool gathers_factors = options.traits().solves_rows && layout.collective == Collective::kFactors;
  if (layout.is_partitioned && gathers_factors)
    layout.collective = has_products ? Collective::kProducts : Collective::kGrams;
  const std::uint32_t least_rounds = gathers_factors && !layout.is_partitioned
                                         ? rounds_for_small_buffers(std::max(users.rows, items.rows), options)
                                         : 0;
  layout.rounds = replication.rounds > 0 ? replication.rounds
                                         : std::max(least_rounds, best_rounds(options, users, items, founders));
  layout.item_tiles = item_tiles(items.rows, options, layout.collective, layout.rounds, founders);
  return layout;
}

}  // namespace

ShardedOptions job_layout(const Config& config, const TrainOptions& options, const RowLengths& users,
                          const RowLengths& items, Rank founders, bool lacks_memory, double gpu_link) {
  const bool is_symmetric = make_row_solver(options)->can_tile_users() &&
                            (!config.replication.is_asynchronous() || level_follows_layout(config, options));
  if (items.rows > users.rows && is_symmetric && founders > 1 && !config.compute.deterministic) {
    const auto [longer, shorter] = std::pair(items, users);
    ShardedOptions layout = choose_user_layout(config, options, longer, shorter, founders, lacks_memory, gpu_link);
    layout.is_transposed = layout.is_partitioned;
    if (layout.is_transposed) return layout;
  }
  return choose_user_layout(config, options, users, items, founders, lacks_memory, gpu_link);
}

std::string describe_layout(const Config& config, const TrainOptions& options, const ShardedOptions& layout,
                            const RowLengths& users, const RowLengths& items, bool lacks_memory, double gpu_link) {
  if (!layout.is_partitioned) {
    if (!has_deadlines(options) || config.replication.level == "strong") return {};
    Config automatic = config;
    automatic.replication.control = "auto";
    const ShardedOptions other = job_layout(automatic, options, users, items, layout.ranks, false, gpu_link);
    if (!other.is_partitioned) return {};
    return fmt::format(R"(the factors stay replicated at level {}, but strong would partition the {} and send less; )"
                       R"(replication.control = "auto" partitions them and also moves work away from slow workers)",
                       config.replication.level, side_name(other.partitioned_side()));
  }
  std::string head =
      fmt::format("the {} are partitioned, so each worker holds only its own", side_name(layout.partitioned_side()));
  if (config.replication.layout != "auto" || !options.traits().solves_rows) return head;
  if (lacks_memory) return head + "; the replicated layout would not fit in memory";
  const auto [apart, shared] = layout.is_transposed ? std::pair(items, users) : std::pair(users, items);
  const CollectiveBytes bytes = collective_bytes(apart.rows, shared.rows, options, layout.ranks, layout.sends_changes);
  return fmt::format("{}; a worker sends {} per epoch instead of {}", head,
                     bytes_text(layout.collective == Collective::kProducts ? bytes.products_epoch : bytes.grams_epoch),
                     bytes_text(bytes.factors_epoch));
}

}  // namespace concerto
