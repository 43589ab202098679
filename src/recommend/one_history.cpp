// Filtering and merging one user's interactions, and solving for the user's factors.
#include "recommend/one_history.hpp"

#include <algorithm>
#include <utility>

#include "concerto/base/error.hpp"
#include "concerto/train/fold_in.hpp"

#include "setup/data/value_checks.hpp"

namespace concerto {

SoftmaxFoldIn softmax_fold_in(const FactorSource& source, Backend& backend) {
  return {backend, source.catalog().ids(Side::kItems).size(),
          [&source](std::span<const RowIndex> items) { return source.factors(Side::kItems, items); },
          source.catalog().model().objective};
}

FoldedUser fold_in_one(const FactorSource& source, std::span<const HistoryEntry> history, const FoldInBasis& basis,
                       Backend& backend) {
  const Catalog& catalog = source.catalog();
  const DatasetOptions& rules = catalog.entry_rules();
  FoldedUser user{FactorTable(catalog.shape(1)), {}, 0};
  std::vector<std::pair<RowIndex, float>> entries;
  for (const auto& [id, value] : history) {
    const std::optional<RowIndex> item = catalog.find(Side::kItems, id);
    user.unknown_items += item ? 0 : 1;
    if (item) user.items.push_back(*item);
    if (item && (!value || rules.accepts(*value))) entries.emplace_back(*item, value.value_or(1.0F));
  }
  std::ranges::sort(user.items);
  std::ranges::stable_sort(entries, {}, &std::pair<RowIndex, float>::first);
  std::vector<RowIndex> items;
  CompressedMatrix row;  // Its columns are places in `items`.
  for (const auto& [item, value] : entries) {
    if (items.empty() || items.back() != item || rules.duplicates == Duplicates::kKeep) {
      row.columns.push_back(static_cast<RowIndex>(items.size()));
      row.values.push_back(value);
      items.push_back(item);
    } else if (rules.duplicates == Duplicates::kError) {
      throw Error(ErrorCode::kBadInput,
                  "history contains a duplicate item, which this model's data.duplicates setting does not allow");
    } else {
      row.values.back() = rules.duplicates == Duplicates::kSum ? row.values.back() + value : value;
    }
  }
  if (items.empty()) return user;
  if (!rules.use_values) row.values.clear();
  row.rows = 1;
  row.column_count = static_cast<RowIndex>(items.size());
  row.offsets = {0, items.size()};
  const Objective& objective = catalog.model().objective;
  require_weights(row.view(), objective, "history");
  if (basis.softmax) {
    row.columns = std::move(items);
    row.column_count = catalog.ids(Side::kItems).size();
    user.factors = basis.softmax->users(backend, row.view());
    return user;
  }
  user.factors = fold_in_users(backend, source.factors(Side::kItems, items), row.view(), objective, basis.gram,
                               catalog.ids(Side::kItems).size());
  return user;
}

}  // namespace concerto
