// Turns queries into requests for make_lists. It looks up ids, checks filters, folds in histories and blends recent
// events, for all front ends.
#pragma once

#include <deque>
#include <map>
#include <string>
#include <vector>

#include "recommend/histories.hpp"
#include "recommend/ranking/model_factors.hpp"
#include "recommend/request/list_query.hpp"
#include "recommend/request/live_users.hpp"
#include "recommend/request/recent.hpp"

namespace concerto {

/// The inputs that a front end supplies for many queries at once. Each pointer may be null.
struct ListInputs {
  /// Runs on `backend`. Both are needed only for queries with a history, user features or recent events.
  FoldIn solve{};
  Backend* backend = nullptr;
  const LiveUsers* live = nullptr;
  const FoldedUsers* histories = nullptr;  ///< Folded-in users that replace the stored ones.
  const RecentByUser* recent = nullptr;
  const UserItems* excluded = nullptr;
  const CompressedRows* seen = nullptr;          ///< More excluded items, with a row for each user of the model.
  const std::vector<RowIndex>* among = nullptr;  ///< The sorted candidates for queries without an allow list.
};

/// A request with the data that it refers to.
struct ResolvedList {
  ListRequest request;
  std::string id;
  FoldedUser folded;
  BlendedUser recent;
  std::vector<RowIndex> excluded;
  std::vector<WeightedItem> counts;
  std::size_t unknown_items = 0;  ///< The number of item ids in the query that the model does not know.
};

/// Returns whether a stored event with this value keeps its item out of the user's list, like a seen item of the model.
[[nodiscard]] bool counts_as_seen(const Catalog& catalog, const ListQuery& query, std::optional<float> value);

class ListResolver {
 public:
  /// `side` is as in `make_lists`. The source, the inputs and the queries must outlive the resolver.
  ListResolver(const FactorSource& source, Side side, ListInputs inputs);

  /// Turns a query into a request. The result is valid until `release()`. Throws Error{kBadInput} for a query that does
  /// not fit the model or the catalog.
  const ResolvedList& resolve(const ListQuery& query);
  /// Resolves `query` for the user or item at `row` instead of the query's own id, and returns only the request. `id`
  /// is needed only if `row` is `kNoRow`.
  [[nodiscard]] ListRequest request_for(const ListQuery& query, RowIndex row, std::string id);
  void release() { lists_.clear(); }

  struct FoundItems {
    std::vector<RowIndex> rows;  ///< In ascending order, without duplicates.
    std::vector<std::string> unknown;
  };
  /// Returns the rows of item ids. Each list of ids is looked up once, however many queries share it.
  [[nodiscard]] const FoundItems& look_up_items(const Ids& ids);

  /// Returns warnings about the queries so far, such as misspelled filter values.
  [[nodiscard]] const std::vector<std::string>& warnings() const noexcept { return warnings_; }

 private:
  const ResolvedList& resolve(const ListQuery& query, RowIndex row, std::string id);
  void add_user(const ListQuery& query, RowIndex row, const std::string& id, ResolvedList& list);
  void exclude_seen_items(const ListQuery& query, ResolvedList& list);
  [[nodiscard]] FoldIn solver() const;
  void add_history(const ListQuery& query, ResolvedList& list) const;
  void add_recent(const ListQuery& query, const LiveUser& live, ResolvedList& list) const;

  const FactorSource& source_;
  const Catalog& catalog_;
  Side side_;
  ListInputs inputs_;
  std::deque<ResolvedList> lists_;
  std::map<const void*, FoundItems> found_;
  const ItemFilter* checked_filter_ = nullptr;
  const void* checked_exclusions_ = nullptr;
  bool has_unknown_viewer_ = false;
  std::vector<std::string> warnings_;
};

/// The users or items that each get a list.
struct ListSubjects {
  /// Rows of the model, with `kNoRow` for an unknown id. If `ListInputs::histories` is set, users are rows of that
  /// instead.
  std::span<const RowIndex> rows;
  std::span<const std::string> other_ids{};  ///< The unknown ids, in the order of their `kNoRow` elements.
};

using VisitLists = std::function<void(std::span<const ListRequest>, std::span<ItemList>)>;

/// Answers one query for many users or items, and passes the lists to `visit` in order, one batch at a time. A request
/// without a row has an id instead. Logs the resolver's warnings, and returns the number of users who have no usable
/// interactions.
std::size_t run_query_for_each(ModelFactors& source, Side side, const ListQuery& query, const ListInputs& inputs,
                               ListSubjects subjects, const Log& log, const VisitLists& visit);

}  // namespace concerto
