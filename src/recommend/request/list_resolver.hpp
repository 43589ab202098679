// Turns queries into requests for make_lists. It looks up ids, checks filters, folds in histories and blends recent
// events, for all front ends.
#pragma once

#include <deque>
#include <map>
#include <string>
#include <vector>

#include "recommend/histories.hpp"
#include "recommend/model_factors.hpp"
#include "recommend/recent/recent.hpp"
#include "recommend/request/list_query.hpp"
#include "recommend/request/live_users.hpp"

namespace concerto {

/// What a front end has for many queries at once. Each pointer may be null.
struct ListInputs {
  FoldIn solve{};  ///< It runs on `backend`. Only histories in queries and recent events need the two.
  Backend* backend = nullptr;
  const LiveUsers* live = nullptr;
  const FoldedUsers* histories = nullptr;  ///< They replace the stored users.
  const RecentByUser* recent = nullptr;
  const UserItems* excluded = nullptr;
  const CompressedRows* seen = nullptr;          ///< More excluded items, with a row for each user of the model.
  const std::vector<RowIndex>* among = nullptr;  ///< The ascending candidates of queries without an allow list.
};

/// A request with the data that it refers to.
struct ResolvedList {
  ListRequest request;
  std::string id;
  FoldedUser folded;
  RecentUser recent;
  std::vector<RowIndex> excluded;
  std::vector<WeightedItem> counts;
  std::size_t unknown_items = 0;  ///< The number of ids in the query that the model does not know.
};

/// Whether a stored event with this value keeps its item out of its user's list, as a seen item of the model would.
[[nodiscard]] bool counts_as_seen(const Catalog& catalog, const ListQuery& query, std::optional<float> value);

class ListResolver {
 public:
  /// `side` is as in make_lists. The source, the inputs and the queries must outlive the resolver.
  ListResolver(const FactorSource& source, Side side, ListInputs inputs);

  /// The result lasts until `release`. Throws Error{kBadInput} for a query that does not fit the model or the catalog.
  const ResolvedList& resolve(const ListQuery& query);
  /// Returns only the request, for another subject than the query's. `id` is needed only if `row` is kNoRow.
  [[nodiscard]] ListRequest request_for(const ListQuery& query, RowIndex row, std::string id);
  void release() { lists_.clear(); }

  struct FoundItems {
    std::vector<RowIndex> rows;  ///< They ascend, without repeats.
    std::size_t unknown = 0;
  };
  /// A list of ids is looked up once, however many queries share it.
  [[nodiscard]] const FoundItems& look_up(const Ids& ids);

  /// Returns what the queries so far may have got wrong, such as misspelled values.
  [[nodiscard]] const std::vector<std::string>& warnings() const noexcept { return warnings_; }

 private:
  const ResolvedList& resolve(const ListQuery& query, RowIndex row, std::string id);
  void add_user(const ListQuery& query, RowIndex row, const std::string& id, ResolvedList& list);
  void add_viewer(const ListQuery& query, ResolvedList& list);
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
  bool has_unknown_viewer_ = false;
  std::vector<std::string> warnings_;
};

/// The users or items that each get a list.
struct ListSubjects {
  /// Rows of the model, with kNoRow for an unknown id. With ListInputs::histories, users have the rows of those.
  std::span<const RowIndex> rows;
  std::span<const std::string> other_ids{};  ///< The unknown ids, in their order.
};

using VisitLists = std::function<void(std::span<const ListRequest>, std::span<ItemList>)>;

/// Answers one query for many subjects, and visits the lists in order, a batch at a time. A request has an id unless it
/// has a row. Logs the resolver's warnings, and returns the number of users who have no usable interactions.
std::size_t answer_for_each(ModelFactors& source, Side side, const ListQuery& query, const ListInputs& inputs,
                            ListSubjects subjects, const Log& log, const VisitLists& visit);

}  // namespace concerto
