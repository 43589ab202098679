// Filtering and merging one user's interactions, and solving for the user's factors.
#include "recommend/one_history.hpp"

#include <algorithm>
#include <array>
#include <cmath>
#include <numeric>
#include <utility>

#include "concerto/base/error.hpp"
#include "concerto/train/fold_in.hpp"

#include "recommend/cold_rows.hpp"
#include "setup/data/value_checks.hpp"

namespace concerto {
namespace {

/// The softmax loss has no penalty, so the features count like one more interaction.
void blend_directions(std::span<const float> prior, std::size_t interactions, std::span<float> user) {
  const std::span<float> direction = user.first(user.size() - 1);
  for (std::size_t c = 0; c < direction.size(); ++c) direction[c] += prior[c] / static_cast<float>(interactions);
  const float length = std::sqrt(std::inner_product(direction.begin(), direction.end(), direction.begin(), 0.0F));
  for (float& value : direction) value /= std::max(length, 1e-20F);
}

}  // namespace

SoftmaxFoldIn softmax_fold_in(const FactorSource& source, Backend& backend) {
  const Model& model = source.catalog().model();
  return {backend, trained_item_rows(model, model.item_ids.size()),
          [&source](std::span<const RowIndex> items) { return source.factors(Side::kItems, items); }, model.objective,
          model.features_of(Side::kItems).cold_rows};
}

FactorTable prior_of_user(const Catalog& catalog, FeatureTable table) {
  const std::shared_ptr<const FeatureMap>& map = catalog.model().features_of(Side::kUsers).map;
  if (!map)
    throw Error(ErrorCode::kBadInput,
                "only a saved model that was trained with user features takes them; pass a history instead",
                "features");
  if (!table.columns.empty()) match_columns(table, map->encoding, Log());
  FactorTable prior(catalog.shape(1));
  apply_map(*map, encode_rows(table, map->encoding, std::array{RowIndex{0}}).view(), 0, prior, 0);
  return prior;
}

FoldedUser fold_in_one(const FactorSource& source, std::span<const HistoryEntry> history, const FoldInBasis& basis,
                       Backend& backend, const FactorTable* prior) {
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
  const Objective& objective = catalog.model().objective;
  if (items.empty() && prior != nullptr) {
    user.factors = *prior;
    calibrate(*catalog.model().features_of(Side::kUsers).map, objective, user.factors.row(0));
  }
  if (items.empty()) return user;
  if (!rules.use_values) row.values.clear();
  row.rows = 1;
  row.column_count = static_cast<RowIndex>(items.size());
  row.offsets = {0, items.size()};
  require_weights(row.view(), objective, "history");
  if (basis.softmax) {
    row.columns = std::move(items);
    row.column_count = catalog.ids(Side::kItems).size();
    user.factors = basis.softmax->users(backend, row.view());
    if (prior != nullptr) blend_directions(prior->row(0), row.columns.size(), user.factors.row(0));
    return user;
  }
  FactorTable target = prior != nullptr ? *prior : FactorTable();
  if (prior != nullptr) {  // as in training
    const float strength = catalog.model().features_of(Side::kUsers).map->strength;
    for (float& value : target.row(0)) value *= strength;
    for (float& bias : target.biases()) bias *= strength;
  }
  user.factors = fold_in_users(backend, source.factors(Side::kItems, items), row.view(), objective, basis.gram,
                               trained_item_rows(catalog.model(), catalog.ids(Side::kItems).size()),
                               prior != nullptr ? &target : nullptr);
  return user;
}

}  // namespace concerto
