// Loads models from their directories, either whole or as initial factors for training.
#include "load/model_files.hpp"

#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "compute/row_copies.hpp"
#include "config/paths.hpp"
#include "data/partition.hpp"
#include "io/storage/listing_cache.hpp"
#include "machine/memory.hpp"
#include "model/model_reader.hpp"

namespace concerto {
namespace {

/// If a model's files are larger than this, its user factors are read on demand.
constexpr std::uint64_t kMostLoadedBytes = std::uint64_t{256} << 20U;

/// Calls `visit(row, old_row)` for the `wanted` rows of `ids` whose id is in `old_ids`. Both id maps are streamed, so
/// neither stays in memory.
template <class Visit>
void match_ids(const IdMap& ids, std::span<const RowRange> wanted, const IdMap& old_ids, const Visit& visit) {
  ids.stream([&](RowRange ranks) {
    for (RowIndex rank = ranks.begin; rank < ranks.end; ++rank) {
      const RowIndex row = ids.row_order()[rank];
      if (!has_rows(wanted, {row, row + 1})) continue;
      if (const auto known = old_ids.find_at(ids, rank)) visit(row, *known);
    }
    old_ids.stream([](RowRange) {});
  });
}

RowIndex count_known(const IdMap& ids, const IdMap& old_ids) {
  RowIndex count = 0;
  match_ids(ids, std::vector<RowRange>{{0, ids.size()}}, old_ids,
            [&](RowIndex row, RowIndex old_row) { count += ids.is_used(row) && old_ids.is_used(old_row) ? 1 : 0; });
  return count;
}

void read_known_rows(const Model& old, const Dataset& data, Side side, FactorTable& table) {
  const bool of_users = side == Side::kUsers;
  std::vector<std::pair<RowIndex, RowIndex>> sources;
  match_ids(of_users ? data.users() : data.items(), table.held(), of_users ? old.user_ids : old.item_ids,
            [&](RowIndex row, RowIndex old_row) { sources.emplace_back(old_row, row); });
  std::ranges::sort(sources);
  auto next = sources.begin();
  for (const RowRange batch : cut_batches((of_users ? old.users : old.items).rows(), table.stride() * sizeof(float))) {
    if (next == sources.end() || next->first >= batch.end) continue;
    const FactorTable read = old.reader_of(side)(batch);
    for (; next != sources.end() && next->first < batch.end; ++next)
      copy_factors(read, next->first - batch.begin, table, next->second);
  }
}

}  // namespace

Model open_model(const std::filesystem::path& path, const std::string& what, unsigned tables, SeenPart seen) {
  const storage::ListingCache listings;
  require_model(path, what);
  const std::uint64_t of_seen = predict_seen_bytes(path);
  const std::uint64_t of_tables = std::max(predict_model_bytes(path), of_seen) - of_seen;
  if (of_tables + of_seen > kMostLoadedBytes) return load_model_lazily(path, seen);
  require_memory(tables * of_tables + (seen == SeenPart::kNone ? 0 : of_seen), {}, "loading the model " + path.string(),
                 "");
  return load_model(path, seen);
}

void load_all_users(Model& model) {
  if (!model.read_users) return;
  require_memory(FactorTable::bytes(model.users.shape()), {}, "loading all user factors of the model", "");
  model.users = std::exchange(model.read_users, {})({0, model.users.rows()});
}

std::optional<WarmStartFactors> load_warm_start(const std::filesystem::path& path, const Dataset& data,
                                                const TrainOptions& options, const Log* log) {
  if (path.empty()) return std::nullopt;
  const auto opened =
      std::make_shared<const Model>(load_model_without_factors(path, SeenPart::kNone, WhichFactors::kUnadjusted));
  const Model& old = *opened;
  const auto describe = [](std::uint32_t rank, bool biases) {
    return fmt::format("rank {} {} biases", rank, biases ? "with" : "without");
  };
  if (old.users.rank() != options.rank || old.users.shape().biases != options.objective.biases) {
    throw Error(ErrorCode::kBadInput,
                fmt::format("{} has {}, but this run uses {}", path.string(),
                            describe(old.users.rank(), old.users.shape().biases),
                            describe(options.rank, options.objective.biases)),
                "model.warm_start");
  }
  WarmStartFactors warm;
  warm.start.read = [opened, &data](Side side, FactorTable& table) { read_known_rows(*opened, data, side, table); };
  warm.trained_pairs = old.trained_pairs;
  warm.lineage = old.lineage;
  if (log == nullptr) return warm;
  const RowIndex users = count_known(data.users(), old.user_ids);
  const RowIndex items = count_known(data.items(), old.item_ids);
  const std::string taken = fmt::format("warm start from {}: found {} of {} users, {} of {} items", path.string(),
                                        users, data.users().used(), items, data.items().used());
  users == 0 || items == 0 ? log->warn(taken + "; check that the model and data.train use the same ids")
                           : log->info(taken);
  if (old.objective.is_implicit() != options.objective.is_implicit()) {
    const auto name = [](const Objective& one) { return one.is_implicit() ? "implicit feedback" : "explicit ratings"; };
    log->warn(fmt::format("{} was trained on {}, but this run uses {}, so its factors have a different meaning",
                          path.string(), name(old.objective), name(options.objective)));
  }
  return warm;
}

std::optional<WarmStart> to_warm_start(const std::optional<WarmStartFactors>& warm) {
  return warm ? std::optional(warm->start) : std::nullopt;
}

}  // namespace concerto
