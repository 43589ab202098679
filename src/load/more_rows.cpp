// Extends factor matrices and interaction matrices with rows for new ids.
#include "load/more_rows.hpp"

#include <algorithm>
#include <memory>
#include <numeric>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "compute/row_copies.hpp"
#include "data/input_lines.hpp"
#include "load/user_items.hpp"
#include "table/text/ids.hpp"
#include "train/spread_rows.hpp"

namespace concerto {

void require_integer_ids(IdType type, const IdMap& before, const IdMap& after, const char* noun,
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
  FactorTable longer = blank_like(table, rows);
  for (const RowRange held : table.held()) longer.copy_rows(table, held, held.begin);
  if (table.holds({table.rows() - 1, table.rows()})) longer.hold({table.rows(), rows});
  return longer;
}

FactorTable with_changed_rows(const FactorTable& table, RowIndex rows, const ChangedRows& changed) {
  FactorTable all = with_more_rows(table, rows);
  for (RowIndex k = 0; k < changed.rows.size(); ++k) {
    if (changed.rows[k] != kNoRow) copy_factors(changed.factors, k, all, changed.rows[k]);
  }
  return all;
}

RowReader with_changed_rows(RowReader read, RowIndex known, const ChangedRows& changed) {
  const auto places = std::make_shared<std::vector<std::pair<RowIndex, RowIndex>>>();
  for (RowIndex k = 0; k < changed.rows.size(); ++k) places->emplace_back(changed.rows[k], k);
  std::ranges::sort(*places);
  const auto factors = std::make_shared<const FactorTable>(changed.factors);
  return [read = std::move(read), known, places, factors](RowRange rows) {
    FactorTable batch =
        rows.begin < known ? read({rows.begin, std::min(rows.end, known)}) : gather_factors(*factors, {});
    if (rows.end > known) batch = with_more_rows(batch, rows.size());
    for (auto at = std::ranges::lower_bound(*places, std::pair(rows.begin, RowIndex{0}));
         at != places->end() && at->first < rows.end; ++at)
      copy_factors(*factors, at->second, batch, at->first - rows.begin);
    return batch;
  };
}

void set_updated_users(Model& model, const Model& old, const ChangedRows& changed) {
  const TableShape shape{model.user_ids.size(), old.users.rank(), old.users.shape().biases};
  if (old.read_users) model.read_users = with_changed_rows(old.read_users, old.users.rows(), changed);
  model.users = old.read_users ? FactorTable::partial(shape) : with_changed_rows(old.users, shape.rows, changed);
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

std::shared_ptr<const InputLines> with_more_rows(const InputLines* lines, RowIndex rows, RowIndex columns) {
  if (lines == nullptr) return nullptr;
  auto longer = std::make_shared<InputLines>(*lines);
  longer->by_user = with_more_rows(lines->by_user, rows, columns);
  return longer;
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
  std::vector<RowIndex> items = match_rows_by_id(pairs.other_items, model.item_ids);
  // An item that had a row before has got its pairs already, and later lines may have changed them.
  std::ranges::replace_if(
      items, [&pairs](RowIndex item) { return item < pairs.items.column_count; }, kNoRow);
  add_pairs(moved, select_columns(moved.other_pairs.view(), items, model.item_ids.size()).view());
  return moved;
}

}  // namespace concerto
