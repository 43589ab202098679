// The choice between gathering factors and gathering partials (see train/collective.hpp).
#include "train/collective.hpp"

#include <algorithm>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "cluster/sync/sharded_way.hpp"
#include "compute/row_changes.hpp"
#include "train/solvers/row_solver.hpp"
#include "train/solvers/support.hpp"

namespace concerto {
namespace {

/// Why partials cannot be had; empty where they can.
std::string obstacle(const TrainOptions& options, const CollectiveWish& wish) {
  if (!supports(options.solver, "replication.collective", "grams"))
    return "exchanging partial Gram matrices requires solver.kind = \"als\"";
  if (options.rank > kMaxCholeskyRank)
    return fmt::format("exchanging partial Gram matrices requires a model.rank of at most {}", kMaxCholeskyRank);
  if (wish.same_for_any_number_of_ranks) {
    return "compute.deterministic = true guarantees bit-identical results for any number of workers, but sums of "
           "partial Gram matrices depend on that number";
  }
  return {};
}

}  // namespace

std::size_t summed_floats(const TrainOptions& options) {
  return make_row_solver(options)->sum_floats_per_item();
}

CollectiveBytes collective_bytes(RowIndex users, RowIndex items, const TrainOptions& options, Rank ranks) {
  const SystemLayout layout{options.rank, options.objective.biases};
  const std::uint64_t row = (options.rank + (options.objective.biases ? 1U : 0U)) * sizeof(float);
  const auto of_others = [ranks](std::uint64_t all) { return all * (ranks - 1) / ranks; };
  CollectiveBytes bytes;
  bytes.factors_epoch = of_others((std::uint64_t{users} + items) * row);
  bytes.grams_epoch = of_others(items * (summed_floats(options) * sizeof(float) + row));
  if (options.objective.needs_gram()) bytes.grams_epoch += (ranks - 1) * layout.gram_floats() * sizeof(float);
  // As gradient_tiles.cpp describes: a vector each way in all passes but the last, and a few numbers.
  const std::uint64_t extra = options.objective.biases ? options.rank + 2 : 0;
  bytes.products_epoch =
      of_others(items * ((2 * std::uint64_t{options.rank} + 1) * options.cg_steps + 3 + extra) * sizeof(float));
  if (options.objective.is_implicit()) bytes.products_epoch += (ranks - 1) * layout.gram_floats() * sizeof(float);
  bytes.grams_end = of_others(users * row);
  return bytes;
}

CollectiveBytes collective_bytes(RowIndex users, RowIndex items, const TrainOptions& options, Rank ranks,
                                 bool sends_changes) {
  CollectiveBytes bytes = collective_bytes(users, items, options, ranks);
  const std::uint64_t row = RowDeltaCodec(options.rank, options.objective, options.nonnegative).row_bytes();
  if (sends_changes) bytes.factors_epoch = (std::uint64_t{users} + items) * row * (ranks - 1) / ranks;
  return bytes;
}

std::uint32_t item_tiles(RowIndex items, const TrainOptions& options, Collective collective, std::uint32_t rounds,
                         Rank ranks) {
  // Each round costs several messages to every worker, and these take more processor time than the cache misses of a
  // large tile. So tiles of products grow with the number of workers, and their number is bounded.
  constexpr std::uint64_t kMessageBytes = std::uint64_t{256} << 10U;
  constexpr std::uint64_t kMostProductTiles = 96;
  constexpr std::uint64_t kSystemBytes = std::uint64_t{4} << 20U;
  if (collective == Collective::kProducts) {
    const std::uint64_t bytes = std::uint64_t{items} * options.rank * sizeof(float);
    const std::uint64_t tiles = bytes / (kMessageBytes * std::max(ranks, 8U));
    return static_cast<std::uint32_t>(std::clamp<std::uint64_t>(tiles, 1, kMostProductTiles));
  }
  const std::uint64_t bytes = items * summed_floats(options) * sizeof(float);
  return static_cast<std::uint32_t>(std::max<std::uint64_t>(rounds, bytes / kSystemBytes + 1));
}

Collective choose_collective(RowIndex users, RowIndex items, const TrainOptions& options, Rank ranks,
                             const CollectiveWish& wish) {
  using Kind = CollectiveWish::Kind;
  const std::string why_not = obstacle(options, wish);
  if (wish.kind == Kind::kGrams && !why_not.empty()) {
    throw Error(ErrorCode::kUnsupported, why_not + "; use \"auto\" or \"factors\"",
                "replication.collective = \"grams\"");
  }
  if (wish.kind != Kind::kAuto) return wish.kind == Kind::kGrams ? Collective::kGrams : Collective::kFactors;
  if (!why_not.empty()) return Collective::kFactors;
  const bool has_products = make_row_solver(options)->kernel() == MemoryShape::Solver::kCg;
  if (has_products && options.rank > 4 * (options.cg_steps + 1)) return Collective::kFactors;
  const CollectiveBytes bytes = collective_bytes(users, items, options, ranks);
  const bool is_less = options.epochs * bytes.grams_epoch + bytes.grams_end < options.epochs * bytes.factors_epoch;
  return is_less ? Collective::kGrams : Collective::kFactors;
}

}  // namespace concerto
