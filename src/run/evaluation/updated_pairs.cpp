// Removes the pairs that a model was updated with from a test set (see updated_pairs.hpp).
#include "run/evaluation/updated_pairs.hpp"

#include "compute/row_copies.hpp"

namespace concerto {

CompressedMatrix take_trained_pairs(HeldOut& test, const Model& tested, const Model& updated) {
  const std::vector<RowIndex> users = match_rows_by_id(tested.user_ids, updated.user_ids);
  const std::vector<RowIndex> items = match_rows_by_id(tested.item_ids, updated.item_ids);
  const auto select = [&](bool wants_trained) {
    return select_entries(test.known.view(), test.known.column_count, [&](RowIndex user, RowIndex item) {
      const bool is_trained =
          users[user] != kNoRow &&
          std::ranges::binary_search(updated.seen->trained.rows.row_columns(users[user]), items[item]);
      return is_trained == wants_trained ? item : kNoRow;
    });
  };
  CompressedMatrix taken = select(true);
  test.known = select(false);
  return taken;
}

}  // namespace concerto
