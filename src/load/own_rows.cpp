// Reads a worker's own rows of a model in batches.
#include "load/own_rows.hpp"

#include <utility>

#include "train/spread_rows.hpp"

namespace concerto {

std::vector<RowRange> local_batches(const Model& model, const data::OwnUsers& own) {
  std::vector<RowRange> batches;
  const RowIndex most = model.users.rows() > 0 ? user_batches(model).front().size() : 0;
  for (const RowRange rows : batches_within(own.numbers.ranges(), model.users.shape())) {
    const RowRange local = own.numbers.local(rows);
    if (batches.empty() || local.end - batches.back().begin > most) batches.push_back(local);
    batches.back().end = local.end;
  }
  return batches;
}

FactorTable local_user_rows(const Model& model, const data::OwnUsers& own, RowRange local) {
  const std::vector<RowRange> ranges = own.to_global_rows(local);
  if (ranges.size() == 1) return user_rows(model, ranges.front());
  FactorTable table({local.size(), model.users.rank(), model.users.shape().biases});
  for (const RowRange rows : ranges)
    table.copy_rows(user_rows(model, rows), {0, rows.size()}, own.numbers.local(rows.begin) - local.begin);
  return table;
}

data::OwnUsers own_items(const Model& model, const data::Team& team) {
  const FactorTable& items = model.items;
  return items.is_partial() ? data::OwnUsers::from_rows(team, items.held(), items.rows()) : data::OwnUsers();
}

void load_items(Model& model, const std::optional<std::vector<RowRange>>& own) {
  const RowReader read = std::exchange(model.read_items, {});
  if (!read) return;
  const TableShape shape = model.items.shape();
  model.items = with_read_rows(own ? FactorTable::partial(shape) : FactorTable(shape),
                               own.value_or(std::vector{RowRange{0, shape.rows}}), read);
}

}  // namespace concerto
