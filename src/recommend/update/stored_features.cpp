// Maintains a model's side features during updates and removals (see stored_features.hpp).
#include "recommend/update/stored_features.hpp"

#include <fmt/format.h>

#include "compute/row_copies.hpp"
#include "load/fitted_settings.hpp"
#include "recommend/cold_rows.hpp"
#include "train/solvers/support.hpp"

namespace concerto {

bool lacks_priors(const Model& model, Side side) {
  return model.features_of(side).map && !model.features_of(side).rows.owner &&
         takes_priors(train_options_of(model).solver);
}

void zero_cold_rows(const Model& model, Side side, FactorTable& table, RowIndex first) {
  const std::vector<RowIndex>& cold = model.features_of(side).cold_rows;
  for (auto row = std::ranges::lower_bound(cold, first); row != cold.end() && *row - first < table.rows(); ++row)
    std::ranges::fill(table.row(*row - first), 0.0F);
}

RowIndex appended_cold_rows(const Model& model, Side side) {
  const SideFeatures& features = model.features_of(side);
  return features.map ? (side == Side::kUsers ? model.users : model.items).rows() - features.trained_rows : 0;
}

void carry_over_features(const Model& old, const RowLengths& lengths, Side side, ChangedRows& changed, Model& model,
                         const Log& log) {
  if (lacks_priors(old, side)) {
    log.warn(
        fmt::format("the model does not store the features of its {}s, because an earlier version of Concerto trained "
                    "it, so the update only approximates their effect; train it again for exact updates",
                    side == Side::kUsers ? "user" : "item"));
  }
  SideFeatures& features = model.features[static_cast<std::size_t>(side)] = old.features_of(side);
  if (features.rows.owner) features.rows = with_more_rows(features.rows, lengths.rows, features.rows.rows.column_count);
  const EntryIndex enough = side == Side::kItems ? kInteractionsOfWarmItem : 1;
  std::vector<bool> has_warmed(lengths.rows);
  for (RowIndex k = 0; k < changed.rows.size(); ++k) {
    RowIndex& row = changed.rows[k];
    if (!std::ranges::binary_search(features.cold_rows, row)) continue;
    has_warmed[row] = lengths.count(row) >= enough &&
                      std::ranges::any_of(changed.factors.row(k), [](float value) { return value != 0.0F; });
    if (!has_warmed[row]) row = kNoRow;
  }
  const RowIndex appended = lengths.rows - (side == Side::kUsers ? old.users : old.items).rows();
  const auto warmed = std::erase_if(features.cold_rows, [&](RowIndex row) { return has_warmed[row]; });
  features.trained_rows = std::min(features.trained_rows + appended + static_cast<RowIndex>(warmed), lengths.rows);
}

void renumber_features(Model& model, Side side, std::span<const RowIndex> sources, std::span<const RowIndex> places) {
  SideFeatures& features = model.features[static_cast<std::size_t>(side)];
  if (!features.map) return;
  if (features.rows.owner) features.rows = SharedRows(gather_rows(features.rows.rows, sources));
  for (RowIndex& row : features.cold_rows) row = places[row];
  std::erase(features.cold_rows, kNoRow);
  if (sources.size() < places.size())
    features.trained_rows = static_cast<RowIndex>(std::max<std::size_t>(sources.size() - features.cold_rows.size(), 1));
}

}  // namespace concerto
