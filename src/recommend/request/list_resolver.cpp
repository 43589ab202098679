// Turns queries into list requests (see list_resolver.hpp).
#include "recommend/request/list_resolver.hpp"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "load/user_items.hpp"
#include "recommend/cold_rows.hpp"

namespace concerto {
namespace {

/// Converts an event. The result has no item if that is unknown, and no value if the event's type is skipped.
RecentEntry to_recent_entry(const StoredEvent& event, RowIndex item, const EventValues& values) {
  return {item, values.value_of(event), event.time > 0 ? 1e-6 * static_cast<double>(event.time) : RecentEntry::kNow};
}

void add_exclusions(std::span<const RowIndex> items, ResolvedList& list) {
  if (items.empty()) return;
  if (!list.request.exclude.empty()) {
    std::vector<RowIndex> all;
    std::ranges::set_union(list.request.exclude, items, std::back_inserter(all));
    items = list.excluded = std::move(all);
  }
  list.request.exclude = items;
}

}  // namespace

bool counts_as_seen(const Catalog& catalog, const ListQuery& query, std::optional<float> value) {
  return value && !query.include_seen && !catalog.includes_seen() && hides_item(catalog.entry_rules(), value);
}

ListResolver::ListResolver(const FactorSource& source, Side side, ListInputs inputs)
    : source_(source), catalog_(source.catalog()), side_(side), inputs_(std::move(inputs)) {}

const ListResolver::FoundItems& ListResolver::look_up_items(const Ids& ids) {
  const auto [at, is_new] = found_.try_emplace(ids.get());
  FoundItems& found = at->second;
  if (!is_new || !ids) return found;
  for (const std::string& id : *ids) {
    const std::optional<RowIndex> row = catalog_.find(Side::kItems, id);
    row ? found.rows.push_back(*row) : found.unknown.push_back(id);
  }
  std::ranges::sort(found.rows);
  found.rows.erase(std::ranges::unique(found.rows).begin(), found.rows.end());
  return found;
}

const ResolvedList& ListResolver::resolve(const ListQuery& query) {
  return resolve(query, query.id ? catalog_.find(side_, *query.id).value_or(kNoRow) : kNoRow, query.id.value_or(""));
}

ListRequest ListResolver::request_for(const ListQuery& query, RowIndex row, std::string id) {
  const ResolvedList& list = resolve(query, row, std::move(id));
  ListRequest request = list.request;
  // Most requests do not point into `list`, so it can be freed.
  if (list.id.empty() && list.excluded.empty() && request.folded == nullptr) {
    request.id = {};
    lists_.pop_back();
  }
  return request;
}

const ResolvedList& ListResolver::resolve(const ListQuery& query, RowIndex row, std::string id) {
  for (const ItemCap& cap : query.caps) (void)catalog_.required_table().values(cap.column);
  if (query.where && std::exchange(checked_filter_, query.where.get()) != query.where.get())
    catalog_.check_filter(*query.where, warnings_);
  const FoundItems& excluded = look_up_items(query.exclude);
  if (std::exchange(checked_exclusions_, &excluded) != &excluded)
    catalog_.check_blocked(excluded.unknown, excluded.rows);
  ResolvedList& list = lists_.emplace_back();
  list.id = std::move(id);
  list.request = {.exclude = excluded.rows,
                  .allow = query.allow ? &look_up_items(query.allow).rows : inputs_.among,
                  .top = query.top,
                  .include_seen = query.include_seen,
                  .falls_back = query.falls_back,
                  .where = query.where.get(),
                  .caps = query.caps,
                  .skipped = query.offset};
  if (side_ == Side::kUsers) {
    add_user(query, row, list.id, list);
  } else {
    if (query.viewer || query.history || query.recent) exclude_seen_items(query, list);
    list.request.row = row;
    list.request.id = list.id;
  }
  list.unknown_items = list.folded.unknown_items + list.recent.user.unknown_items +
                       look_up_items(query.allow).unknown.size() + excluded.unknown.size();
  return list;
}

void ListResolver::add_user(const ListQuery& query, RowIndex row, const std::string& id, ResolvedList& list) {
  ListRequest& request = list.request;
  if (inputs_.live == nullptr || !inputs_.live->erased.contains(id)) {
    request.row = row;
    request.id = id;
  }
  if (inputs_.excluded != nullptr)
    add_exclusions(items_of(*inputs_.excluded, catalog_.ids(Side::kUsers), request.row, request.id), list);
  if (inputs_.seen != nullptr && request.row != kNoRow) add_exclusions(inputs_.seen->row_columns(request.row), list);
  add_history(query, list);
  add_recent(query, inputs_.live != nullptr ? inputs_.live->user(id) : LiveUser::none(), list);
}

/// Excludes from a list of similar items what the viewer's recommendations would exclude. The viewer's factors are not
/// used.
void ListResolver::exclude_seen_items(const ListQuery& query, ResolvedList& list) {
  const std::string viewer = query.viewer.value_or("");
  add_user(query, catalog_.find(Side::kUsers, viewer).value_or(kNoRow), viewer, list);
  std::vector<RowIndex> hidden = hidden_items(catalog_, Side::kUsers, list.request);
  const bool has_histories = inputs_.histories != nullptr && inputs_.histories->ids.size() > 0;
  const bool is_unknown = (has_histories || list.request.row == kNoRow) && list.request.folded == nullptr;
  if (is_unknown && hidden.size() == look_up_items(query.exclude).rows.size() &&
      !std::exchange(has_unknown_viewer_, true)) {
    warnings_.push_back(fmt::format("{} the user {:.100}, so no seen items are left out",
                                    has_histories ? "the history does not contain" : "the model does not know",
                                    viewer));
  }
  list.request.exclude = list.excluded = std::move(hidden);
  list.request.history = {};
  list.request.folded = nullptr;
}

FoldIn ListResolver::solver() const {
  if (side_ == Side::kUsers) return {std::cref(inputs_.solve)};
  return [this](Backend&, const CompressedRows&, const FactorTable*) { return FactorTable(catalog_.shape(1)); };
}

void ListResolver::add_history(const ListQuery& query, ResolvedList& list) const {
  ListRequest& request = list.request;
  const Model& model = catalog_.model();
  if (const auto user = inputs_.histories != nullptr ? inputs_.histories->ids.find(request.id) : std::nullopt) {
    request.folded = &inputs_.histories->factors;
    request.folded_row = *user;
    request.history = inputs_.histories->history(*user);
    append_counts(inputs_.histories->counts.view(), *user, list.counts);
  } else if (query.history || (query.features && !is_warm(model, Side::kUsers, request.row))) {
    const std::span<const HistoryEntry> history = query.history ? *query.history : std::span<const HistoryEntry>();
    const FoldIn solve = solver();
    std::optional<FactorTable> prior;
    if (side_ == Side::kUsers && request.row != kNoRow && !query.features && model.features_of(Side::kUsers).map)
      prior = stored_priors(source_.model_with_histories(), Side::kUsers, {&request.row, 1});
    const FoldIn with_prior = [&](Backend& backend, const CompressedRows& rows, const FactorTable*) {
      return solve(backend, rows, prior ? &*prior : nullptr);
    };
    list.folded =
        fold_in_one(catalog_, history, query.features ? with_user_features(solve, model, *query.features) : with_prior,
                    *inputs_.backend);
    request.folded = &list.folded.factors;
    request.history = list.folded.items;
    list.counts = list.folded.counts;
  }
  request.counts = list.counts;
  request.has_stored_counts = request.folded == nullptr;
}

/// Blends in the user's recent events. If the query has a history, that replaces the stored user, and the events from
/// the event store only count as seen.
void ListResolver::add_recent(const ListQuery& query, const LiveUser& live, ResolvedList& list) const {
  ListRequest& request = list.request;
  const RowIndex user =
      inputs_.recent != nullptr ? inputs_.recent->find(request.row, request.id).value_or(kNoRow) : kNoRow;
  const bool is_in_file = user != kNoRow;
  if (!is_in_file && !query.recent && live.is_empty()) return;
  std::vector<RecentEntry> entries = is_in_file ? inputs_.recent->entries(user) : std::vector<RecentEntry>();
  std::vector<RowIndex> hidden(request.history.begin(), request.history.end());
  for (std::size_t k = 0; k < live.events.size(); ++k) {
    const StoredEvent& event = live.events[k];
    RecentEntry entry =
        to_recent_entry(event, row_of_event_id(catalog_, Side::kItems, event.item), *inputs_.live->values);
    if (entry.item == kNoRow || !entry.value) continue;
    entry.may_hide = counts_as_seen(catalog_, query, entry.value);
    entry.is_learned = k < live.learned;
    entry.is_folded = live.events.size() - k <= LiveUser::kFoldedEvents;
    if (!query.history) entries.push_back(entry);
    if (query.history && entry.may_hide && !entry.is_learned) hidden.push_back(entry.item);
  }
  if (query.recent) {
    const EventValues values(catalog_.entry_rules(), !catalog_.model().objective.is_implicit());
    for (const StoredEvent& event : *query.recent) {
      if (const std::string problem = values.why_unusable(event); !problem.empty())
        throw Error(ErrorCode::kBadInput, problem, "recent");
      const RecentEntry entry =
          to_recent_entry(event, catalog_.find(Side::kItems, event.item).value_or(kNoRow), values);
      if (entry.value) entries.push_back(entry);
    }
  }
  FactorTable earlier = side_ == Side::kItems ? FactorTable(catalog_.shape(1))
                        : is_in_file && request.folded == nullptr
                            ? inputs_.recent->stored_factors(user)
                            : gather_subject_factors(source_, side_, {&request, 1}).factors;
  list.recent = blend_recent(catalog_, std::move(earlier), hidden, std::move(entries), solver(), *inputs_.backend);
  request.folded = &list.recent.user.factors;
  request.folded_row = 0;
  request.history = list.recent.user.items;
  list.counts.insert(list.counts.end(), list.recent.user.counts.begin(), list.recent.user.counts.end());
  request.counts = list.counts;
  if (live.older && !query.include_seen && !catalog_.includes_seen()) {
    std::vector<RowIndex> seen;
    std::ranges::set_difference(*inputs_.live->hidden_by(live.older), list.recent.unhidden_items,
                                std::back_inserter(seen));
    std::vector<RowIndex> all;
    std::ranges::set_union(request.exclude, seen, std::back_inserter(all));
    request.exclude = list.excluded = std::move(all);
  }
  const Model& model = catalog_.model();
  if (list.recent.unhidden_items.empty() || request.include_seen || catalog_.includes_seen() || !model.seen) return;
  const RowIndex row = request.row != kNoRow ? request.row : model.user_ids.find(request.id).value_or(kNoRow);
  std::vector<RowIndex> disliked;
  std::ranges::set_difference(items_of(model.seen->untrained, model.user_ids, row, request.id),
                              list.recent.unhidden_items, std::back_inserter(disliked));
  // For a model that recommends repeats, `include_seen` only stops excluding the stored dislikes. The dislikes that
  // were not canceled are excluded again below.
  request.include_seen = true;
  if (disliked.empty()) return;
  std::ranges::copy(request.exclude, std::back_inserter(disliked));
  std::ranges::sort(disliked);
  request.exclude = list.excluded = std::move(disliked);
}

std::size_t run_query_for_each(ModelFactors& source, Side side, const ListQuery& query, const ListInputs& inputs,
                               ListSubjects subjects, const Log& log, const VisitLists& visit) {
  ListResolver resolver(source, side, inputs);
  const bool are_folded = side == Side::kUsers && inputs.histories != nullptr;
  const std::size_t places = std::size_t{query.top} + query.offset + resolver.look_up_items(query.exclude).rows.size();
  std::size_t next_other = 0;
  std::size_t without_factors = 0;
  for (std::span<const RowIndex> rest = subjects.rows; !rest.empty();) {
    const std::span<const RowIndex> rows = rest.first(std::min(rest.size(), source.users_at_a_time()));
    rest = rest.subspan(rows.size());
    if (side == Side::kUsers && !are_folded) source.preload(rows);
    const auto request_of = [&](std::size_t k) {
      if (are_folded) return resolver.request_for(query, kNoRow, inputs.histories->ids.text(rows[k]));
      const bool has_id = rows[k] == kNoRow && next_other < subjects.other_ids.size();
      return resolver.request_for(query, rows[k], has_id ? subjects.other_ids[next_other++] : "");
    };
    for_each_batch_of_lists(source, side, rows.size(), places, request_of,
                            [&](std::size_t, std::span<const ListRequest> requests, std::span<ItemList> lists) {
                              without_factors += static_cast<std::size_t>(std::ranges::count(
                                  lists, MissingFactors::kNoInteractions, &ItemList::missing_factors));
                              visit(requests, lists);
                              resolver.release();
                            });
  }
  for (const std::string& warning : resolver.warnings()) log.warn(warning);
  return without_factors;
}

}  // namespace concerto
