// The top-N lists of a `Recommender`. Translates its options into queries for src/recommend, and the results into ids
// or rows.
#include <algorithm>
#include <functional>
#include <limits>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "api/entries.hpp"
#include "api/recommender_state.hpp"
#include "load/user_items.hpp"
#include "model/adjustments.hpp"
#include "recommend/explained_score.hpp"
#include "recommend/histories.hpp"
#include "recommend/request/audience.hpp"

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

/// Converts `rules` to a filter. Returns null if they let all items pass.
std::shared_ptr<const ItemFilter> make_item_filter(const CatalogRules& rules) {
  ItemFilter filter = parse_filter(rules.where);
  for (const auto& [column, comparison, values] : rules.conditions) filter.add(column, comparison, values);
  return filter.empty() ? nullptr : std::make_shared<const ItemFilter>(std::move(filter));
}

void require_rows(std::span<const RowIndex> rows, RowIndex end, bool may_be_unknown, const char* what) {
  if (std::ranges::all_of(rows, [&](RowIndex row) { return row < end || (may_be_unknown && row == kNoRow); })) return;
  throw Error(ErrorCode::kBadInput, fmt::format("a row index is out of range; indices must be less than {}", end),
              what);
}

std::vector<ScoredItem> contributions(const ExplainedScore& explained, const IdMap& items) {
  std::vector<ScoredItem> parts;
  parts.reserve(explained.entries.size());
  for (const auto& [item, adds] : explained.entries) parts.push_back({items.text(item), adds});
  return parts;
}

}  // namespace

RowIndex Recommender::State::known_row(Side side, std::string_view id) const {
  if (const std::optional<RowIndex> row = catalog->find(side, id)) return *row;
  throw Error(ErrorCode::kBadInput,
              fmt::format("the model does not know the {} {}", side == Side::kUsers ? "user" : "item", id),
              "Recommender");
}

const UserItems& Recommender::State::excluded_pairs(const RecommendOptions& options) {
  const Ratings& exclude = *options.exclude;
  if (exclude.entries_->version == excluded_version) return excluded;
  excluded = {};
  excluded_version = 0;
  if (exclude.size() > 0) {
    const auto check = [&](const HeldOut& pairs) {
      check_excluded(exclude.entries_->name_or("exclude"), pairs, model(), options.include_seen, engine.pool(),
                     MismatchReporter(options.log));
    };
    excluded = map_user_items(exclude.entries_->copy_all(), model().user_ids, model().item_ids, engine.pool(), check);
  }
  excluded_version = exclude.entries_->version;
  return excluded;
}

FoldedUsers Recommender::State::fold_in_histories(const Ratings& histories, bool only_unknown, const Log& warnings) {
  const Ratings::Entries& entries = *histories.entries_;
  if (entries.empty()) return {};
  const RawRatings raw = entries.copy_all();
  if (!entries.unread && !model().objective.is_implicit() && raw.values.empty())
    throw Error(ErrorCode::kBadInput,
                "a model of ratings folds in users from their ratings, but the data has no values",
                entries.name_or("histories"));
  if (entries.origin.time_error && weighs_times(model())) throw Error(*entries.origin.time_error);
  Backend& backend = engine.fold_in_backend(model().items.shape(), model().objective);
  FoldedUsers folded =
      entries.unread ? fold_in_file(model(), entries.origin.file, *entries.unread, only_unknown, backend, engine.pool())
                     : concerto::fold_in(model(), raw, only_unknown, backend, engine.pool());
  log_histories(folded, entries.name_or("histories"), warnings);
  return folded;
}

