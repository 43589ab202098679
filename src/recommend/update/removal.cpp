// Removes users and items from a model (see removal.hpp).
#include "recommend/update/removal.hpp"

#include <set>

#include <fmt/format.h>

#include "base/system/pages.hpp"
#include "compute/row_copies.hpp"
#include "data/extended_ids.hpp"
#include "data/input_lines.hpp"
#include "data/near_ids.hpp"
#include "data/pair_sample.hpp"
#include "data/partition.hpp"
#include "data/read_ahead.hpp"
#include "model/adjustments.hpp"
#include "model/lineage.hpp"
#include "recommend/update/stored_features.hpp"
#include "recommend/update/update.hpp"

namespace concerto {
namespace {

/// The rows of an id map that remain after a removal. If ids are indices, a removed id keeps an unused row, so that no
/// index changes.
struct RemainingRows {
  RemainingRows(const IdMap& before, std::span<const std::string> removed) : places(before.size()) {
    for (const std::string& id : removed) {
      if (const std::optional<RowIndex> row = before.find(id)) places[*row] = kNoRow;
    }
    std::vector<EntryIndex> uses{0};
    uses.reserve(before.size() + std::size_t{1});
    sources.reserve(before.size());
    for (RowIndex row = 0; row < before.size(); ++row) {
      const bool remains = places[row] != kNoRow;
      if (!remains && before.kind() != IdKind::kIndex) continue;
      if (remains) places[row] = static_cast<RowIndex>(sources.size());
      sources.push_back(remains ? row : kNoRow);
      uses.push_back(uses.back() + (remains && before.is_used(row) ? 1 : 0));
    }
    if (sources.empty()) return;
    ids = sources.size() == before.size() ? before : remap_id_rows(before, places);
    ids.set_used({ids.size(), uses});
  }

  [[nodiscard]] CompressedMatrix remap_matrix(const CompressedRows& matrix, std::span<const RowIndex> rows) const {
    CompressedMatrix kept{static_cast<RowIndex>(rows.size()), ids.size(), {0}, {}, {}};
    kept.offsets.reserve(rows.size() + 1);
    kept.columns.reserve(matrix.columns.size());
    kept.values.reserve(matrix.values.size());
    for (const RowIndex row : rows) {
      for (EntryIndex k = 0; row < matrix.rows && k < matrix.count(row); ++k) {
        const RowIndex place = places[matrix.row_columns(row)[k]];
        if (place != kNoRow) kept.columns.push_back(place);
        if (place != kNoRow && !matrix.values.empty()) kept.values.push_back(matrix.row_values(row)[k]);
      }
      kept.offsets.push_back(kept.columns.size());
      if (kept.offsets.size() % kRowsBetweenDrops == 0) drop_pages(matrix);
    }
    return kept;
  }

  /// Returns false if `id` is in `before`, the map that this was made from, and is removed.
  [[nodiscard]] bool keeps(const IdMap& before, const std::string& id) const {
    const std::optional<RowIndex> row = before.find(id);
    return !row || places[*row] != kNoRow;
  }

  /// Wraps a reader of the old rows in one that reads the remaining rows on demand.
  [[nodiscard]] RowReader remap_reader(RowReader read) const {
    const auto all = std::make_shared<const std::vector<RowIndex>>(sources);
    return [read = std::move(read), all, known = static_cast<RowIndex>(places.size())](RowRange rows) {
      std::vector<RowIndex> wanted(all->begin() + rows.begin, all->begin() + rows.end);
      // `kNoRow` occurs only if ids are indices, and then no row has moved.
      const auto source = [&](RowIndex row) { return (*all)[row] == kNoRow ? row : (*all)[row]; };
      const RowRange old =
          whole_chunks(std::array{RowRange{source(rows.begin), source(rows.end - 1) + 1}}, known).front();
      for (RowIndex& row : wanted) row = row == kNoRow ? kNoRow : row - old.begin;
      return gather_factors(read(old), wanted);
    };
  }

