// `concerto similar MODEL --items A,B|all`: the items whose factors point in the most similar direction.
#include <algorithm>

#include "concerto/base/error.hpp"
#include "concerto/model/model.hpp"

#include "app/commands/commands.hpp"
#include "app/output/list_output.hpp"
#include "app/output/lists.hpp"
#include "recommend/item_choice.hpp"
#include "recommend/item_ranking.hpp"
#include "setup/engine.hpp"
#include "setup/model/model_files.hpp"

namespace concerto {

void run_similar(const SimilarArguments& arguments, Console& console) {
  ListOutput out(arguments.list, {"item", "similar_item", "cosine"}, {{"MODEL", arguments.model}}, console);
  const Model model = open_model(arguments.model, "MODEL", 2);
  std::vector<RowIndex> items = choose_items(model, {"", "", arguments.min_count}, console.log);
  const bool are_all = arguments.items == std::vector<std::string>{"all"} && !model.item_ids.find("all");
  const std::vector<RowIndex> queries =
      are_all ? model.item_ids.used_rows()
              : rows_of(arguments.items, model.item_ids, "--items", "train on data that includes this item");
  Engine engine(arguments.compute, console.log);
  const ItemRanking ranking(model, std::move(items), engine.backend());
  const std::uint32_t k = std::min(arguments.top, ranking.size());
  in_batches(queries, k, [&](std::span<const RowIndex> rows) {
    const TopKResult lists = ranking.most_similar(rows, k);
    for (std::size_t i = 0; i < rows.size(); ++i) {
      out.write_list(model.item_ids.text(rows[i]), std::span(lists.candidates).subspan(i * k, k),
                     std::span(lists.scores).subspan(i * k, k), 0.0, model.item_ids);
    }
  });
  out.finish();
}

}  // namespace concerto
