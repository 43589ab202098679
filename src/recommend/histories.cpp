// Folding in from files: which users there are is decided here, their factors come from the train layer.
#include "recommend/histories.hpp"

#include <algorithm>
#include <iterator>
#include <string>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/train/fold_in.hpp"

#include "setup/data/built_file.hpp"
#include "setup/data/reading_rules.hpp"
#include "setup/data/value_checks.hpp"
#include "setup/json_text.hpp"

namespace concerto {
namespace {

/// The distinct ids of a column as text, without those that have entries in `known`.
std::vector<std::string> distinct_ids(const IdColumn& column, const IdMap* known) {
  std::vector<std::string> ids;
  if (column.is_label) {
    ids = column.labels;
  } else {
    std::vector<std::uint32_t> values = column.values;
    std::sort(values.begin(), values.end());
    values.erase(std::unique(values.begin(), values.end()), values.end());
    ids.reserve(values.size());
    for (const std::uint32_t value : values) ids.push_back(column.text(value));
  }
  const auto is_known = [known](const std::string& id) {
    const auto row = known->find(id);
    return row && known->is_used(*row);
  };
  if (known != nullptr) std::erase_if(ids, is_known);
  std::sort(ids.begin(), ids.end());
  return ids;
}

constexpr std::uint64_t kUserStream = 0;

/// Entries in the rows of `ids`, which mean something for the model, or are an error in `where`.
FoldedUsers users_with(IdMap ids, HeldOut entries, const Model& model, const std::string& where) {
  require_weights(entries.known.view(), model.objective, where);
  FoldedUsers users;
  users.ids = std::move(ids);
  users.seen = std::move(entries.known);
  users.item_ids = entries.item_ids;
  return users;
}

FoldedUsers with_factors(FoldedUsers users, const Model& model, Backend& backend) {
  users.factors = fold_in_users(backend, model.items, users.seen.view(), model.objective);
  return users;
}

/// An item counts as seen whatever its value or time.
FileRules ignoring_values(FileRules rules) {
  rules.reading.need_values = false;
  rules.reading.may_lack_values = true;
  rules.building.min_value.reset();
  rules.building.by_time = false;
  return rules;
}

}  // namespace

DatasetOptions entry_rules(const Model& model, std::optional<double> min_value) {
  DatasetOptions rules;
  rules.use_values = !model.values_ignored;
  set_duplicates(rules, json_text(model.config_json, "/data/duplicates").value_or(""), model.objective.is_implicit());
  rules.min_value = min_value ? min_value : json_number(model.config_json, "/data/min_value");
  return rules;
}

FileRules file_rules(const Model& model, const DataConfig& layout, const std::vector<std::string>& files,
                     std::optional<double> min_value, const Log& log) {
  FileRules rules;
  rules.log = log;
  rules.reading = layout_options(layout);
  if (layout.missing.empty()) {
    rules.reading.missing = parse_missing(json_text(model.config_json, "/data/missing").value_or("error"));
  }
  rules.reading.expects_adjacency = json_text(model.config_json, "/data/format") == "adjacency";
  rules.layouts = FileLayouts(layout, model, files);
  rules.reading.need_values = !model.objective.is_implicit() || min_value.has_value();
  rules.building = entry_rules(model, min_value);
  rules.reading.may_lack_values = model.values_ignored && !rules.building.min_value;
  if (model.user_ids.kind() == IdKind::kIndex) rules.first_user = model.user_ids.base();
  return rules;
}

FoldedUsers histories_of(const Model& model, const RawRatings& entries, ThreadPool& pool) {
  IdMap ids = IdMap::labels(distinct_ids(entries.users, nullptr), kRowOrderSeed, kUserStream);
  DatasetOptions rules = entry_rules(model, std::nullopt);
  if (entries.values.empty()) rules.min_value.reset();
  HeldOut met = build_held_out(entries, ids, model.item_ids, rules, pool);
  return users_with(std::move(ids), std::move(met), model, "histories");
}

FoldedUsers fold_in(const Model& model, const RawRatings& entries, Backend& backend, ThreadPool& pool) {
  return with_factors(histories_of(model, entries, pool), model, backend);
}

FileRules with_ages(const Model& model, FileRules rules, const std::filesystem::path& history) {
  const std::string half_life = json_text(model.config_json, "/model/half_life").value_or("");
  if (half_life.empty() || Dataset::is_prepared(history)) return rules;
  if (recognize(history, rules.layouts.fit(rules.reading, history)).columns.time.empty()) return rules;
  rules.reading.keep_times = true;
  rules.reading.may_lack_times = true;
  rules.building.half_life_seconds = parse_duration(half_life, "model.half_life");
  return rules;
}

FoldedUsers fold_in_file(const Model& model, const std::filesystem::path& history, const FileRules& given_rules,
                         bool only_unknown, Backend& backend, ThreadPool& pool) {
  const FileRules rules = with_ages(model, given_rules, history);
  RawRatings raw = read_entries(history, rules, pool);
  IdMap ids =
      IdMap::labels(distinct_ids(raw.users, only_unknown ? &model.user_ids : nullptr), kRowOrderSeed, kUserStream);
  HeldOut met = build_in_rows(history, std::move(raw), ids, model.item_ids, rules, pool);
  return with_factors(users_with(std::move(ids), std::move(met), model, history.string()), model, backend);
}

HeldOut seen_entries(const std::string& path, const IdMap& users, const Model& model, FileRules rules,
                     ThreadPool& pool) {
  return load_into_rows(path, users, model.item_ids, ignoring_values(std::move(rules)), PreparedPart::kTraining, pool);
}

std::span<const RowIndex> SeenByUnknownUsers::of(std::string_view user) const {
  const std::optional<RowIndex> row = seen.rows > 0 ? ids.find(user) : std::nullopt;
  return row ? seen.view().row_columns(*row) : std::span<const RowIndex>();
}

SeenByUnknownUsers seen_by_unknown_users(const std::string& path, const Model& model, FileRules rules,
                                         ThreadPool& pool) {
  if (Dataset::is_prepared(path)) return {};
  rules = ignoring_values(std::move(rules));
  rules.log = {};
  RawRatings raw = read_entries(path, rules, pool);
  IdMap ids = IdMap::labels(distinct_ids(raw.users, &model.user_ids), kRowOrderSeed, kUserStream);
  if (ids.size() == 0) return {};
  HeldOut seen = build_in_rows(path, std::move(raw), ids, model.item_ids, rules, pool);
  return {std::move(ids), std::move(seen.known)};
}

Model with_users(Model model, const FoldedUsers& added) {
  if (added.ids.size() == 0) return model;
  std::vector<std::string> ids;
  ids.reserve(model.user_ids.used() + added.ids.size());
  for (const RowIndex row : model.user_ids.used_rows()) ids.push_back(model.user_ids.text(row));
  for (const RowIndex row : added.ids.used_rows()) ids.push_back(added.ids.text(row));
  std::sort(ids.begin(), ids.end());
  IdMap all = IdMap::labels(std::move(ids), kRowOrderSeed, kUserStream);

  FactorTable users({all.size(), model.users.rank(), model.users.shape().biases});
  const auto copy_rows = [&](const IdMap& from_ids, const FactorTable& from) {
    for (const RowIndex row : from_ids.used_rows()) {
      const RowIndex to = *all.find(from_ids.text(row));
      std::copy(from.row(row).begin(), from.row(row).end(), users.row(to).begin());
      if (users.shape().biases) users.biases()[to] = from.bias(row);
    }
  };
  copy_rows(model.user_ids, model.users);
  copy_rows(added.ids, added.factors);
  model.users = std::move(users);
  model.user_ids = std::move(all);
  return model;
}

CompressedMatrix union_of(const CompressedRows& one, const CompressedRows& other) {
  CompressedMatrix both{one.rows, one.column_count, {0}, {}, {}};
  both.offsets.reserve(one.rows + std::size_t{1});
  for (RowIndex row = 0; row < one.rows; ++row) {
    std::ranges::set_union(one.row_columns(row), other.row_columns(row), std::back_inserter(both.columns));
    both.offsets.push_back(both.columns.size());
  }
  return both;
}

CompressedMatrix with_seen(const CompressedRows& seen, const IdMap& trained_ids, const Model& extended,
                           const FoldedUsers& added) {
  CompressedMatrix merged;
  merged.rows = extended.users.rows();
  merged.column_count = extended.items.rows();
  merged.offsets.reserve(merged.rows + std::size_t{1});
  merged.offsets.push_back(0);
  const CompressedRows histories = added.seen.view();
  for (RowIndex row = 0; row < merged.rows; ++row) {
    const std::string id = extended.user_ids.text(row);
    const auto added_row = added.ids.find(id);
    const auto items = added_row ? histories.row_columns(*added_row) : seen.row_columns(*trained_ids.find(id));
    merged.columns.insert(merged.columns.end(), items.begin(), items.end());
    merged.offsets.push_back(merged.columns.size());
  }
  return merged;
}

}  // namespace concerto
