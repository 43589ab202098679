// Selects items by files of ids and by interaction counts (see item_choice.hpp).
#include "recommend/items/item_choice.hpp"

#include <algorithm>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "recommend/items/popular_items.hpp"
#include "setup/data/sources/entry_files.hpp"

namespace concerto {

std::vector<RowIndex> choose_items(const Model& model, const ItemChoice& choice, IdFiles& files, const Log& log) {
  const bool has_two_lists = !choice.items_file.empty() && !choice.exclude_items_file.empty();
  const auto read = [&](const std::string& file) {
    IdList list = files.read(file, Side::kItems, has_two_lists);
    log_unknown_ids(file, {}, list.match, log);
    return std::move(list.rows);
  };
  std::vector<RowIndex> items = choice.items_file.empty() ? model.item_ids.used_rows() : read(choice.items_file);
  if (items.empty()) {
    throw Error(ErrorCode::kBadInput,
                "the model knows none of the items in this file; write the ids as in the training data",
                "--items-file " + choice.items_file);
  }
  if (!choice.exclude_items_file.empty()) {
    const std::vector<RowIndex> excluded = read(choice.exclude_items_file);
    std::erase_if(items, [&](RowIndex item) { return std::ranges::binary_search(excluded, item); });
    if (items.empty()) throw Error(ErrorCode::kBadInput, "no items are left to recommend", "--exclude-items-file");
  }
  drop_rare_items(model, choice.min_count, fmt::format("--min-count {}", choice.min_count), items);
  return items;
}

void drop_rare_items(const Model& model, std::uint32_t min_count, const std::string& option,
                     std::vector<RowIndex>& items) {
  if (min_count <= 1) return;
  require_item_counts(model, option);
  std::erase_if(items, [&](RowIndex item) { return model.item_counts[item] < min_count; });
  if (items.empty()) throw Error(ErrorCode::kBadInput, "no items are left to recommend", option);
}

}  // namespace concerto
