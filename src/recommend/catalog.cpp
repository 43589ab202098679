// Applies the rules for lists to a model (see catalog.hpp).
#include "recommend/catalog.hpp"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "data/near_ids.hpp"
#include "load/entry_files.hpp"
#include "load/prepared_source.hpp"
#include "load/provenance.hpp"
#include "load/user_items.hpp"
#include "recommend/histories.hpp"

namespace concerto {
namespace {

/// A file belongs to other data if the model knows fewer than one in this many of its items.
constexpr std::size_t kLeastMatchDivisor = 20;

/// Calls `reject_near_ids` for items. An item that was removed from the model is no misspelling of another.
void reject_near_items(const Model& model, std::vector<std::string> unknown, std::span<const RowIndex> rows,
                       const std::string& where) {
  const Removals& removed = model.trained.removed;
  std::erase_if(unknown, [&](const std::string& id) { return removed.contains(removal_key(Side::kItems, id)); });
  reject_near_ids(model.item_ids, unknown, rows, where);
}

/// Returns the rows of the selected items. Throws Error{kBadInput}, naming the responsible option, if none is left.
std::vector<RowIndex> choose_items(const Model& model, const ItemChoice& choice, IdFiles& files, const Log& log) {
  const bool has_two_lists = !choice.items_file.empty() && !choice.exclude_items_file.empty();
  const auto read = [&](const std::string& file) {
    IdList list = files.read(file, Side::kItems, has_two_lists);
    log_unknown_ids(file, {}, list.match, log);
    return list;
  };
  std::vector<RowIndex> items = choice.items_file.empty() ? model.item_ids.used_rows() : read(choice.items_file).rows;
  if (items.empty()) {
    throw Error(ErrorCode::kBadInput,
                "the model knows none of the items in this file; write the ids as in the training data",
                "--items-file " + choice.items_file);
  }
  if (!choice.exclude_items_file.empty()) {
    const IdList excluded = read(choice.exclude_items_file);
    reject_near_items(model, excluded.unknown, excluded.rows, choice.exclude_items_file);
    std::erase_if(items, [&](RowIndex item) { return std::ranges::binary_search(excluded.rows, item); });
    if (items.empty()) throw Error(ErrorCode::kBadInput, "no items are left to recommend", "--exclude-items-file");
  }
  drop_rare_items(model, choice.min_count, fmt::format("--min-count {}", choice.min_count), items);
  return items;
}

}  // namespace

Catalog::Catalog(Model model, std::uint32_t rank)
    : model_(std::move(model)),
      rank_(rank),
      entry_rules_(concerto::entry_rules(model_, std::nullopt)),
      days_(day_counting_of(model_)) {
  set_table(nullptr);
}

Catalog::Catalog(Model model, std::uint32_t rank, const ListRules& rules, const Log& log, const Catalog* before)
    : Catalog(std::move(model), rank) {
  IdFiles files(model_, rules.layout, {rules.exclude}, log);
  apply(rules, files, log, before);
}

void Catalog::apply(const ListRules& rules, IdFiles& files, const Log& log, const Catalog* before) {
  const auto is_unchanged = [&](const std::string& path, FileIdentity Catalog::*file) {
    this->*file = identity_of(path);
    std::error_code unknown;
    return before != nullptr && before->*file == this->*file && std::filesystem::is_regular_file(path, unknown);
  };
  if (is_unchanged(rules.catalog, &Catalog::table_file_)) {
    table_ = before->table_;
    table_rows_ = before->table_rows_;
  } else if (!rules.catalog.empty()) {
    set_table(std::make_shared<const ItemTable>(rules.catalog, model_, catalog_encoding(rules.layout), log));
  }
  caps_ = rules.caps;
  includes_seen_ = rules.include_seen;
  for (const ItemCap& cap : caps_) (void)required_table().values(cap.column);

  std::vector<RowIndex> items = choose_items(model_, rules.items, files, log);
  std::vector<std::string> warnings;
  check_filter(rules.where, warnings);
  std::erase_if(items, [this](RowIndex item) { return table_ && table_rows_[item] == kNoRow; });
  if (items.empty()) throw Error(ErrorCode::kBadInput, "the catalog has none of the selected items", rules.catalog);
  keep_passing(rules.where, items);
  if (items.empty()) {
    throw Error(ErrorCode::kBadInput,
                "no item passes this filter; " + (warnings.empty() ? "loosen its conditions" : warnings.front()),
                "--where");
  }
  for (const std::string& warning : warnings) log.warn(warning);
  set_listed(items);

  if (!is_unchanged(rules.exclude, &Catalog::excluded_file_)) return read_excluded(rules, files, log);
  excluded_ = before->excluded_;
  model_.item_counts = before->model_.item_counts;
}

void Catalog::copy_item_rules(const Catalog& other) {
  table_ = other.table_;
  table_rows_ = other.table_rows_;
  caps_ = other.caps_;
  includes_seen_ = other.includes_seen_;
  is_listed_ = other.is_listed_;
  listed_count_ = other.listed_count_;
}

void Catalog::set_listed(std::span<const RowIndex> items) {
  is_listed_.assign(model_.item_ids.size(), 0);
  for (const RowIndex item : items) is_listed_[item] = 1;
  listed_count_ = static_cast<RowIndex>(items.size());
  popular_once_.emplace();
}

void Catalog::set_table(std::shared_ptr<const ItemTable> table) {
  std::vector<RowIndex> items = model_.item_ids.used_rows();
  if (table) {
    std::vector<std::string> unknown;
    std::vector<RowIndex> rows = table->rows_of(model_.item_ids, unknown);
    const std::size_t possible = items.size();
    std::erase_if(items, [&](RowIndex item) { return rows[item] == kNoRow; });
    std::ranges::sort(items);
    reject_near_items(model_, unknown, items, table->source());
    // A catalog may have few of the model's items, or many others. If both hold, it has other ids.
    if (items.empty() || kLeastMatchDivisor * items.size() < std::min(possible, unknown.size())) {
      throw Error(ErrorCode::kBadInput,
                  fmt::format(R"(the model knows {} of the items in this catalog, and has ids such as "{:.100}"; )"
                              "write the ids as in the training data",
                              items.empty() ? "none" : fmt::format("only {}", items.size()), model_.item_ids.text(0)),
                  table->source());
    }
    table_rows_ = std::move(rows);
  }
  table_ = std::move(table);
  set_listed(items);
}

const ItemTable& Catalog::required_table() const {
  if (table_) return *table_;
  throw Error(ErrorCode::kBadInput,
              "where and cap need a catalog; pass --catalog to the command, or call set_catalog in a program");
}

void Catalog::check_filter(const ItemFilter& filter, std::vector<std::string>& warnings) const {
  if (filter.min_count > 1) require_item_counts(model_, "min_count");
  for (const ItemCondition& condition : filter.conditions)
    required_table().values(condition.column).check(condition, warnings);
}

void Catalog::check_blocked(const std::vector<std::string>& unknown, std::span<const RowIndex> rows) const {
  if (unknown.empty() || model_.item_ids.kind() != IdKind::kLabel) return;
  const auto hash = [](const std::string& id) { return std::hash<std::string>()(near_key(id)); };
  std::call_once(hashes_once_, [&] {
    for (const RowIndex item : model_.item_ids.used_rows()) near_hashes_.push_back(hash(model_.item_ids.text(item)));
    std::ranges::sort(near_hashes_);
  });
  if (std::ranges::any_of(unknown, [&](const auto& id) { return std::ranges::binary_search(near_hashes_, hash(id)); }))
    reject_near_items(model_, unknown, rows, "exclude");
}

void Catalog::keep_passing(const ItemFilter& filter, std::vector<RowIndex>& items) const {
  if (filter.min_count > 1)
    std::erase_if(items, [&](RowIndex item) { return model_.item_counts[item] < filter.min_count; });
  if (filter.conditions.empty()) return;
  const std::vector<bool> passes = required_table().passing_rows(filter);
  std::erase_if(items, [&](RowIndex item) { return !passes[table_rows_[item]]; });
}

void Catalog::read_excluded(const ListRules& rules, IdFiles& files, const Log& log) {
  if (rules.exclude.empty()) {
    if (model_.seen || entry_rules_.keeps_repeats || rules.seen_part() == SeenPart::kNone ||
        rules.has_warned->exchange(true))
      return;
    log.warn(
        "the model does not store the items that users have seen, so these may be recommended again; pass the "
        "training data as --exclude, train with output.keep_seen = true, or pass --include-seen to allow them");
    return;
  }
  ThreadPool pool(rules.threads);
  const FileRules reading = of_pairs(file_rules(model_, rules.layout, files.files_to_check(), std::nullopt, log));
  const auto check_pairs = [&](const HeldOut& pairs) {
    if (!rules.has_histories)
      check_excluded(rules.exclude, pairs, model_, rules.include_seen, pool, MismatchReporter(log, rules.is_strict));
  };
  const IdMap& users = model_.user_ids;
  const IdMap& items = model_.item_ids;
  UserItems excluded;
  if (Dataset::is_prepared(rules.exclude) && PreparedSource(rules.exclude, pool).record.dropped() == 0 &&
      has_same_ids(Dataset::open(rules.exclude, pool).dataset, users, items)) {
    HeldOut pairs = load_with_id_maps(rules.exclude, users, items, reading, PreparedPart::kTraining, pool);
    check_pairs(pairs);
    excluded = {std::move(pairs.known), {}};
  } else if (!Dataset::is_prepared(rules.exclude)) {
    excluded = load_pairs(rules.exclude, users, items, reading, is_large_text(rules.exclude, users, reading), pool,
                          check_pairs);
  } else {
    excluded = map_user_items(read_entries(rules.exclude, reading, pool), users, items, pool, check_pairs);
  }
  excluded_ = std::make_shared<const UserItems>(std::move(excluded));
  if (!model_.item_counts.empty()) return;
  model_.item_counts.resize(items.size());  // An imported model has no counts, so the excluded pairs stand in for them.
  for (const RowIndex item : excluded_->items.columns) ++model_.item_counts[item];
}

std::optional<RowIndex> Catalog::find(Side side, std::string_view id) const {
  const std::optional<RowIndex> row = ids(side).find(id);
  return row && ids(side).is_used(*row) ? row : std::nullopt;
}

std::vector<RowIndex> Catalog::listed(const std::vector<RowIndex>* allow) const {
  std::vector<RowIndex> items;
  const std::size_t count = allow != nullptr ? allow->size() : is_listed_.size();
  for (RowIndex k = 0; k < count; ++k) {
    if (const RowIndex item = allow != nullptr ? (*allow)[k] : k; is_listed_[item] != 0) items.push_back(item);
  }
  return items;
}

void Catalog::for_each_hidden(RowIndex row, std::string_view id, bool include_seen,
                              const std::function<void(std::span<const RowIndex>)>& hide) const {
  if (row == kNoRow && !id.empty()) row = model_.user_ids.find(id).value_or(kNoRow);
  hide(items_of(*excluded_, model_.user_ids, row, id));
  if (include_seen || !model_.seen) return;
  if (row != kNoRow && hides_trained_) hide(model_.seen->trained.rows.row_columns(row));
  hide(items_of(model_.seen->untrained, model_.user_ids, row, id));
}

std::uint64_t Catalog::hidden_per_user() const noexcept {
  std::uint64_t pairs = excluded_->items.columns.size();
  if (model_.seen) pairs += model_.seen->trained.rows.columns.size() + model_.seen->untrained.items.columns.size();
  return pairs / (std::uint64_t{model_.user_ids.size()} + 1);
}

const PopularItems& Catalog::popular() const {
  std::call_once(*popular_once_, [this] { popular_.emplace(model_, listed(), "fallback"); });
  return *popular_;
}

void check_excluded(const std::string& name, const HeldOut& pairs, const Model& model, bool include_seen,
                    ThreadPool& pool, const MismatchReporter& log) {
  if (const IdMatch& items = pairs.item_ids; kLeastMatchDivisor * (items.ids - items.unknown + 1) < items.ids) {
    throw Error(ErrorCode::kBadInput,
                fmt::format("the model knows only {} of the {} items to exclude; check the ids and the order of the "
                            "columns",
                            items.ids - items.unknown, items.ids),
                name);
  }
  log_known_fraction(name, pairs, "the model", log);
  if (!model.seen && !include_seen && !recommends_repeats(model))
    check_covers_training_data(name, pairs.known.view(), model, false, pool, log);
}

void drop_rare_items(const Model& model, std::uint32_t min_count, const std::string& option,
                     std::vector<RowIndex>& items) {
  if (min_count <= 1) return;
  require_item_counts(model, option);
  std::erase_if(items, [&](RowIndex item) { return model.item_counts[item] < min_count; });
  if (items.empty()) throw Error(ErrorCode::kBadInput, "no items are left to recommend", option);
}

}  // namespace concerto
