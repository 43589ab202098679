// The lists of a Recommender: arguments become requests for src/recommend, and its results become ids or rows.
#include <algorithm>
#include <functional>
#include <limits>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "library/entries.hpp"
#include "library/recommender_state.hpp"
#include "model/adjustments.hpp"
#include "recommend/audience/audience.hpp"
#include "recommend/explained_score.hpp"
#include "recommend/histories.hpp"
#include "setup/data/user_items.hpp"
#include "setup/json_text.hpp"

namespace concerto {
namespace {

std::uint32_t list_length(std::size_t count, std::size_t candidates) {
  return static_cast<std::uint32_t>(std::min(count, candidates));
}

std::vector<ScoredItem> scored_items(const ItemList& list, const IdMap& items) {
  std::vector<ScoredItem> scored;
  scored.reserve(list.items.size());
  for (std::size_t k = 0; k < list.items.size(); ++k)
    scored.push_back({items.text(list.items[k]), list.scores[k] + list.offset});
  return scored;
}

void append_list(RowLists& lists, std::size_t longest, const ItemList& list) {
  lists.count = longest;
  lists.items.insert(lists.items.end(), list.items.begin(), list.items.end());
  for (const float score : list.scores) lists.scores.push_back(static_cast<float>(score + list.offset));
  lists.items.insert(lists.items.end(), longest - list.items.size(), kNoRow);
  lists.scores.insert(lists.scores.end(), longest - list.items.size(), -std::numeric_limits<float>::infinity());
}

void require_rows(std::span<const RowIndex> rows, RowIndex end, bool may_be_unknown, const char* what) {
  if (std::ranges::all_of(rows, [&](RowIndex row) { return row < end || (may_be_unknown && row == kNoRow); })) return;
  throw Error(ErrorCode::kBadInput, fmt::format("a row index is out of range; indices must be less than {}", end),
              what);
}

/// What the entries of a row add to the score of an item, most first.
std::vector<ScoredItem> parts_of(const Model& model, const CompressedRows& met, RowIndex row, RowIndex item,
                                 ThreadPool& pool) {
  const ExplainedScore explained = explain_score(model, met.row_columns(row), met.row_values(row), item, pool);
  std::vector<ScoredItem> parts;
  parts.reserve(explained.entries.size());
  for (const auto& [met_item, adds] : explained.entries) parts.push_back({model.item_ids.text(met_item), adds});
  return parts;
}

}  // namespace

RowIndex Recommender::State::known_row(Side side, std::string_view id) const {
  if (const std::optional<RowIndex> row = catalog->find(side, id)) return *row;
  throw Error(ErrorCode::kBadInput,
              fmt::format("the model does not know the {} {}", side == Side::kUsers ? "user" : "item", id),
              "Recommender");
}

const UserItems& Recommender::State::pairs_of(const RecommendOptions& options) {
  const Ratings& exclude = *options.exclude;
  if (exclude.entries_->version == excluded_version) return excluded;
  excluded = {};
  excluded_version = 0;
  if (exclude.size() > 0) {
    const RawRatings raw = exclude.entries_->all();
    HeldOut pairs = pairs_in_rows(raw, model().user_ids, model().item_ids, engine.pool());
    check_excluded(exclude.entries_->name_or("exclude"), pairs, model(), options.include_seen, engine.pool(),
                   FitLog(options.log));
    excluded = with_other_users(std::move(pairs), raw, model().user_ids, model().item_ids, engine.pool());
  }
  excluded_version = exclude.entries_->version;
  return excluded;
}

void Recommender::State::recommend(std::span<const RowIndex> users, std::span<const std::string> other_ids,
                                   const RecommendOptions& options, const CompressedRows* seen,
                                   const std::function<void(std::size_t, const ItemList&)>& visit) {
  require_rows(users, model().users.rows(), options.popular_fallback || options.recent != nullptr, "users");
  require_rows(options.among, model().items.rows(), false, "among");
  if (!options.include_seen && options.exclude == nullptr && !model().seen && !recommends_repeats(model())) {
    throw Error(
        ErrorCode::kBadInput,
        "the model does not contain its training data, because it was saved without keep_seen; pass the training "
        "interactions as exclude, or set include_seen to exclude nothing",
        "exclude");
  }
  std::vector<RowIndex> chosen(options.among.begin(), options.among.end());
  if (chosen.empty() && options.min_count > 1) chosen = catalog->listed();
  std::ranges::sort(chosen);
  chosen.erase(std::unique(chosen.begin(), chosen.end()), chosen.end());
  drop_rare_items(model(), options.min_count, "min_count", chosen);
  const std::vector<RowIndex>* const allow = chosen.empty() ? nullptr : &chosen;
  if (allow == nullptr && !std::exchange(has_checked_rare_items, true))
    warn_of_rare_items(*factors, allow, options.log);
  const UserItems* const pairs = options.exclude != nullptr ? &pairs_of(options) : nullptr;
  const std::uint32_t top = list_length(options.count, allow != nullptr ? chosen.size() : model().item_ids.used());
  const ItemFilter where = parse_filter(options.catalog.where);
  const std::vector<ItemCap> caps = parse_caps(options.catalog.cap);
  factors->set_overlap(options.overlap, top, options.log);
  std::optional<RecentBatch> recent;
  if (options.recent != nullptr && options.recent->size() > 0) {
    const Ratings::Entries& entries = *options.recent->entries_;
    if (entries.origin.time_error) throw Error(*entries.origin.time_error);
    Backend& backend = engine.fold_in_backend(model().items.shape(), model().objective);
    if (!fold_in) fold_in = fold_in_of_model(*factors, backend);
    recent.emplace(*catalog, entries.all(), entries.name_or("recent"), std::cref(fold_in), backend, options.log);
  }
  std::size_t next_other = 0;
  const auto request_of = [&](std::size_t k) {
    ListRequest request{.row = users[k],
                        .allow = allow,
                        .top = top,
                        .include_seen = options.include_seen,
                        .falls_back = options.popular_fallback,
                        .where = &where,
                        .caps = caps};
    if (users[k] == kNoRow && next_other < other_ids.size()) request.id = other_ids[next_other++];
    if (pairs != nullptr) request.exclude = items_of(*pairs, model().user_ids, users[k], request.id);
    if (seen != nullptr) request.history = seen->row_columns(users[k]);
    if (recent) recent->apply_to(request);
    if (options.recent != nullptr && request.folded == nullptr && !request.falls_back)
      request.row =
          known_row(Side::kUsers, users[k] == kNoRow ? std::string(request.id) : model().user_ids.text(users[k]));
    return request;
  };
  std::size_t without_factors = 0;
  for_each_batch_of_lists(*factors, Side::kUsers, users.size(), top, request_of,
                          [&](std::size_t, std::span<const ListRequest>, std::span<ItemList> lists) {
                            for (const ItemList& list : lists) {
                              without_factors += list.lack == Lack::kNoInteractions ? 1 : 0;
                              visit(top, list);
                            }
                          });
  log_users_without_factors(without_factors, options.popular_fallback, options.log);
}

std::vector<std::vector<ScoredItem>> Recommender::recommend_with(const std::vector<std::string>& users,
                                                                 const RecommendOptions& options) const {
  const std::scoped_lock lock(state_->lock);
  std::vector<RowIndex> rows;
  std::vector<std::string> other_ids;
  rows.reserve(users.size());
  for (const std::string& user : users) {
    rows.push_back(options.popular_fallback || options.recent != nullptr ? model().user_ids.find(user).value_or(kNoRow)
                                                                         : state_->known_row(Side::kUsers, user));
    if (rows.back() == kNoRow) other_ids.push_back(user);
  }
  std::vector<std::vector<ScoredItem>> lists;
  lists.reserve(users.size());
  state_->recommend(rows, other_ids, options, nullptr,
                    [&](std::size_t, const ItemList& list) { lists.push_back(scored_items(list, model().item_ids)); });
  return lists;
}

std::vector<ScoredItem> Recommender::recommend(std::string_view user, std::size_t count, const Ratings* seen) const {
  return std::move(recommend(std::vector<std::string>{std::string(user)}, count, seen).front());
}

std::vector<std::vector<ScoredItem>> Recommender::recommend(const std::vector<std::string>& users, std::size_t count,
                                                            const Ratings* seen) const {
  return recommend_with(users, {.count = count, .include_seen = true, .exclude = seen});
}

RowLists Recommender::recommend_rows_with(std::span<const RowIndex> users, const RecommendOptions& options,
                                          std::span<const std::string> other_ids) const {
  const std::scoped_lock lock(state_->lock);
  RowLists lists;
  lists.count = list_length(options.count, options.among.empty() ? model().item_ids.used() : options.among.size());
  state_->recommend(users, other_ids, options, nullptr, std::bind_front(append_list, std::ref(lists)));
  return lists;
}

RowLists Recommender::recommend_rows(std::span<const RowIndex> users, std::size_t count, const CompressedRows* seen,
                                     std::span<const RowIndex> among) const {
  const std::scoped_lock lock(state_->lock);
  RowLists lists;
  lists.count = list_length(count, among.empty() ? model().item_ids.used() : among.size());
  state_->recommend(users, {}, {.count = count, .include_seen = true, .among = among}, seen,
                    std::bind_front(append_list, std::ref(lists)));
  return lists;
}

CompressedMatrix Recommender::rows_of(const Ratings& entries) const {
  const std::scoped_lock lock(state_->lock);
  if (entries.size() == 0) return nothing_seen(model());
  return pairs_in_rows(entries.entries_->all(), model().user_ids, model().item_ids, state_->engine.pool()).known;
}

std::vector<std::pair<std::string, std::vector<ScoredItem>>> Recommender::recommend_from(const Ratings& histories,
                                                                                         std::size_t count,
                                                                                         const Log& log) const {
  const std::scoped_lock lock(state_->lock);
  if (histories.size() == 0) throw Error(ErrorCode::kBadInput, "there are no interactions", "histories");
  const std::optional<Error>& time_error = histories.entries_->origin.time_error;
  if (time_error && weighs_times(model())) throw Error(*time_error);
  Backend& backend = state_->engine.fold_in_backend(model().items.shape(), model().objective);
  const FoldedUsers folded = fold_in(model(), histories.entries_->all(), backend, state_->engine.pool());
  log_histories(folded, histories.entries_->name_or("histories"), log);
  if (!std::exchange(state_->has_checked_rare_items, true)) warn_of_rare_items(*state_->factors, nullptr, log);
  state_->factors->set_overlap(1.0, 0, log);
  const std::vector<RowIndex> rows = folded.ids.used_rows();
  const std::uint32_t top = list_length(count, model().item_ids.used());
  const auto request_of = [&](std::size_t k) {
    return ListRequest{
        .folded = &folded.factors, .folded_row = rows[k], .history = folded.history(rows[k]), .top = top};
  };
  std::vector<std::pair<std::string, std::vector<ScoredItem>>> named;
  std::size_t without_factors = 0;
  for_each_batch_of_lists(*state_->factors, Side::kUsers, rows.size(), top, request_of,
                          [&](std::size_t, std::span<const ListRequest>, std::span<ItemList> lists) {
                            for (const ItemList& list : lists) {
                              without_factors += list.lack == Lack::kNone ? 0 : 1;
                              named.emplace_back(folded.ids.text(rows[named.size()]),
                                                 scored_items(list, model().item_ids));
                            }
                          });
  log_users_without_factors(without_factors, false, log);
  return named;
}

std::vector<std::pair<std::string, std::vector<ScoredItem>>> Recommender::recommend_from(const Ratings& histories,
                                                                                         std::size_t count) const {
  return recommend_from(histories, count, {});
}

std::vector<ScoredItem> Recommender::similar(std::string_view item, std::size_t count) const {
  return similar_with(item, count, {});
}

std::vector<ScoredItem> Recommender::similar_with(std::string_view item, std::size_t count,
                                                  const CatalogRules& rules) const {
  const std::scoped_lock lock(state_->lock);
  const ItemFilter where = parse_filter(rules.where);
  const std::vector<ItemCap> caps = parse_caps(rules.cap);
  const ListRequest request{.row = state_->known_row(Side::kItems, item),
                            .top = list_length(count, model().item_ids.used()),
                            .where = &where,
                            .caps = caps};
  return scored_items(make_lists(*state_->factors, Side::kItems, {&request, 1}).front(), model().item_ids);
}

std::vector<ScoredItem> Recommender::audience(std::string_view item, std::size_t count, bool include_seen) const {
  const std::scoped_lock lock(state_->lock);
  if (!include_seen && !model().seen && !recommends_repeats(model()))
    throw Error(
        ErrorCode::kBadInput,
        "the model does not know who has seen the item, because it was saved without keep_seen; set include_seen",
        "audience");
  const ListRequest request{.row = state_->known_row(Side::kItems, item),
                            .top = list_length(count, model().user_ids.used()),
                            .include_seen = include_seen};
  return scored_items(make_audiences(*state_->factors, {&request, 1}).front(), model().user_ids);
}

void Recommender::set_catalog(const std::filesystem::path& file, const Log& log) {
  const std::scoped_lock lock(state_->lock);
  state_->catalog->set_table(std::make_shared<const ItemTable>(file.string(), model(), "", log));
  state_->factors->forget_subsets();
}

bool Recommender::has_catalog() const {
  const std::scoped_lock lock(state_->lock);
  return state_->catalog->table() != nullptr;
}

std::vector<std::string> Recommender::titles(const std::vector<std::string>& items) const {
  const std::scoped_lock lock(state_->lock);
  std::vector<std::string> found(items.size());
  for (std::size_t k = 0; k < items.size(); ++k) {
    if (const auto item = model().item_ids.find(items[k])) found[k] = state_->catalog->title(*item);
  }
  return found;
}

RowLists Recommender::similar_rows(Side side, std::span<const RowIndex> rows, std::size_t count) const {
  const std::scoped_lock lock(state_->lock);
  if (side == Side::kUsers && !state_->user_factors) {
    Model mirrored;
    mirrored.objective = model().objective;
    mirrored.items = trained_users(model());
    mirrored.item_ids = model().user_ids;
    mirrored.config_json = model().config_json;
    state_->user_factors.emplace(state_->user_catalog.emplace(std::move(mirrored), model().users.rank()),
                                 state_->engine.backend());
  }
  const IdMap& ids = state_->catalog->ids(side);
  require_rows(rows, ids.size(), false, "rows");
  const std::uint32_t top = list_length(count, std::max<RowIndex>(ids.used(), 1) - 1);
  RowLists lists;
  lists.count = top;
  for_each_batch_of_lists(
      side == Side::kUsers ? *state_->user_factors : *state_->factors, Side::kItems, rows.size(), top,
      [&](std::size_t k) { return ListRequest{.row = rows[k], .top = top}; },
      [&](std::size_t, std::span<const ListRequest>, std::span<ItemList> batch) {
        for (const ItemList& list : batch) append_list(lists, top, list);
      });
  return lists;
}

std::vector<ScoredItem> Recommender::explain(std::string_view user, std::string_view item) const {
  const std::scoped_lock lock(state_->lock);
  const RowIndex of = state_->known_row(Side::kItems, item);
  const RowIndex row = state_->known_row(Side::kUsers, user);
  if (!model().seen) {
    throw Error(ErrorCode::kBadInput,
                "the model does not contain its training data, because it was saved without keep_seen; pass the user's "
                "interactions",
                "Recommender::explain");
  }
  return parts_of(model(), stored_history(model(), row).view(), 0, of, state_->engine.pool());
}

std::vector<ScoredItem> Recommender::explain(std::string_view user, std::string_view item,
                                             const Ratings& entries) const {
  const std::scoped_lock lock(state_->lock);
  const RowIndex of = state_->known_row(Side::kItems, item);
  if (entries.size() == 0) throw Error(ErrorCode::kBadInput, "there are no interactions", "entries");
  const FoldedUsers folded = histories_of(model(), entries.entries_->all(), state_->engine.pool());
  const auto row = folded.ids.find(user);
  const CompressedRows met = folded.seen.view();
  if (!row || met.count(*row) == 0) {
    throw Error(ErrorCode::kBadInput, fmt::format("user {} has no interactions with items that the model knows", user),
                "Recommender::explain: entries");
  }
  return parts_of(model(), met, *row, of, state_->engine.pool());
}

}  // namespace concerto
