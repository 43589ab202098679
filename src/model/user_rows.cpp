// Access to the user factors of a model, whether they are in memory or read on demand (see model.hpp).
#include <algorithm>
#include <utility>

#include "concerto/model/model.hpp"

#include "data/partition.hpp"

namespace concerto {

FactorTable user_rows(const Model& model, RowRange rows) {
  if (model.read_users) return model.read_users(rows);
  FactorTable table = FactorTable::for_overwrite({rows.size(), model.users.rank(), model.users.shape().biases});
  table.copy_rows(model.users, rows, 0);
  return table;
}

std::vector<RowRange> user_batches(const Model& model) {
  return cut_batches(model.users.rows(), FactorTable::bytes({1, model.users.rank(), model.users.shape().biases}));
}

FactorTable gather_users(const Model& model, std::span<const RowIndex> rows) {
  const auto count = static_cast<RowIndex>(rows.size());
  FactorTable table = FactorTable::for_overwrite({count, model.users.rank(), model.users.shape().biases});
  if (!model.read_users) {
    for (RowIndex place = 0; place < count; ++place)
      table.copy_rows(model.users, {rows[place], rows[place] + 1}, place);
    return table;
  }
  std::vector<std::pair<RowIndex, RowIndex>> wanted(count);  // Pairs of a user's row and its position in the result.
  for (RowIndex place = 0; place < count; ++place) wanted[place] = {rows[place], place};
  std::ranges::sort(wanted);
  const RowIndex size = chunk_rows(model.users.rows());
  const RowIndex most = user_batches(model).front().size();
  for (auto next = wanted.begin(); next != wanted.end();) {
    RowRange run = chunk_range(model.users.rows(), next->first / size);
    auto end = next;
    for (; end != wanted.end(); ++end) {
      if (end->first < run.end) continue;
      if (end->first - run.end >= size || run.size() >= most) break;
      run.end = chunk_range(model.users.rows(), end->first / size).end;
    }
    const FactorTable read = model.read_users(run);
    for (; next != end; ++next)
      table.copy_rows(read, {next->first - run.begin, next->first - run.begin + 1}, next->second);
  }
  return table;
}

}  // namespace concerto
