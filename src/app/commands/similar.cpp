// `concerto similar MODEL --items A,B|all`: the items whose factors point in the most similar direction.
// `concerto audience MODEL --items A,B|all`: the users who score highest for them.
#include <utility>

#include "concerto/model/model.hpp"

#include "app/commands/commands.hpp"
#include "app/output/list_output.hpp"
#include "app/output/lists.hpp"
#include "recommend/audience/audience.hpp"
#include "recommend/lists.hpp"
#include "recommend/model_factors.hpp"
#include "setup/engine.hpp"
#include "setup/model/model_files.hpp"

namespace concerto {

namespace {

/// Writes a list of `listed` for each item of the arguments.
void write_lists_of_items(const SimilarArguments& arguments, const ListRules& rules, Side listed, ListOutput& out,
                          Console& console) {
  Model opened = open_model(arguments.model, "MODEL", 2, rules.seen_part());
  const std::uint32_t rank = opened.items.rank();
  const Catalog catalog(std::move(opened), rank, rules, console.log);
  const Model& model = catalog.model();
  out.use_id_types(model, {Side::kItems, listed});
  const bool are_all = arguments.items == std::vector<std::string>{"all"} && !model.item_ids.find("all");
  const std::vector<RowIndex> queries =
      are_all ? model.item_ids.used_rows()
              : rows_of(arguments.items, model.item_ids, "--items", "train on data that includes this item");
  Engine engine(arguments.compute, console.log);
  engine.settle_for_model(model.items.shape());
  const ModelFactors source(catalog, engine.backend());
  const MakeLists audiences = [&source](std::span<const ListRequest> requests) {
    return make_audiences(source, requests);
  };
  for_each_batch_of_lists(
      source, Side::kItems, queries.size(), arguments.top,
      [&](std::size_t k) { return ListRequest{.row = queries[k], .top = arguments.top}; },
      [&](std::size_t, std::span<const ListRequest> requests, std::span<ItemList> lists) {
        std::vector<NamedList> named(lists.size());
        for (std::size_t k = 0; k < lists.size(); ++k)
          named[k] = {model.item_ids.text(requests[k].row), std::move(lists[k])};
        out.write_lists(named, catalog.ids(listed), engine.pool(), &catalog);
      },
      listed == Side::kUsers ? audiences : nullptr);
  out.finish();
}

}  // namespace

void run_similar(const SimilarArguments& arguments, Console& console) {
  ListOutput out(arguments.list, with_title({"item", "similar_item", "cosine"}, arguments.catalog.file),
                 {{"MODEL", arguments.model}, {"--catalog", arguments.catalog.file}}, console);
  write_lists_of_items(arguments,
                       arguments.catalog.added_to({.items = {"", "", arguments.min_count}, .include_seen = true}),
                       Side::kItems, out, console);
}

void run_audience(const AudienceArguments& arguments, Console& console) {
  if (!arguments.exclude.empty()) require_data(arguments.exclude, "--exclude");
  ListOutput out(arguments.list, {"item", "user", "score"},
                 {{"MODEL", arguments.model}, {"--exclude", arguments.exclude}}, console);
  write_lists_of_items(arguments,
                       {{}, arguments.exclude, as_in_training(), arguments.compute.threads, arguments.include_seen},
                       Side::kUsers, out, console);
}

}  // namespace concerto
