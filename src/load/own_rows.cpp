// Reads a worker's own rows of a model in batches.
#include "load/own_rows.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

#include "data/partition.hpp"
#include "model/adjustments.hpp"

namespace concerto {

std::vector<RowRange> own_user_batches(const Model& model, const data::OwnUsers& own) {
  std::vector<RowRange> batches;
  for (const RowRange batch : user_batches(model))
    std::ranges::copy(rows_within(own.numbers.ranges(), batch), std::back_inserter(batches));
  return batches;
}

std::vector<RowRange> local_batches(const Model& model, const data::OwnUsers& own) {
  std::vector<RowRange> batches;
  const RowIndex most = model.users.rows() > 0 ? user_batches(model).front().size() : 0;
  for (const RowRange rows : own_user_batches(model, own)) {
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

void cache_own_users(Model& model, const data::OwnUsers& own) {
  if (!model.read_users) return;
  FactorTable held = FactorTable::partial(model.users.shape());
  for (const RowRange batch : own_user_batches(model, own))
    held.copy_rows(model.read_users(batch), {0, batch.size()}, batch.begin);
  model.read_users = make_row_reader(std::move(held));
}

void all_reduce_rows(FactorTable& table, const data::Team& team) {
  team.reduce(std::span(table.data(), table.rows() * table.stride()));
  team.reduce(table.biases());
}

}  // namespace concerto