void Recommender::State::translate_options(const RecommendOptions& options, const Log& warnings,
                                           QueryWithInputs& question) {
  auto& [query, inputs, among, recent] = question;
  require_rows(options.among, model().items.rows(), false, "among");
  among.assign(options.among.begin(), options.among.end());
  if (among.empty() && options.min_count > 1) among = catalog->listed();
  std::ranges::sort(among);
  among.erase(std::ranges::unique(among).begin(), among.end());
  drop_rare_items(model(), options.min_count, "min_count", among);
  if (!among.empty()) inputs.among = &among;
  query.top = list_length(options.count, among.empty() ? model().item_ids.used() : among.size());
  query.offset = list_length(options.offset, model().item_ids.used());
  query.falls_back = options.popular_fallback;
  if (!options.exclude_items.empty())
    query.exclude = std::make_shared<const std::vector<std::string>>(options.exclude_items);
  query.where = make_item_filter(options.catalog);
  query.caps = parse_caps(options.catalog.cap);
  if (options.recent == nullptr || options.recent->size() == 0) return;
  const Ratings::Entries& entries = *options.recent->entries_;
  if (entries.origin.time_error) throw Error(*entries.origin.time_error);
  blend_in(entries.copy_all(), entries.name_or("recent"), warnings, question);
}

void Recommender::State::blend_in(const RawRatings& recent, const std::string& name, const Log& warnings,
                                  QueryWithInputs& question) {
  ListInputs& inputs = question.inputs;
  inputs.backend = &engine.fold_in_backend(model().items.shape(), model().objective);
  if (!fold_in) fold_in = prepare_model_fold_in(*factors, *inputs.backend);
  inputs.solve = std::cref(fold_in);
  inputs.recent = &question.recent.emplace(*catalog, recent, name, warnings);
}

void Recommender::State::visit_batches(Side side, ListSubjects subjects, const RecommendOptions& options,
                                       QueryWithInputs& question, const VisitLists& visit) {
  ListQuery& query = question.query;
  const bool has_user = side == Side::kUsers || query.viewer;
  if (!has_user && (options.exclude != nullptr || options.recent != nullptr || options.history != nullptr)) {
    throw Error(ErrorCode::kBadInput, "exclude, recent and history hold the interactions of users; pass a user too",
                "similar");
  }
  FoldedUsers viewers;  // Similar items need only these users' seen items, not their factors.
  if (options.history != nullptr) {
    if (side == Side::kUsers)
      throw Error(
          ErrorCode::kBadInput,
          "this option is for similar items and evaluation; recommend_from_with takes histories as its first argument",
          "history");
    if (options.history->size() > 0)
      viewers = histories_of(model(), options.history->entries_->copy_all(), engine.pool());
    log_histories(viewers, options.history->entries_->name_or("history"), options.log);
    question.inputs.histories = &viewers;
  }
  query.include_seen = options.include_seen || question.inputs.histories != nullptr;
  const bool excludes_pairs = has_rules || options.exclude != nullptr || model().seen;
  if (has_user && !query.include_seen && !excludes_pairs && !recommends_repeats(model())) {
    throw Error(
        ErrorCode::kBadInput,
        "the model does not contain its training data, because it was saved without keep_seen; pass the training "
        "interactions as exclude, or set include_seen to exclude nothing",
        "exclude");
  }
  translate_options(options, options.log, question);
  if (side == Side::kUsers && question.among.empty() && !std::exchange(has_checked_rare_items, true))
    warn_of_rare_items(*factors, options.log);
  if (options.exclude != nullptr) question.inputs.excluded = &excluded_pairs(options);
  if (side == Side::kUsers) factors->set_overlap(options.overlap, query.top + query.offset, options.log);
  log_users_without_factors(run_query_for_each(*factors, side, query, question.inputs, subjects, options.log, visit),
                            query.falls_back, options.log);
}

void Recommender::State::visit_lists(Side side, ListSubjects subjects, const RecommendOptions& options,
                                     QueryWithInputs question, const VisitList& visit) {
  const auto visit_batch = [&](std::span<const ListRequest> requests, std::span<ItemList> lists) {
    for (std::size_t k = 0; k < lists.size(); ++k) {
      if (lists[k].missing_factors == MissingFactors::kUnknownId && options.recent != nullptr &&
          !options.popular_fallback)
        (void)known_row(side, subject_id(requests[k], catalog->ids(side)));
      visit(question.query.top, requests[k], lists[k]);
    }
  };
  visit_batches(side, subjects, options, question, visit_batch);
}

