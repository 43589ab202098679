// Loads and encodes the feature files of a training run.
#include "load/training_features.hpp"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/checksum.hpp"
#include "base/system/pages.hpp"
#include "config/paths.hpp"
#include "data/features/cells.hpp"
#include "data/near_ids.hpp"
#include "events/interactions.hpp"
#include "machine/memory.hpp"
#include "table/text/text_fields.hpp"

namespace concerto {
namespace {

constexpr const char* kShrinkFeaturesAdvice = "remove rows or columns from the file";

LoadedFeatures load_side_features(const Config& config, Side side, const Dataset& train, const Log& log,
                                  const ColumnNames& detected, bool has_only_likes) {
  const bool of_users = side == Side::kUsers;
  const DataConfig& data = config.data;
  const char* const noun = of_users ? "user" : "item";
  const std::string& path = of_users ? data.user_features : data.item_features;
  const IdMap& ids = of_users ? train.users() : train.items();
  require_data(path, fmt::format("data.{}_features", noun));
  FeatureFileOptions options{side, &ids,
                             parse_column_roles(of_users ? data.user_feature_roles : data.item_feature_roles)};
  options.id_names = {of_users ? data.columns.user : data.columns.item, of_users ? detected.user : detected.item};
  options.require_memory = feature_memory_check(path, config.compute.memory_limit_bytes);
  options.encoding = catalog_encoding(data);
  FeatureTable table = read_feature_table(path, options);

  LoadedFeatures loaded{path, {}, {}, {}};
  std::vector<RowIndex> trained(ids.size(), kNoRow);
  std::vector<RowIndex> cold;
  Vocabulary erased_keys;
  std::string scratch;
  for (const auto& [user, erasure] : read_erasures(of_users ? data.event_store : "").state.erasures) {
    // Ignore later erasures, so that all workers get the same users regardless of when they read the store.
    if (data.event_position == 0 || erasure.position <= data.event_position)
      erased_keys.add(feature_token(user, scratch));
  }
  std::vector<bool> is_trained(table.ids.size());
  for (RowIndex row = 0; row < table.ids.size(); ++row) {
    const std::optional<RowIndex> known = ids.find(table.spelled_id(row));
    is_trained[row] = known && ids.is_used(*known);
    if (known && is_trained[row]) {
      trained[*known] = row;
    } else if (erased_keys.find(table.ids[row]) == std::nullopt) {
      cold.push_back(row);
      loaded.cold.ids.emplace_back(table.spelled_id(row));
    }
  }
  const auto matched = static_cast<std::size_t>(std::ranges::count(is_trained, true));
  if (matched == 0) {
    const std::string remedy =
        table.matrix
            ? "list the ids of the rows in " + std::filesystem::path(path).replace_extension(".ids.txt").string()
            : fmt::format(
                  R"(check that both files write the ids alike, or if they are in another column, set data.{}_feature_roles = ["NAME=id"])",
                  noun);
    throw Error(ErrorCode::kBadInput,
                fmt::format("none of the ids, such as {}, is among the training data's {}s, such as {}; {}",
                            data::quote(table.ids[0]), noun, data::quote(ids.text(ids.used_rows().front())), remedy),
                path);
  }
  // A file may cover few of the ids, but not because it spells them differently.
  std::vector<NearId> near = find_near_ids(ids, loaded.cold.ids);
  std::erase_if(near, [&](const NearId& id) { return trained[ids.find(id.known).value()] != kNoRow; });
  if (10 * near.size() > matched) {
    throw Error(ErrorCode::kBadInput,
                fmt::format("{} ids differ from those of the training data only in zeros or case, such as {} from {}; "
                            "write them alike in both files",
                            near.size(), data::quote(near.front().given), data::quote(near.front().known)),
                path);
  }
  // Items get no intercept with implicit feedback. It would make every item without known features point in the same
  // direction as the most popular items.
  loaded.encoding = learn_encoding(table, is_trained, options.roles, of_users || config.model.objective == "explicit");
  log_warnings(table, log);
  loaded.cold.features = encode_rows(table, loaded.encoding, cold);
  loaded.trained = std::make_shared<const RowFeatures>(encode_rows(table, loaded.encoding, trained), has_only_likes);
  table = {};
  release_freed_memory();
  const std::string& id_column = loaded.encoding.id_column;
  const std::string columns = (id_column.empty() ? "" : quoted_name(id_column) + " (id), ") + describe(loaded.encoding);
  log.info(fmt::format("features of {} of the {} {}s, and of {} cold {}s: {}", matched, ids.used(), noun, cold.size(),
                       noun, columns));
  return loaded;
}

}  // namespace

void TrainingFeatures::apply_to(TrainOptions& options) const {
  for (std::size_t k = 0; k < sides.size(); ++k)
    options.features[k] = sides[k].has_value() ? sides[k].value().trained : nullptr;
}

std::uint64_t TrainingFeatures::fitting_bytes(const TrainOptions& options, std::size_t sharing_workers) const {
  // A team has three more vectors of the size of the map, and the buffers of their exchange.
  const std::uint64_t maps = sharing_workers > 1 ? 7 : 2;
  std::uint64_t bytes = 0;
  for (const std::optional<LoadedFeatures>& side : sides) {
    if (!side) continue;
    const CompressedMatrix& all = side->trained->by_row;
    const std::uint64_t rows = all.rows / sharing_workers + side->cold.features.rows;
    bytes += (maps * all.column_count + rows) *
             (FactorTable::bytes({1, options.rank, options.objective.biases}) + sizeof(Ridge::Slice));
    // The regression copies the features of its rows, and the model those of all rows.
    bytes += kBytesOfFeatureValue * (all.rows + all.columns.size());
  }
  return bytes;
}

std::uint64_t TrainingFeatures::regressed_bytes(Side side, const TrainOptions& options) const {
  const std::optional<LoadedFeatures>& loaded = for_side(side);
  return loaded ? FactorTable::bytes({loaded->trained->by_row.rows, options.rank, options.objective.biases}) : 0;
}

std::uint64_t TrainingFeatures::digest(Side side) const {
  const std::optional<LoadedFeatures>& loaded = for_side(side);
  if (!loaded) return 0;
  ChecksumStream sum;  // The feature values are omitted, because their last bits may depend on the machine.
  for (const CompressedMatrix* rows : {&loaded->trained->by_row, &loaded->cold.features}) {
    sum.update(std::as_bytes(std::span(rows->offsets)));
    sum.update(std::as_bytes(std::span(rows->columns)));
  }
  for (const std::string& id : loaded->cold.ids) sum.update(std::as_bytes(std::span(id.c_str(), id.size() + 1)));
  return sum.digest();
}

std::function<void(std::uint64_t)> feature_memory_check(const std::string& path, std::uint64_t limit_bytes) {
  return [=](std::uint64_t bytes) {
    require_memory(bytes, {limit_bytes}, "loading the features in " + path, kShrinkFeaturesAdvice);
  };
}

TrainingFeatures load_features(const Config& config, const Dataset& train, const Log& log, const ColumnNames& detected,
                               bool has_only_likes) {
  TrainingFeatures features;
  for (const Side side : {Side::kUsers, Side::kItems}) {
    const char* const noun = side == Side::kUsers ? "user" : "item";
    const std::string& path = side == Side::kUsers ? config.data.user_features : config.data.item_features;
    if (path.empty()) {
      if (config.data.split && config.data.split->by == fmt::format("new_{}s", noun))
        log.warn(
            fmt::format("the model cannot know the held-out {0}s without their features; set data.{0}_features", noun));
      continue;
    }
    try {
      features.sides[static_cast<std::size_t>(side)] =
          load_side_features(config, side, train, log, detected, has_only_likes);
    } catch (const std::bad_alloc&) {
      throw Error(ErrorCode::kOutOfMemory, fmt::format("the features do not fit in memory; {}", kShrinkFeaturesAdvice),
                  path);
    }
  }
  return features;
}

}  // namespace concerto
