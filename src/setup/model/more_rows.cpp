// See more_rows.hpp.
#include "setup/model/more_rows.hpp"

#include <memory>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "data/text/ids.hpp"
#include "setup/data/user_items.hpp"

namespace concerto {

void require_integers(IdType type, const IdMap& before, const IdMap& after, const char* noun,
                      const std::string& where) {
  for (RowIndex row = before.size(); type == IdType::kInteger && row < after.size(); ++row) {
    const std::string id = after.text(row);
    if (data::whole_number(id) == id) continue;
    throw Error(ErrorCode::kBadInput,
                fmt::format(R"(the model's {0} ids are integers, but the new {0} "{1:.100}" is not)", noun, id), where);
  }
}

FactorTable with_more_rows(const FactorTable& table, RowIndex rows) {
  FactorTable longer({rows, table.rank(), table.shape().biases});
  longer.copy_rows(table, {0, table.rows()}, 0);
  return longer;
}

SharedRows with_more_rows(const SharedRows& matrix, RowIndex rows, RowIndex columns) {
  const auto memory = std::make_shared<std::pair<std::shared_ptr<const void>, std::vector<EntryIndex>>>();
  auto& [owner, offsets] = *memory;
  owner = matrix.owner;
  offsets.assign(matrix.rows.offsets.begin(), matrix.rows.offsets.end());
  offsets.resize(rows + std::size_t{1}, matrix.rows.entries());
  return {{rows, columns, offsets, matrix.rows.columns, matrix.rows.values}, memory};
}

UserItems with_more_users(const UserItems& pairs, const IdMap& before, const IdMap& after, RowIndex items) {
  if (pairs.items.rows == 0) return {};
  UserItems moved{{0, items, {0}, {}, {}}, pairs.other_users};
  const auto append = [&moved](std::span<const RowIndex> row) {
    moved.items.columns.insert(moved.items.columns.end(), row.begin(), row.end());
    moved.items.offsets.push_back(moved.items.columns.size());
    ++moved.items.rows;
  };
  for (RowIndex row = 0; row < after.size(); ++row)
    append(row < before.size() ? items_of(pairs, before, row, {}) : items_of(pairs, before, kNoRow, after.text(row)));
  for (RowIndex other = 0; other < pairs.other_users.size(); ++other)
    append(pairs.items.view().row_columns(before.size() + other));
  return moved;
}

}  // namespace concerto