void Recommender::State::visit_audiences(std::span<const RowIndex> items, std::size_t count, bool include_seen,
                                         const VisitLists& visit) {
  const std::uint32_t top = list_length(count, model().user_ids.used());
  for_each_batch_of_lists(
      *factors, Side::kItems, items.size(), top,
      [&](std::size_t k) { return ListRequest{.row = items[k], .top = top, .include_seen = include_seen}; },
      [&](std::size_t, std::span<const ListRequest> requests, std::span<ItemList> lists) { visit(requests, lists); },
      [&](std::span<const ListRequest> requests) { return make_audiences(*factors, requests); });
}

std::optional<Recommender::State::UserExplanation> Recommender::State::explain(std::string_view user, RowIndex item,
                                                                               const Ratings* history) {
  std::optional<RowIndex> row = model().user_ids.find(user);
  std::vector<WeightedItem> counts;
  FoldedUsers users;
  if (history == nullptr) {
    row = known_row(Side::kUsers, user);
    append_counts(adjustments_of(model()).own_counts.rows, *row, counts);
    users.seen = stored_history(model(), std::exchange(*row, 0));
  } else if (const Ratings::Entries& entries = *history->entries_;
             entries.unread && row && adjustments_of(model()).recency == 0.0 &&
             !adjustments_of(model()).scores_repeats()) {  // The file may be large, and no user needs to be folded in.
    const std::string& file = entries.origin.file;
    users.seen = load_with_id_maps(file, model().user_ids, model().item_ids, with_ages(model(), *entries.unread, file),
                                   PreparedPart::kTraining, engine.pool())
                     .known;
  } else {
    users = entries.unread ? fold_in_histories(*history, !row, {})
                           : histories_of(model(), entries.copy_all(), engine.pool());
    row = users.ids.find(user);
  }
  const CompressedRows met = users.seen.view();
  if (history != nullptr && (!row || met.count(*row) == 0)) return std::nullopt;
  append_counts(users.counts.view(), row.value(), counts);
  return UserExplanation{explain_score(model(), met.row_columns(*row), met.row_values(*row), item, engine.pool()),
                         count_of(counts, item)};
}

std::vector<std::vector<ScoredItem>> Recommender::State::make_id_lists(Side side, const std::vector<std::string>& ids,
                                                                       const RecommendOptions& options,
                                                                       QueryWithInputs question) {
  std::vector<RowIndex> rows;
  std::vector<std::string> other_ids;
  for (const std::string& id : ids) {
    rows.push_back(options.popular_fallback || options.recent != nullptr ? catalog->ids(side).find(id).value_or(kNoRow)
                                                                         : known_row(side, id));
    if (rows.back() == kNoRow) other_ids.push_back(id);
  }
  std::vector<std::vector<ScoredItem>> lists;
  visit_lists(side, {rows, other_ids}, options, std::move(question),
              [&](std::size_t, const ListRequest&, const ItemList& list) {
                lists.push_back(scored_items(list, model().item_ids));
              });
  return lists;
}

RowLists Recommender::State::make_row_lists(Side side, ListSubjects subjects, const RecommendOptions& options,
                                            QueryWithInputs question) {
  require_rows(subjects.rows, catalog->ids(side).size(), options.popular_fallback || options.recent != nullptr,
               side == Side::kUsers ? "users" : "items");
  RowLists lists;
  lists.count = list_length(options.count, options.among.empty() ? model().item_ids.used() : options.among.size());
  visit_lists(
      side, subjects, options, std::move(question),
      [&](std::size_t longest, const ListRequest&, const ItemList& list) { append_list(lists, longest, list); });
  return lists;
}

