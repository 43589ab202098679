// Adds cold users and items to a model, and computes priors from features (see cold_rows.hpp).
#include "recommend/cold_rows.hpp"

#include <algorithm>
#include <memory>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "compute/row_copies.hpp"
#include "config/paths.hpp"
#include "data/extended_ids.hpp"
#include "data/spellings.hpp"
#include "load/fitted_settings.hpp"
#include "load/model_files.hpp"
#include "load/more_rows.hpp"
#include "load/provenance.hpp"
#include "load/training_features.hpp"
#include "model/adjustments.hpp"
#include "model/lineage.hpp"
#include "train/solvers/support.hpp"

namespace concerto {
namespace {

const char* user_or_item_noun(Side side) {
  return side == Side::kUsers ? "user" : "item";
}

/// Extends `ids`, and returns the row of each of `added`. With `are_integers`, a spelling such as "15.0" is normalized.
std::vector<RowIndex> add_ids(IdMap& ids, std::vector<std::string> added, bool are_integers) {
  std::string scratch;
  for (std::string& id : added) {
    if (are_integers) id = std::string(feature_token(id, scratch));
  }
  IdColumn column{{}, true, added, std::nullopt};
  for (std::uint32_t k = 0; k < added.size(); ++k) column.values.push_back(k);
  const IdMap before = std::exchange(ids, extended_ids(ids, column, 0));
  std::vector<RowIndex> rows;
  std::vector<EntryIndex> offsets(ids.size() + std::size_t{1});
  for (const std::string& id : added) offsets[rows.emplace_back(ids.find(id).value()) + std::size_t{1}] = 1;
  for (RowIndex row = 0; row < ids.size(); ++row)
    offsets[row + 1] += offsets[row] + (row < before.size() && before.is_used(row) ? 1 : 0);
  ids.set_used({ids.size(), offsets});
  return rows;
}

/// Replaces the stored features of the rows in `places` by `added`, if the model stores features.
void store_features(SideFeatures& features, RowIndex rows, std::span<const RowIndex> places,
                    const CompressedRows& added) {
  if (!features.rows.owner || places.empty()) return;
  std::vector<RowIndex> sources(rows, kNoRow);
  for (RowIndex k = 0; k < places.size(); ++k) sources[places[k]] = k;
  CompressedMatrix all{0, added.column_count, {0}, {}, {}};
  for (RowIndex row = 0; row < rows; ++row)
    sources[row] == kNoRow ? append_row(features.rows.rows, row, all) : append_row(added, sources[row], all);
  features.rows = SharedRows(std::move(all));
}

/// Adds cold rows to the unadjusted copies of the factors. `appended` are the rows that the model did not have before.
void add_to_trained_rows(Adjustments& adjustments, Side side, RowRange appended, const ChangedRows& cold) {
  if (side == Side::kUsers) {
    if (RowReader& users = adjustments.trained_users) users = with_changed_rows(users, appended.begin, cold);
    return;
  }
  for (std::vector<float>* counts : {&adjustments.trend, &adjustments.recent}) {
    if (!counts->empty()) counts->resize(appended.end);
  }
  if (auto& items = adjustments.trained_items)
    items = std::make_shared<const FactorTable>(with_changed_rows(*items, appended.end, cold));
}

}  // namespace

void restore_cold_id_spellings(Model& model, Side side, const std::vector<std::string>& spellings) {
  IdMap& ids = side == Side::kUsers ? model.user_ids : model.item_ids;
  const IdType type = side == Side::kUsers ? model.user_id_type : model.item_id_type;
  if (type == IdType::kString && ids.kind() != IdKind::kLabel && !spellings.empty())
    ids = data::with_spellings(ids, spellings);
}

void add_cold_rows(Model& model, Side side, const EncodedRows& rows, const std::string& source, const LocalRows& own) {
  if (rows.ids.empty()) return;
  const bool of_users = side == Side::kUsers;
  const IdMap users_before = model.user_ids;
  IdMap& ids = of_users ? model.user_ids : model.item_ids;
  const IdMap before = ids;
  const IdType type = of_users ? model.user_id_type : model.item_id_type;
  const std::vector<RowIndex> places = add_ids(ids, rows.ids, is_integer(type));
  require_integer_ids(type, before, ids, user_or_item_noun(side), source);

  SideFeatures& features = model.features[static_cast<std::size_t>(side)];
  store_features(features, ids.size(), places, rows.features.view());
  const TableShape shape = (of_users ? model.users : model.items).shape();
  const auto is_own = [&own](RowIndex row) { return own.local(row) != kNoRow; };
  const auto count = static_cast<RowIndex>(std::ranges::count_if(places, is_own));
  ChangedRows cold{{}, FactorTable({count, shape.rank, shape.biases})};
  for (RowIndex k = 0, place = 0; k < places.size(); ++k) {
    if (!is_own(places[k])) continue;
    cold.rows.push_back(places[k]);
    apply_feature_map(*features.map, rows.features.view(), k, cold.factors, place);
    calibrate_cold_factors(*features.map, model.objective, cold.factors.row(place++));
  }
  if (model.adjustments) add_to_trained_rows(mutable_adjustments(model), side, {before.size(), ids.size()}, cold);
  if (of_users) {
    set_updated_users(model, model, cold);
  } else {
    model.items = with_changed_rows(model.items, ids.size(), cold);
  }
  features.cold_rows.insert(features.cold_rows.end(), places.begin(), places.end());
  std::ranges::sort(features.cold_rows);
  features.cold_rows.erase(std::ranges::unique(features.cold_rows).begin(), features.cold_rows.end());
  if (!model.item_counts.empty()) model.item_counts.resize(model.item_ids.size());
  if (!model.seen) return;
  model.seen = std::make_shared<const SeenItems>(
      SeenItems{with_more_rows(model.seen->trained, model.user_ids.size(), model.item_ids.size()),
                with_more_ids(model.seen->untrained, users_before, model),
                with_more_rows(model.seen->lines.get(), model.user_ids.size(), model.item_ids.size())});
}

FeatureTable read_model_features(const Model& model, Side side, const std::filesystem::path& path, const Log& log,
                                 const std::string& encoding) {
  const std::shared_ptr<const FeatureMap>& map = model.features_of(side).map;
  if (!map) {
    throw Error(
        ErrorCode::kBadInput,
        fmt::format(
            "the model was trained without {0} features; train it again with --{0}-features, or {0}_features in Python",
            user_or_item_noun(side)),
        fmt::format("{} features", user_or_item_noun(side)));
  }
  FeatureFileOptions options{side, side == Side::kUsers ? &model.user_ids : &model.item_ids};
  options.had_header = map->encoding.has_header;
  options.is_first_version = map->encoding.is_first_version;
  options.require_memory = feature_memory_check(path.string(), 0);
  options.id_names = {map->encoding.id_column};
  for (const ColumnEncoding& column : map->encoding.columns) options.column_names.push_back(column.name);
  options.column_names.push_back(map->encoding.id_column);
  options.encoding = catalog_encoding(model.config->data, encoding);
  FeatureTable table = read_feature_table(path, options);
  match_columns(table, map->encoding, log);
  return table;
}

namespace {

void add_feature_table(Model& model, Side side, const FeatureTable& table, const Log& log) {
  const IdMap& ids = side == Side::kUsers ? model.user_ids : model.item_ids;
  const FeatureEncoding& encoding = model.features_of(side).map->encoding;
  const RowIndex used = ids.used();
  Removals removals = model.trained.removed;
  for (const std::string& id : adjustments_of(model).filtered_items) removals.insert(removal_key(Side::kItems, id));
  EncodedRows cold;
  std::vector<RowIndex> rows;
  std::vector<RowIndex> warm_rows;
  std::vector<RowIndex> warm_places;
  // An update may have added an item before its features were known. They say more than its first few interactions.
  const auto is_still_new = [&, stored = model.features_of(side).rows](RowIndex item) {
    return side == Side::kItems && item < std::min<std::size_t>(stored.rows.rows, model.item_counts.size()) &&
           stored.rows.count(item) == 0 && model.item_counts[item] < kInteractionsOfWarmItem;
  };
  for (RowIndex row = 0; row < table.ids.size(); ++row) {
    if (const RowIndex place = ids.find(table.spelled_id(row)).value_or(kNoRow);
        is_warm(model, side, place) && !is_still_new(place)) {
      warm_rows.push_back(row);
      warm_places.push_back(place);
    } else if (!removals.contains(removal_key(side, table.ids[row]))) {
      rows.push_back(row);
      cold.ids.emplace_back(table.spelled_id(row));
    }
  }
  store_features(model.features[static_cast<std::size_t>(side)], ids.size(), warm_places,
                 encode_rows(table, encoding, warm_rows).view());
  cold.features = encode_rows(table, encoding, rows);
  add_cold_rows(model, side, cold, table.source);
  restore_cold_id_spellings(model, side, cold.ids);
  const std::size_t added = ids.used() - used;
  log.info(fmt::format("added {0} {1}s and recomputed {2}; {3} {1}s have interactions and keep their factors", added,
                       user_or_item_noun(side), rows.size() - added, warm_rows.size()));
  if (const std::size_t filtered = table.ids.size() - rows.size() - warm_rows.size(); filtered > 0)
    log.info(fmt::format(
        "{} ids were not added, because a filter removed them from the training data or an update from the model",
        filtered));
  std::size_t featureless = 0;
  for (RowIndex k = 0; k < cold.features.rows; ++k)
    featureless += cold.features.view().count(k) == (encoding.has_intercept ? 1 : 0) ? 1 : 0;
  if (featureless > 0)
    log.warn(fmt::format("{} of these {}s have no feature that the model knows", featureless, user_or_item_noun(side)));
}

}  // namespace

void add_feature_files(Model& model, const std::filesystem::path& items, const std::filesystem::path& users,
                       const Log& log, const std::string& encoding) {
  model.lineage = Lineage::derived_from(model.lineage);
  record_change(model.trained);
  for (const auto& [side, path] : {std::pair(Side::kItems, items), {Side::kUsers, users}}) {
    if (!path.empty()) add_feature_table(model, side, read_model_features(model, side, path, log, encoding), log);
  }
}

CompressedMatrix read_item_content(const Model& model, const std::filesystem::path& path, const Log& log,
                                   const std::string& encoding) {
  if (path.empty()) return {};
  require_data(path, "--item-features");
  const FeatureTable table = read_model_features(model, Side::kItems, path, log, encoding);
  std::vector<RowIndex> rows(model.item_ids.size(), kNoRow);
  for (RowIndex row = 0; row < table.ids.size(); ++row) {
    if (const std::optional<RowIndex> item = model.item_ids.find(table.spelled_id(row))) rows[*item] = row;
  }
  return encode_rows(table, model.features_of(Side::kItems).map->encoding, rows);
}

bool is_warm(const Model& model, Side side, RowIndex row) {
  const IdMap& ids = side == Side::kUsers ? model.user_ids : model.item_ids;
  return row < ids.size() && ids.is_used(row) && !std::ranges::binary_search(model.features_of(side).cold_rows, row);
}

FoldIn with_user_features(const FoldIn& solve, const Model& model, FeatureTable table) {
  const std::shared_ptr<const FeatureMap>& map = model.features_of(Side::kUsers).map;
  if (!map)
    throw Error(ErrorCode::kBadInput,
                "only a saved model that was trained with user features takes them; pass a history instead",
                "features");
  if (!table.columns.empty()) match_columns(table, map->encoding, Log());
  FactorTable prior({1, map->weights.rank(), model.objective.biases});
  apply_feature_map(*map, encode_rows(table, map->encoding, std::array{RowIndex{0}}).view(), 0, prior, 0);
  FactorTable cold = prior;
  calibrate_cold_factors(*map, model.objective, cold.row(0));
  for (float& value : prior.row(0)) value *= map->strength;
  for (float& bias : prior.biases()) bias *= map->strength;
  return [&solve, prior, cold](Backend& backend, const CompressedRows& history, const FactorTable*) {
    return history.entries() == 0 ? cold : solve(backend, history, &prior);
  };
}

std::vector<std::pair<std::string, std::string>> describe_features(const Model& model) {
  std::vector<std::pair<std::string, std::string>> lines;
  for (const Side side : {Side::kUsers, Side::kItems}) {
    const SideFeatures& features = model.features_of(side);
    if (!features.map) continue;
    std::string label = fmt::format("{} features", user_or_item_noun(side));
    for (const std::string& line : describe_columns(features.map->encoding))
      lines.emplace_back(std::exchange(label, ""), line);
    lines.emplace_back(fmt::format("cold {}s", user_or_item_noun(side)), std::to_string(features.cold_rows.size()));
  }
  return lines;
}

std::optional<FactorTable> stored_priors(const Model& model, Side side, std::span<const RowIndex> rows) {
  const SideFeatures& features = model.features_of(side);
  if (!features.rows.owner || !takes_priors(train_options_of(model).solver)) return std::nullopt;
  CompressedMatrix scaled = gather_rows(features.rows.rows, rows);
  for (float& value : scaled.values) value *= features.map->strength;
  FactorTable priors({scaled.rows, features.map->weights.rank(), model.objective.biases});
  for (RowIndex k = 0; k < scaled.rows; ++k) apply_feature_map(*features.map, scaled.view(), k, priors, k);
  return priors;
}

FactorTable fold_in_with_priors(const FoldIn& solve, Backend& backend, const Model& model, const IdMap& users,
                                const CompressedRows& histories) {
  if (!model.features_of(Side::kUsers).map) return solve(backend, histories, nullptr);
  std::vector<RowIndex> rows(users.size());
  for (RowIndex user = 0; user < rows.size(); ++user)
    rows[user] = model.user_ids.find(users.text(user)).value_or(kNoRow);
  const std::optional<FactorTable> priors = stored_priors(model, Side::kUsers, rows);
  return solve(backend, histories, priors ? &*priors : nullptr);
}

Model open_for_fold_in(const std::filesystem::path& path, SeenPart seen) {
  Model model = open_model(path, "MODEL", 2, seen);
  if (!model.features_of(Side::kUsers).map || seen == SeenPart::kPairsAndValues) return model;
  model = {};
  model = open_model(path, "MODEL", 2, SeenPart::kPairsAndValues);
  if (seen == SeenPart::kNone) model.seen = nullptr;
  return model;
}

FixedItems fixed_items(const Model& model) {
  const SideFeatures& features = model.features_of(Side::kItems);
  FixedItems items{&trained_items(model), features.map ? features.trained_rows : model.item_ids.size(),
                   features.cold_rows};
  items.scored = &model.items;
  return items;
}

}  // namespace concerto
