// `concerto similar MODEL --items A,B|all`: the items whose factors point in the most similar direction.
#include <utility>

#include "concerto/model/model.hpp"

#include "app/commands/commands.hpp"
#include "app/output/list_output.hpp"
#include "app/output/lists.hpp"
#include "recommend/lists.hpp"
#include "setup/engine.hpp"
#include "setup/model/model_files.hpp"

namespace concerto {

void run_similar(const SimilarArguments& arguments, Console& console) {
  ListOutput out(arguments.list, {"item", "similar_item", "cosine"}, {{"MODEL", arguments.model}}, console);
  Model opened = open_model(arguments.model, "MODEL", 2);
  const std::uint32_t rank = opened.items.rank();
  const Catalog catalog(std::move(opened), rank, {.items = {"", "", arguments.min_count}, .include_seen = true},
                        console.log);
  const Model& model = catalog.model();
  out.use_id_types(model, {Side::kItems, Side::kItems});
  const bool are_all = arguments.items == std::vector<std::string>{"all"} && !model.item_ids.find("all");
  const std::vector<RowIndex> queries =
      are_all ? model.item_ids.used_rows()
              : rows_of(arguments.items, model.item_ids, "--items", "train on data that includes this item");
  Engine engine(arguments.compute, console.log);
  engine.settle_for_model(model.items.shape());
  for_each_batch_of_lists(
      ModelFactors(catalog, engine.backend()), Side::kItems, queries.size(), arguments.top,
      [&](std::size_t k) { return ListRequest{.row = queries[k], .top = arguments.top}; },
      [&](std::size_t, std::span<const ListRequest> requests, std::span<ItemList> lists) {
        std::vector<NamedList> named(lists.size());
        for (std::size_t k = 0; k < lists.size(); ++k)
          named[k] = {model.item_ids.text(requests[k].row), std::move(lists[k])};
        out.write_lists(named, model.item_ids, engine.pool());
      });
  out.finish();
}

}  // namespace concerto