std::vector<std::vector<ScoredItem>> Recommender::recommend_with(const std::vector<std::string>& users,
                                                                 const RecommendOptions& options) const {
  const std::scoped_lock lock(state_->lock);
  return state_->make_id_lists(Side::kUsers, users, options, {});
}

std::vector<ScoredItem> Recommender::recommend(std::string_view user, std::size_t count, const Ratings* seen) const {
  return std::move(recommend(std::vector<std::string>{std::string(user)}, count, seen).front());
}

std::vector<std::vector<ScoredItem>> Recommender::recommend(const std::vector<std::string>& users, std::size_t count,
                                                            const Ratings* seen) const {
  return recommend_with(users, {.count = count, .include_seen = seen != nullptr || !model().seen, .exclude = seen});
}

RowLists Recommender::recommend_rows_with(std::span<const RowIndex> users, const RecommendOptions& options,
                                          std::span<const std::string> other_ids) const {
  const std::scoped_lock lock(state_->lock);
  return state_->make_row_lists(Side::kUsers, {users, other_ids}, options, {});
}

RowLists Recommender::recommend_rows(std::span<const RowIndex> users, std::size_t count, const CompressedRows* seen,
                                     std::span<const RowIndex> among) const {
  const std::scoped_lock lock(state_->lock);
  return state_->make_row_lists(Side::kUsers, {users},
                                {.count = count, .include_seen = seen != nullptr || !model().seen, .among = among},
                                {.inputs = {.seen = seen}});
}

CompressedMatrix Recommender::rows_of(const Ratings& entries) const {
  const std::scoped_lock lock(state_->lock);
  if (entries.size() == 0) return empty_seen_matrix(model());
  return map_pairs_to_rows(entries.entries_->copy_all(), model().user_ids, model().item_ids, state_->engine.pool())
      .known;
}

std::vector<std::pair<std::string, std::vector<ScoredItem>>> Recommender::recommend_from_with(
    const Ratings& histories, const RecommendOptions& options) const {
  const std::scoped_lock lock(state_->lock);
  if (histories.size() == 0) throw Error(ErrorCode::kBadInput, "there are no interactions", "histories");
  const FoldedUsers folded = state_->fold_in_histories(histories, false, options.log);
  std::vector<std::pair<std::string, std::vector<ScoredItem>>> named;
  state_->visit_lists(Side::kUsers, {folded.ids.used_rows()}, options, {.inputs = {.histories = &folded}},
                      [&](std::size_t, const ListRequest& request, const ItemList& list) {
                        named.emplace_back(request.id, scored_items(list, model().item_ids));
                      });
  return named;
}

std::vector<std::pair<std::string, std::vector<ScoredItem>>> Recommender::recommend_from(const Ratings& histories,
                                                                                         std::size_t count,
                                                                                         const Log& log) const {
  return recommend_from_with(histories, {.count = count, .log = log});
}

std::vector<ScoredItem> Recommender::own_counts(std::string_view user) const {
  std::vector<WeightedItem> own;
  gather_own_counts(model(), {.row = state_->known_row(Side::kUsers, user)}, own);
  std::vector<ScoredItem> scored;
  const double weight = adjustments_of(model()).repeats.weight;
  for (std::size_t k = 0; k < own.size() && weight > 0.0; ++k) {
    if (k == 0 || own[k].item != own[k - 1].item) scored.push_back({model().item_ids.text(own[k].item), 0.0});
    scored.back().score += weight * own[k].weight;
  }
  std::ranges::stable_sort(scored, std::greater(), &ScoredItem::score);
  return scored;
}

std::vector<ScoredItem> Recommender::similar(std::string_view item, std::size_t count) const {
  return similar_with(item, count, {});
}

std::vector<ScoredItem> Recommender::similar_with(std::string_view item, std::size_t count,
                                                  const CatalogRules& rules) const {
  return std::move(similar_items({std::string(item)}, {.count = count, .catalog = rules}).front());
}