  IdMap ids;
  std::vector<RowIndex> places;   ///< The new row of each old one, or kNoRow.
  std::vector<RowIndex> sources;  ///< The old row of each new one, or kNoRow.
};

RemainingRows remove_rows(Model& model, Side side, std::span<const std::string> removed, bool is_lasting,
                          const Log& log) {
  const bool of_users = side == Side::kUsers;
  const char* const noun = of_users ? "user" : "item";
  IdMap& ids = of_users ? model.user_ids : model.item_ids;
  IdMap others;
  if (model.seen) others = of_users ? model.seen->untrained.other_users : model.seen->untrained.other_items;
  std::vector<std::string> unknown;
  for (const std::string& id : removed) {
    const std::optional<RowIndex> row = ids.find(id);
    const bool is_known = row ? ids.kind() != IdKind::kIndex || ids.is_used(*row) : others.find(id).has_value();
    if (!is_known && !model.trained.removed.contains(removal_key(side, id))) unknown.push_back(id);
  }
  RemainingRows remaining(ids, removed);
  if (!unknown.empty()) {
    if (is_lasting) {
      const std::string where = fmt::format("the {}s to remove", noun);
      reject_near_ids(remaining.ids, unknown, {}, where);
      reject_near_ids(RemainingRows(others, removed).ids, unknown, {}, where);
    }
    log.warn(fmt::format(R"(the model does not know {} of the {} {}s to remove, such as "{:.100}")", unknown.size(),
                         removed.size(), noun, unknown.front()));
  }
  if (remaining.ids.used() == 0)
    throw Error(ErrorCode::kBadInput, fmt::format("no {} would remain; remove fewer, or delete the model", noun));
  FactorTable& factors = of_users ? model.users : model.items;
  if (of_users && model.read_users) {
    model.read_users = remaining.remap_reader(model.read_users);
    factors = FactorTable::partial({remaining.ids.size(), factors.rank(), factors.shape().biases});
  } else {
    factors = gather_factors(factors, remaining.sources);
  }
  ids = remaining.ids;
  renumber_features(model, side, remaining.sources, remaining.places);
  return remaining;
}

/// Returns the elements of `times`, which is empty or has one for each entry of `pairs`, whose user and item remain.
template <class Time>
std::vector<Time> remaining_times(const CompressedRows& pairs, std::span<const Time> times, const RemainingRows& users,
                                  const RemainingRows& items) {
  std::vector<Time> kept;
  kept.reserve(times.size());
  for (RowIndex user = 0; user < pairs.rows && !times.empty(); ++user) {
    for (EntryIndex e = pairs.offsets[user]; e < pairs.offsets[user + 1]; ++e) {
      if (users.places[user] != kNoRow && items.places[pairs.columns[e]] != kNoRow) kept.push_back(times[e]);
    }
    if (user % kRowsBetweenDrops != 0) continue;
    drop_pages(pairs);
    drop_file_pages(std::as_bytes(times));
  }
  return kept;
}

void remap_adjustments(const Model& old, const RemainingRows& users, const RemainingRows& items, Model& model) {
  Adjustments& kept = mutable_adjustments(model);
  if (kept.trained_users)
    kept.trained_users = old.read_users ? users.remap_reader(kept.trained_users)
                                        : make_row_reader(gather_factors(trained_users(old), users.sources));
  if (kept.trained_items)
    kept.trained_items = std::make_shared<const FactorTable>(gather_factors(trained_items(old), items.sources));
  for (RowIndex& item : kept.new_items) item = items.places[item];
  std::erase(kept.new_items, kNoRow);
  for (std::vector<float>* counts : {&kept.trend, &kept.recent}) {
    const std::vector<float> before = std::exchange(*counts, {});
    if (before.empty()) continue;
    for (const RowIndex item : items.sources) counts->push_back(item == kNoRow ? 0.0F : before[item]);
  }
  if (kept.own_counts.owner) kept.own_counts = SharedRows(items.remap_matrix(kept.own_counts.rows, users.sources));
  if (!kept.seconds || !old.seen) return;
  kept.seconds =
      std::make_shared<const std::vector<double>>(remaining_times(old.seen->trained.rows, *kept.seconds, users, items));
}

}  // namespace

Model without_ids(const Model& old, std::span<const std::string> users, std::span<const std::string> items,
                  ThreadPool& pool, const Log& log, bool is_lasting) {
  Model model = old;
  model.lineage = Lineage::derived_from(old.lineage);
  const RemainingRows of_users = remove_rows(model, Side::kUsers, users, is_lasting, log);
  const RemainingRows of_items = remove_rows(model, Side::kItems, items, is_lasting, log);
  log.info(fmt::format("removed {} users and {} items", old.user_ids.used() - model.user_ids.used(),
                       old.item_ids.used() - model.item_ids.used()));
  model.trained_pairs = {};
  model.item_counts.assign(old.item_counts.empty() ? 0 : model.items.rows(), 0);
  if (!old.seen) {
    for (RowIndex item = 0; item < old.item_counts.size(); ++item) {
      if (of_items.places[item] != kNoRow) model.item_counts[of_items.places[item]] = old.item_counts[item];
    }
  } else {
    const UserItems& before = old.seen->untrained;
    const RemainingRows other_users(before.other_users, users);
    const RemainingRows other_items(before.other_items, items);
    std::vector<RowIndex> rows = of_users.sources;
    for (const RowIndex other : other_users.sources) rows.push_back(old.user_ids.size() + other);
    SeenItems seen{SharedRows(of_items.remap_matrix(old.seen->trained.rows, of_users.sources)), {}};
    if (before.items.rows > 0) {
      seen.untrained = {of_items.remap_matrix(before.items.view(), rows), other_users.ids, other_items.ids,
                        other_items.remap_matrix(before.other_pairs.view(), rows)};
    }
    if (const InputLines* lines = old.seen->lines.get()) {
      const CompressedRows& all = lines->by_user.rows;
      InputLines kept(of_items.remap_matrix(all, of_users.sources),
                      remaining_times(all, lines->times, of_users, of_items), lines->others);
      kept.keep_others([&](Side side, const std::string& id) {
        return side == Side::kUsers ? of_users.keeps(old.user_ids, id) && other_users.keeps(before.other_users, id)
                                    : of_items.keeps(old.item_ids, id) && other_items.keeps(before.other_items, id);
      });
      seen.lines = std::make_shared<const InputLines>(std::move(kept));
    }
    model.item_counts.resize(model.items.rows());
    for (const RowIndex item : seen.trained.rows.columns) ++model.item_counts[item];
    model.trained_pairs = sample_pairs(seen.trained.rows, model.user_ids, model.item_ids, pool);
    model.seen = std::make_shared<const SeenItems>(std::move(seen));
  }
  if (old.adjustments) {
    remap_adjustments(old, of_users, of_items, model);
    const std::set<std::string_view> removed(items.begin(), items.end());
    std::erase_if(mutable_adjustments(model).filtered_items,
                  [&](const std::string& id) { return removed.contains(id); });
  }
  const auto warm = [&model](Side side, const IdMap& ids) {
    return ids.used() - static_cast<RowIndex>(model.features_of(side).cold_rows.size());
  };
  Provenance& trained = model.trained;
  record_change(trained);
  trained.users = warm(Side::kUsers, model.user_ids);
  trained.items = warm(Side::kItems, model.item_ids);
  if (model.seen) trained.entries = model.seen->trained.rows.entries();
  if (!is_lasting) return model;
  for (const std::string& id : users) trained.removed.insert(removal_key(Side::kUsers, id));
  for (const std::string& id : items) trained.removed.insert(removal_key(Side::kItems, id));
  return model;
}

bool apply_removals(Model& model, const Removals& removals, ThreadPool& pool, const Log& log) {
  if (removals.empty()) return false;
  std::vector<std::string> users;
  std::vector<std::string> items;
  // If ids are indices, an unused row may still have seen interactions, which are in `pairs`.
  const auto search = [&](const IdMap& ids, Side side, const CompressedRows& pairs = {}) {
    for (RowIndex row = 0; row < ids.size(); ++row) {
      const bool is_stored = ids.is_used(row) || (row < pairs.rows && pairs.count(row) > 0);
      if (is_stored && removals.contains(removal_key(side, ids.text(row))))
        (side == Side::kUsers ? users : items).push_back(ids.text(row));
    }
  };
  const UserItems none;
  const UserItems& untrained = model.seen ? model.seen->untrained : none;
  search(model.user_ids, Side::kUsers, untrained.items.view());
  search(model.item_ids, Side::kItems);
  search(untrained.other_users, Side::kUsers);
  search(untrained.other_items, Side::kItems);
  if (users.empty() && items.empty()) return false;
  model = without_ids(model, users, items, pool, log, /*is_lasting=*/false);
  return true;
}

}  // namespace concerto
