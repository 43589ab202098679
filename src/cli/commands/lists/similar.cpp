// Implements two commands that compute a list for each given item. `concerto similar MODEL --items A,B|all` lists the
// items with the highest cosine similarity. `concerto audience MODEL --items A,B|all` lists the users with the highest
// scores for the item.
#include <utility>

#include "cli/commands/lists/list_session.hpp"
#include "cli/output/lists.hpp"

namespace concerto {
namespace {

/// Returns the rows of the items in --items. Stores the ids that are unknown or unused in the model in `unknown`. If
/// `unknown` is null, such an id is an error.
std::vector<RowIndex> requested_item_rows(const SimilarArguments& arguments, const IdMap& ids,
                                          std::vector<std::string>* unknown) {
  if (arguments.items == std::vector<std::string>{"all"} && !ids.find("all")) return ids.used_rows();
  return rows_of(arguments.items, ids, "--items", "train on data that includes this item", unknown);
}

/// Returns a callback that writes lists to `out`. `listed` says whether the lists contain users or items.
VisitLists make_list_writer(ListSession& session, Side listed, ListOutput& out) {
  out.use_id_types(session.catalog.model(), {Side::kItems, listed});
  return [&session, listed, &out](std::span<const ListRequest> requests, std::span<ItemList> lists) {
    std::vector<QueryItemList> named(lists.size());
    for (std::size_t k = 0; k < lists.size(); ++k)
      named[k] = {subject_id(requests[k], session.catalog.ids(Side::kItems)), std::move(lists[k])};
    out.write_lists(named, session.catalog.ids(listed), session.state.engine.pool(), &session.catalog);
  };
}

}  // namespace

void run_similar(const SimilarArguments& arguments, Console& console) {
  ListOutput out(arguments.list, with_title_column({"item", "similar_item", "cosine"}, arguments.catalog.file),
                 checked_inputs(arguments), console);
  ListSession session(arguments, arguments.include_seen || !arguments.user, console.log);
  session.question.query.viewer = arguments.user;
  std::vector<std::string> unknown;
  std::vector<RowIndex> items = requested_item_rows(arguments, session.catalog.ids(Side::kItems),
                                                    session.options.popular_fallback ? &unknown : nullptr);
  items.insert(items.end(), unknown.size(), kNoRow);
  session.read_files();
  session.visit_lists(Side::kItems, {items, unknown}, make_list_writer(session, Side::kItems, out));
  out.finish();
}

void run_audience(const AudienceArguments& arguments, Console& console) {
  ListOutput out(arguments.list, {"item", "user", "score"}, checked_inputs(arguments), console);
  ListSession session(arguments, arguments.include_seen, console.log);
  const std::vector<RowIndex> items = requested_item_rows(arguments, session.catalog.ids(Side::kItems), nullptr);
  session.read_files();
  session.state.visit_audiences(items, arguments.top, arguments.include_seen,
                                make_list_writer(session, Side::kUsers, out));
  out.finish();
}

}  // namespace concerto