std::vector<std::vector<ScoredItem>> Recommender::similar_items(const std::vector<std::string>& items,
                                                                const RecommendOptions& options,
                                                                const std::optional<std::string>& user) const {
  const std::scoped_lock lock(state_->lock);
  return state_->make_id_lists(Side::kItems, items, options, {.query = {.viewer = user}});
}

RowLists Recommender::similar_rows_with(std::span<const RowIndex> items, const RecommendOptions& options,
                                        const std::optional<std::string>& user) const {
  const std::scoped_lock lock(state_->lock);
  RecommendOptions bounded = options;  // An item is not in its own list, so at most all other items are listed.
  if (!options.popular_fallback)
    bounded.count = list_length(options.count, std::max<RowIndex>(model().item_ids.used(), 1) - 1);
  return state_->make_row_lists(Side::kItems, {items}, bounded, {.query = {.viewer = user}});
}

std::vector<ScoredItem> Recommender::audience(std::string_view item, std::size_t count, bool include_seen) const {
  const std::scoped_lock lock(state_->lock);
  if (!include_seen && !model().seen && !recommends_repeats(model()))
    throw Error(
        ErrorCode::kBadInput,
        "the model does not know who has seen the item, because it was saved without keep_seen; set include_seen",
        "audience");
  const RowIndex row = state_->known_row(Side::kItems, item);
  std::vector<ScoredItem> users;
  state_->visit_audiences({&row, 1}, count, include_seen, [&](std::span<const ListRequest>, std::span<ItemList> lists) {
    users = scored_items(lists.front(), model().user_ids);
  });
  return users;
}

void Recommender::set_catalog(const std::filesystem::path& file, const Log& log, const std::string& encoding) {
  const std::scoped_lock lock(state_->lock);
  state_->catalog->set_table(std::make_shared<const ItemTable>(file.string(), model(), encoding, log));
  state_->fold_in = {};
  state_->factors.emplace(*state_->catalog, state_->engine.backend());  // It caches the factors of the listed items.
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
    mirrored.config = model().config;
    state_->user_factors.emplace(state_->user_catalog.emplace(std::move(mirrored), model().users.rank()),
                                 state_->engine.backend());
  }
  const IdMap& ids = state_->catalog->ids(side);
  require_rows(rows, ids.size(), false, "rows");
  const std::uint32_t top = list_length(count, std::max<RowIndex>(ids.used(), 1) - 1);
  RowLists lists;
  lists.count = top;
  run_query_for_each(side == Side::kUsers ? *state_->user_factors : *state_->factors, Side::kItems, {.top = top}, {},
                     {rows}, {}, [&](std::span<const ListRequest>, std::span<ItemList> batch) {
                       for (const ItemList& list : batch) append_list(lists, top, list);
                     });
  return lists;
}

std::vector<ScoredItem> Recommender::explain(std::string_view user, std::string_view item) const {
  const std::scoped_lock lock(state_->lock);
  const RowIndex of = state_->known_row(Side::kItems, item);
  if (!model().seen) {
    throw Error(ErrorCode::kBadInput,
                "the model does not contain its training data, because it was saved without keep_seen; pass the user's "
                "interactions",
                "Recommender::explain");
  }
  return contributions(state_->explain(user, of, nullptr).value(), model().item_ids);
}

std::vector<ScoredItem> Recommender::explain(std::string_view user, std::string_view item,
                                             const Ratings& entries) const {
  const std::scoped_lock lock(state_->lock);
  const RowIndex of = state_->known_row(Side::kItems, item);
  if (entries.size() == 0) throw Error(ErrorCode::kBadInput, "there are no interactions", "entries");
  const auto explained = state_->explain(user, of, &entries);
  if (!explained) {
    throw Error(ErrorCode::kBadInput, fmt::format("user {} has no interactions with items that the model knows", user),
                "Recommender::explain: entries");
  }
  return contributions(*explained, model().item_ids);
}

}  // namespace concerto
