// See catalog.hpp.
#include "serve/views/catalog.hpp"

#include <utility>

#include "setup/data/overlaps.hpp"

namespace concerto::serve {

Catalog::Catalog(Model model, std::uint32_t rank, const ListRules& rules, const Log& log)
    : model_(std::move(model)),
      rank_(rank),
      entry_rules_(concerto::entry_rules(model_, std::nullopt)),
      is_listed_(model_.item_ids.size()) {
  IdFiles lists(model_, rules.layout, {rules.exclude}, log);
  for (const RowIndex item : choose_items(model_, rules.items, lists, log)) is_listed_[item] = true;
  if (rules.exclude.empty()) return;
  ThreadPool pool(rules.threads);
  const FileRules reading = file_rules(model_, rules.layout, lists.files_to_check(), std::nullopt, log);
  HeldOut seen = seen_entries(rules.exclude, model_.user_ids, model_, reading, pool);
  log_match(rules.exclude, seen, "the model", FitLog(log));
  seen_ = std::move(seen.known);
  if (seen.user_ids.unknown > 0) seen_by_unknown_ = seen_by_unknown_users(rules.exclude, model_, reading, pool);
}

std::optional<RowIndex> Catalog::find(Side side, std::string_view id) const {
  const std::optional<RowIndex> row = ids(side).find(id);
  return row && ids(side).is_used(*row) ? row : std::nullopt;
}

std::span<const RowIndex> Catalog::seen_by(std::string_view user) const {
  const std::optional<RowIndex> row = find(Side::kUsers, user);
  if (!row) return seen_by_unknown_.of(user);
  return *row < seen_.rows ? seen_.view().row_columns(*row) : std::span<const RowIndex>();
}

const PopularItems& Catalog::popular() const {
  std::call_once(ranking_popular_, [this] {
    std::vector<RowIndex> listed = model_.item_ids.used_rows();
    std::erase_if(listed, [this](RowIndex item) { return !is_listed_[item]; });
    popular_.emplace(model_, listed, "fallback");
  });
  return *popular_;
}

}  // namespace concerto::serve
