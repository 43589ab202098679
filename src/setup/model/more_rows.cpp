// See more_rows.hpp.
#include "setup/model/more_rows.hpp"

#include <memory>
#include <numeric>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "compute/row_copies.hpp"
#include "data/text/ids.hpp"
#include "setup/data/user_items.hpp"

namespace concerto {

void require_integers(IdType type, const IdMap& before, const IdMap& after, const char* noun,
                      const std::string& where) {
  for (RowIndex row = before.size(); is_integer(type) && row < after.size(); ++row) {
    const std::string id = after.text(row);
    if (data::whole_number(id) == id) continue;
    throw Error(
        ErrorCode::kBadInput,
        fmt::format(
            R"(the model's {0} ids are integers, but the new {0} "{1:.100}" is not; remove it, or train with ids of the type string)",
            noun, id),
        where);
  }
}

FactorTable with_more_rows(const FactorTable& table, RowIndex rows) {
  FactorTable longer({rows, table.rank(), table.shape().biases});
  longer.copy_rows(table, {0, table.rows()}, 0);
  return longer;
}

SharedRows with_more_rows(const SharedRows& matrix, RowIndex rows, RowIndex columns) {
  if (matrix.rows.rows == rows && matrix.rows.column_count == columns) return matrix;
  const auto memory = std::make_shared<std::pair<std::shared_ptr<const void>, std::vector<EntryIndex>>>();
  auto& [owner, offsets] = *memory;
  owner = matrix.owner;
  offsets.assign(matrix.rows.offsets.begin(), matrix.rows.offsets.end());
  offsets.resize(rows + std::size_t{1}, matrix.rows.entries());
  return {{rows, columns, offsets, matrix.rows.columns, matrix.rows.values}, memory};
}

UserItems with_more_ids(const UserItems& pairs, const IdMap& before, const Model& model) {
  if (pairs.items.rows == 0) return {};
  std::vector<RowIndex> sources(before.size());
  std::iota(sources.begin(), sources.end(), RowIndex{0});
  for (RowIndex row = before.size(); row < model.user_ids.size(); ++row) {
    const std::optional<RowIndex> other = pairs.other_users.find(model.user_ids.text(row));
    sources.push_back(other ? before.size() + *other : kNoRow);
  }
  for (RowIndex other = 0; other < pairs.other_users.size(); ++other) sources.push_back(before.size() + other);
  UserItems moved{gather_rows(pairs.items.view(), sources), pairs.other_users, pairs.other_items};
  moved.items.column_count = model.item_ids.size();
  if (pairs.other_items.size() == 0) return moved;
  moved.other_pairs = gather_rows(pairs.other_pairs.view(), sources);
  add_pairs(moved, select_columns(moved.other_pairs.view(), rows_of_ids(pairs.other_items, model.item_ids),
                                  model.item_ids.size())
                       .view());
  return moved;
}

}  // namespace concerto
