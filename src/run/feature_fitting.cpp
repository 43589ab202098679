// Loads side features, fits their maps and adds cold rows (see feature_fitting.hpp).
#include "run/feature_fitting.hpp"

#include <algorithm>
#include <memory>
#include <numeric>
#include <set>
#include <tuple>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "compute/row_copies.hpp"
#include "data/partition.hpp"
#include "load/own_rows.hpp"
#include "recommend/cold_rows.hpp"
#include "train/features/row_priors.hpp"
#include "train/solvers/support.hpp"

namespace concerto {
namespace {

constexpr std::uint32_t kFinalRidgeSteps = 50;

/// Removes the `filtered` ids from the cold items. An item whose interactions a filter has removed is not new.
void drop_cold_ids(EncodedRows& cold, const std::vector<std::string>& filtered, const Log& log) {
  const IdMap ids = IdMap::labels(filtered, kRowOrderSeed, 0);
  const auto is_filtered = [&ids](const std::string& id) { return ids.find(id).has_value(); };
  std::vector<RowIndex> kept;
  for (RowIndex row = 0; row < cold.ids.size(); ++row) {
    if (!is_filtered(cold.ids[row])) kept.push_back(row);
  }
  const std::size_t dropped = std::erase_if(cold.ids, is_filtered);
  if (dropped == 0) return;
  cold.features = gather_rows(cold.features.view(), kept);
  log.info(fmt::format("{} of the cold items are left out, because a filter removed their interactions", dropped));
}

SideFeatures fit_side_features(const Model& model, Side side, const LoadedFeatures& loaded, const Dataset& train,
                               const TrainOptions& options, const data::OwnUsers& own) {
  const FactorTable& table = side == Side::kUsers ? model.users : model.items;
  const std::unique_ptr<Ridge> ridge =
      make_regression(train, side, loaded.trained, options, own.rows(table.rows()), own.team);
  const RowReader& read = model.reader_of(side);
  read ? ridge->fit(read, kFinalRidgeSteps) : ridge->fit(table, kFinalRidgeSteps);
  FeatureMap map{loaded.encoding, std::move(*ridge).take_coefficients()};
  map.strength = takes_priors(options.solver) ? static_cast<float>(options.feature_strength) : 1.0F;
  SideFeatures features{std::make_shared<const FeatureMap>(std::move(map)), {}, table.rows()};
  // The features of users may be personal, so they are kept only if updates need them.
  if (side == Side::kItems || takes_priors(options.solver))
    features.rows = {loaded.trained->by_row.view(), loaded.trained};
  return features;
}

}  // namespace

bool is_measured_in_training(const SharedHeldOut& held_out, const Dataset& train, const DataConfig& data) {
  if (!held_out.is_there() || (data.item_features.empty() && data.user_features.empty())) return true;
  // Look for a held-out pair whose user and item both have training interactions. Having a row is not enough, because a
  // cold id has one too if ids are indices. The first chunk of users usually contains such a pair.
  const RowLengths users = train.lengths(Side::kUsers);
  const auto is_warm_item = [items = train.lengths(Side::kItems)](RowIndex item) { return items.count(item) > 0; };
  for (RowIndex chunk = 0; held_out.facts().known_entries > 0 && chunk < chunk_count(users.rows); ++chunk) {
    const std::vector rows{chunk_range(users.rows, chunk)};
    const CompressedMatrix known = held_out.of_users(rows, false, LocalRows(rows)).known;
    for (RowIndex row = 0; row < known.rows; ++row) {
      if (users.count(rows.front().begin + row) > 0 && std::ranges::any_of(known.view().row_columns(row), is_warm_item))
        return true;
    }
  }
  return false;
}

void set_feature_priors(const TrainingFeatures& features, TrainOptions& options) {
  options.features = {};
  if (options.feature_strength > 0.0) features.apply_to(options);
}

TrainingFeatures features_of_sample(TrainingFeatures features, const Dataset& all, const Dataset& sample) {
  if (std::optional<LoadedFeatures>& users = features.sides[static_cast<std::size_t>(Side::kUsers)]) {
    users->trained = std::make_shared<const RowFeatures>(
        local_rows(users->trained->by_row.view(), std::array{RowRange{0, sample.users().size()}}));
    users->cold = {};
  }
  std::optional<LoadedFeatures>& items = features.sides[static_cast<std::size_t>(Side::kItems)];
  for (RowIndex item = 0; items && item < all.items().size(); ++item) {
    if (sample.items().is_used(item) || items->trained->by_row.view().count(item) == 0) continue;
    items->cold.ids.push_back(all.items().text(item));
    append_row(items->trained->by_row.view(), item, items->cold.features);
  }
  return features;
}

void add_features(Model& model, const TrainingFeatures& features, const Dataset& train, TrainOptions options,
                  const ThreadPool& pool, const data::OwnUsers& own) {
  options.threads = pool.size();
  options.rank = model.items.rank();
  options.objective.biases = model.objective.biases;
  for (const Side side : {Side::kUsers, Side::kItems}) {
    const std::optional<LoadedFeatures>& loaded = features.for_side(side);
    if (!loaded) continue;
    // If every worker has the whole matrix, each fits the same map, whatever their number.
    const data::OwnUsers rows = side == Side::kItems ? own_items(model, own.team)
                                : model.read_users   ? own
                                                     : data::OwnUsers();
    model.features[static_cast<std::size_t>(side)] = fit_side_features(model, side, *loaded, train, options, rows);
    add_cold_rows(model, side, loaded->cold, loaded->source, rows.numbers);
  }
}

HeldOut with_cold_entries(const HeldOut& held_out, const Model& model, const data::OwnUsers& own) {
  const CompressedRows known = held_out.known.view();
  const bool has_names = held_out.named_unknown.size() == held_out.unknown.size();
  HeldOut all{{own.numbers.count(model.users.rows()), model.item_ids.size(), {0}, {}, {}},
              has_names ? std::vector<UnknownEntry>() : held_out.unknown};
  std::vector<std::tuple<RowIndex, RowIndex, float>> entries;
  std::set<std::string_view> strangers;
  for (std::size_t k = 0; k < held_out.named_unknown.size(); ++k) {
    const NamedEntry& entry = held_out.named_unknown[k];
    RowIndex user = held_out.unknown[k].user;
    if (user == kNoRow) user = own.numbers.local(model.user_ids.find(entry.user).value_or(kNoRow));
    const RowIndex item = model.item_ids.find(entry.item).value_or(kNoRow);
    if (user == kNoRow) strangers.insert(entry.user);
    if (user == kNoRow || item == kNoRow) {
      all.unknown.push_back({user, item, entry.value});
    } else {
      entries.emplace_back(user, item, entry.value);
    }
  }
  all.unknown_users = has_names ? strangers.size() : held_out.unknown_users;
  for (RowIndex user = 0; user < known.rows; ++user) {
    for (EntryIndex e = known.offsets[user]; e < known.offsets[user + 1]; ++e)
      entries.emplace_back(user, known.columns[e], known.value(e));
  }
  std::ranges::sort(entries);
  all.known.offsets.resize(all.known.rows + std::size_t{1});
  for (const auto& [user, item, value] : entries) {
    ++all.known.offsets[user + std::size_t{1}];
    all.known.columns.push_back(item);
    if (!model.values_ignored) all.known.values.push_back(value);
  }
  std::partial_sum(all.known.offsets.begin(), all.known.offsets.end(), all.known.offsets.begin());
  return all;
}

void load_run_features(const Config& config, LoadedData& data, const Log& log) {
  const std::vector<float>& extremes = data.summary.extremes;
  data.features =
      load_features(config, data.train, log, data.read_as.columns, !extremes.empty() && extremes.front() > 0.0F);
  for (const Side side : {Side::kUsers, Side::kItems}) {
    std::optional<LoadedFeatures>& loaded = data.features.sides[static_cast<std::size_t>(side)];
    if (!loaded) continue;
    if (side == Side::kItems) drop_cold_ids(loaded->cold, data.counts.filtered_items, log);
    data.parts.push_back({side == Side::kUsers ? "data.user_features" : "data.item_features",
                          data.features.digest(side),
                          fmt::format("{} values of {} features, {} cold ids", loaded->trained->by_row.columns.size(),
                                      loaded->encoding.features(), loaded->cold.ids.size())});
  }
  const auto is_measured_later = [&](const LoadedHeldOut& set, const std::vector<VisitEntry>& visits) {
    const bool has_only_visits = config.model.objective == "implicit" && !visits.empty() && !set.facts().has_known_user;
    return set.is_there() && (has_only_visits || !is_measured_in_training(set, data.train, config.data));
  };
  if (is_measured_later(data.test, data.test_visits)) std::swap(data.test, data.cold_test);
  if (!is_measured_later(data.validation, data.validation_visits)) return;
  std::swap(data.validation, data.cold_validation);
  if (config.solver.stop_after == 0) return;
  throw Error(ErrorCode::kBadInput,
              "the validation set has only cold users or items, which are measured after training; pass a file with "
              "warm ones as data.validation, or turn early stopping off",
              "solver.stop_after");
}

}  // namespace concerto
