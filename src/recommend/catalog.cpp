// Applying the rules for lists to a model.
#include "recommend/catalog.hpp"

#include <utility>

#include "recommend/histories.hpp"
#include "setup/data/large_entries.hpp"
#include "setup/data/user_items.hpp"

namespace concerto {

Catalog::Catalog(Model model, std::uint32_t rank)
    : model_(std::move(model)),
      rank_(rank),
      entry_rules_(concerto::entry_rules(model_, std::nullopt)),
      is_listed_(model_.item_ids.size()) {
  for (RowIndex item = 0; item < is_listed_.size(); ++item) is_listed_[item] = model_.item_ids.is_used(item);
}

Catalog::Catalog(Model model, std::uint32_t rank, const ListRules& rules, const Log& log)
    : Catalog(std::move(model), rank) {
  IdFiles files(model_, rules.layout, {rules.exclude}, log);
  apply(rules, files, log);
}

void Catalog::apply(const ListRules& rules, IdFiles& files, const Log& log) {
  is_listed_.assign(is_listed_.size(), false);
  for (const RowIndex item : choose_items(model_, rules.items, files, log)) is_listed_[item] = true;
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
  const auto check = [&](const HeldOut& pairs) {
    if (!rules.has_histories)
      check_excluded(rules.exclude, pairs, model_, rules.include_seen, pool, FitLog(log, rules.is_strict));
  };
  const IdMap& users = model_.user_ids;
  const IdMap& items = model_.item_ids;
  if (Dataset::is_prepared(rules.exclude) && has_same_ids(Dataset::open(rules.exclude, pool).dataset, users, items)) {
    HeldOut pairs = load_into_rows(rules.exclude, users, items, reading, PreparedPart::kTraining, pool);
    check(pairs);
    excluded_ = {std::move(pairs.known), {}};
  } else if (is_large_text(rules.exclude, users, reading)) {
    excluded_ = load_large_pairs(rules.exclude, users, items, reading, pool, check);
  } else {
    const RawRatings raw = read_entries(rules.exclude, reading, pool);
    HeldOut pairs = pairs_in_rows(raw, users, items, pool);
    check(pairs);
    excluded_ = with_other_users(std::move(pairs), raw, users, items, pool);
  }
  if (!model_.item_counts.empty()) return;
  model_.item_counts.resize(items.size());  // An imported model has no counts, so the excluded pairs stand in for them.
  for (const RowIndex item : excluded_.items.columns) ++model_.item_counts[item];
}

std::optional<RowIndex> Catalog::find(Side side, std::string_view id) const {
  const std::optional<RowIndex> row = ids(side).find(id);
  return row && ids(side).is_used(*row) ? row : std::nullopt;
}

std::vector<RowIndex> Catalog::listed(const std::vector<RowIndex>* allow) const {
  std::vector<RowIndex> items;
  const std::size_t count = allow != nullptr ? allow->size() : is_listed_.size();
  for (RowIndex k = 0; k < count; ++k) {
    if (const RowIndex item = allow != nullptr ? (*allow)[k] : k; is_listed_[item]) items.push_back(item);
  }
  return items;
}

void Catalog::for_each_hidden(RowIndex row, std::string_view id, bool include_seen,
                              const std::function<void(std::span<const RowIndex>)>& hide) const {
  if (row == kNoRow && !id.empty()) row = model_.user_ids.find(id).value_or(kNoRow);
  hide(items_of(excluded_, model_.user_ids, row, id));
  if (include_seen || !model_.seen) return;
  if (row != kNoRow && !entry_rules_.keeps_repeats) hide(model_.seen->trained.rows.row_columns(row));
  hide(items_of(model_.seen->untrained, model_.user_ids, row, id));
}

std::uint64_t Catalog::hidden_per_user() const noexcept {
  std::uint64_t pairs = excluded_.items.columns.size();
  if (model_.seen) pairs += model_.seen->trained.rows.columns.size() + model_.seen->untrained.items.columns.size();
  return pairs / (std::uint64_t{model_.user_ids.size()} + 1);
}

const PopularItems& Catalog::popular() const {
  std::call_once(ranking_popular_, [this] { popular_.emplace(model_, listed(), "fallback"); });
  return *popular_;
}

void check_excluded(const std::string& name, const HeldOut& pairs, const Model& model, bool include_seen,
                    ThreadPool& pool, const FitLog& log) {
  log_match(name, pairs, "the model", log);
  if (!model.seen && !include_seen && !recommends_repeats(model))
    warn_of_foreign_entries(name, pairs.known.view(), model, false, pool, log);
}

}  // namespace concerto
