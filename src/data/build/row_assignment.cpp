// Classifies ids as indices, other integers or labels, and builds their id map (see concerto/data/id_map.hpp).
#include "data/build/row_assignment.hpp"

#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/system/large_array.hpp"

namespace concerto {
namespace {

constexpr std::uint64_t kRowsPerEntry = 64;

void reject_implausible_row_count(std::uint64_t count, EntryIndex entries, const IdColumnSettings& role) {
  if (!is_implausible_row_count(count, entries)) return;
  const std::string reason = role.shape != 0 ? fmt::format("the file declares {} {}s", count, role.name)
                                             : fmt::format("{} ids range from 0 to {}", role.name, count - 1);
  throw Error(ErrorCode::kBadInput,
              fmt::format("{}, so the factor matrix would need {} rows for {} interactions (the limit is {} rows per "
                          "interaction); set data.ids = \"labels\", or set {} to the count if this is intended",
                          reason, count, entries, kRowsPerEntry, role.key));
}

[[nodiscard]] IdKindChoice choose_indices(std::uint64_t count, const IdColumnSettings& role) {
  if (count > kMaxRows) {
    throw Error(ErrorCode::kBadInput, fmt::format("{} {}s exceed the limit of {}", count, role.name, kMaxRows),
                role.key);
  }
  return {IdKind::kIndex, static_cast<RowIndex>(count)};
}

/// Returns whether the ids use enough of the numbers below `count` to be treated as indices. Checks a sample of the ids
/// first, which is usually sufficient.
[[nodiscard]] bool are_dense(const std::vector<std::uint32_t>& ids, std::uint64_t count, ThreadPool& pool) {
  if (!are_sparse_ids(count, 0)) return true;
  if (are_sparse_ids(count, ids.size())) return false;
  const std::size_t step = std::max<std::size_t>(ids.size() / (count / 10), 1);
  std::vector<std::uint32_t> sample;
  sample.reserve(ids.size() / step + 1);
  for (std::size_t k = 0; k < ids.size(); k += step) sample.push_back(ids[k]);
  return !are_sparse_ids(count, IdRanks::of(sample, pool).size()) ||
         !are_sparse_ids(count, IdRanks::of(ids, pool).size());
}

void check_labels_allowed(const IdColumnSettings& role) {
  if (role.declared != 0) {
    throw Error(ErrorCode::kBadInput,
                fmt::format("a count can be declared only for integer ids, but not all {} ids are integers", role.name),
                role.key);
  }
  if (role.rule == IdRule::kIndices) {
    throw Error(
        ErrorCode::kBadInput,
        fmt::format(R"("indices" needs integer ids from 0 to {}, but some {} ids are not; use "auto" or "labels")",
                    kMaxRows - 1, role.name),
        "data.ids");
  }
}

/// Assigns rows to string ids. Frees the labels of `column` if `may_take_labels` is set.
[[nodiscard]] AssignedRows assign_labels(IdColumn& column, bool may_take_labels, const IdColumnSettings& role,
                                         ThreadPool& pool) {
  AssignedRows result;
  result.lookup.ranks = IdRanks::of(column.values, pool, static_cast<std::uint32_t>(column.labels.size() - 1));
  const bool are_all_used = result.lookup.ranks.size() == column.labels.size();
  if (are_all_used) result.lookup.ranks = IdRanks::all_below(result.lookup.ranks.size());
  const std::vector<std::uint32_t> places = are_all_used ? std::vector<std::uint32_t>() : result.lookup.ranks.ids();
  const auto label_at = [&](std::size_t rank) -> std::string_view {
    return column.labels[are_all_used ? rank : places[rank]];
  };
  result.map = IdMap::labels(result.lookup.ranks.size(), label_at, kRowOrderSeed, role.stream);
  if (may_take_labels) std::vector<std::string>().swap(column.labels);
  return result;
}

/// Converts `lookup` to a table indexed directly by the ids up to `largest`. This saves a popcount for each
/// interaction.
[[nodiscard]] RowLookup to_direct_lookup(const RowLookup& lookup, std::uint32_t largest) {
  RowLookup table{IdRanks::all_below(largest + 1), std::vector<RowIndex>(std::size_t{largest} + 1)};
  for (std::uint32_t id = 0; id <= largest; ++id) table.rows[id] = lookup.row(id);
  return table;
}

}  // namespace

IdColumnSettings id_column_settings(Side side, const RawRatings& raw, const DatasetOptions& options) {
  if (side == Side::kUsers) return {"user", "data.users", options.declared_users, raw.shape_users, 0, options.ids};
  return {"item", "data.items", options.declared_items, raw.shape_items, 1, options.ids};
}

bool is_implausible_row_count(std::uint64_t count, EntryIndex entries) noexcept {
  constexpr std::uint64_t kAlwaysAllowed = std::uint64_t{1} << 24;
  return count > kAlwaysAllowed && count / kRowsPerEntry > entries;
}

IdKindChoice choose_id_kind(const IdColumn& column, EntryIndex entries, const IdColumnSettings& role,
                            ThreadPool& pool) {
  if (column.is_label) {
    check_labels_allowed(role);
    return {IdKind::kLabel};
  }
  return choose_numeric_ids(id_range(column.values, pool), entries, role,
                            [&](std::uint64_t count) { return are_dense(column.values, count, pool); });
}

IdKindChoice choose_numeric_ids(IdRange range, EntryIndex entries, const IdColumnSettings& role,
                                const std::function<bool(std::uint64_t)>& are_dense_below) {
  const std::uint64_t declared = role.declared != 0 ? role.declared : role.shape;
  if (declared != 0 && range.largest >= declared) {
    throw Error(ErrorCode::kBadInput,
                fmt::format("{} id {} must be less than the declared count {}", role.name, range.largest, declared),
                role.key);
  }
  const std::uint64_t count = declared != 0 ? declared : std::uint64_t{range.largest} + 1;
  const bool is_asked = role.rule == IdRule::kIndices || (declared != 0 && role.rule == IdRule::kAuto);
  if (is_asked && role.declared == 0) reject_implausible_row_count(count, entries, role);
  if (is_asked || (role.rule == IdRule::kAuto && range.smallest == 0 && are_dense_below(count))) {
    return choose_indices(count, role);
  }
  return {IdKind::kInteger};
}

AssignedRows assign_rows(IdColumn& column, EntryIndex entries, bool may_take_labels, const IdColumnSettings& role,
                         ThreadPool& pool) {
  AssignedRows result;
  const IdKindChoice choice = choose_id_kind(column, entries, role, pool);
  const std::uint32_t first = column.first_index.value_or(0);
  if (choice.kind == IdKind::kLabel) {
    result = assign_labels(column, may_take_labels, role, pool);
  } else if (choice.kind == IdKind::kIndex) {
    result.map = IdMap::indices(choice.indices, kRowOrderSeed, role.stream, first);
    result.lookup.ranks = IdRanks::all_below(choice.indices);
  } else {
    result.lookup.ranks = IdRanks::of(column.values, pool);
    std::vector<std::uint64_t> ids;
    ids.reserve(result.lookup.ranks.size());
    for (const std::uint32_t id : result.lookup.ranks.ids()) ids.push_back(std::uint64_t{id} + first);
    result.map = IdMap::integers(std::move(ids), kRowOrderSeed, role.stream);
  }
  const std::span<const RowIndex> order = result.map.row_order();
  reserve_large(result.lookup.rows, order.size());
  result.lookup.rows.assign(order.begin(), order.end());
  if (result.map.kind() == IdKind::kInteger) {
    const std::uint64_t largest = result.map.number_at(result.map.size() - 1).value_or(first) - first;
    if (largest < 2 * order.size())
      result.lookup = to_direct_lookup(result.lookup, static_cast<std::uint32_t>(largest));
  }
  return result;
}

void replace_by_rows(std::vector<std::uint32_t>& ids, const RowLookup& lookup, ThreadPool& pool) {
  constexpr std::size_t kIdsOfATask = std::size_t{1} << 16;
  pool.parallel_for(ids.size(), kIdsOfATask, [&](std::size_t begin, std::size_t end, unsigned) {
    const std::span<std::uint32_t> own = std::span(ids).subspan(begin, end - begin);
    if (!lookup.ranks.are_ids_ranks()) {
      for (std::uint32_t& id : own) id = lookup.ranks.rank(id);
    }
    const std::span<const RowIndex> rows = lookup.rows;
    for (std::uint32_t& rank : own) rank = rank < rows.size() ? rows[rank] : kNoRow;
  });
}

}  // namespace concerto
