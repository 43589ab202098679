// See shared_ranking.hpp.
#include "cluster/run/shared_ranking.hpp"

#include <algorithm>
#include <numeric>
#include <utility>

#include "compute/row_copies.hpp"
#include "train/row_store.hpp"

namespace concerto {
namespace {

std::vector<float> packed_copy(const FactorTable& table, RowRange rows) {
  std::vector<float> floats(rows.size() * packed_floats(table.shape(), false));
  pack_rows(table, {}, rows, floats.data());
  return floats;
}

data::Message request_for(const FactorTable& users, const TopKQuery& query, data::Share share) {
  const auto rows = query.rows.first(share.end(query.rows.size())).subspan(share.begin(query.rows.size()));
  const FactorTable chosen = gather_factors(users, rows);
  const CompressedMatrix excluded = query.exclude != nullptr ? gather_rows(*query.exclude, rows) : CompressedMatrix();
  data::Message message;
  data::pack(message, query.k, chosen.shape(), packed_copy(chosen, {0, chosen.rows()}), excluded.rows,
             excluded.column_count, excluded.offsets, excluded.columns);
  return message;
}

}  // namespace

void SharedRanking::share_items(const data::Team& team, const FactorTable* items, std::span<const RowIndex> tie_order) {
  constexpr RowIndex kRowsOfMessage = 2048;
  items_.reset();
  const TableShape shape = team.gather(items != nullptr ? items->shape() : TableShape()).front();
  tie_order_ = team.gather(std::vector(tie_order.begin(), tie_order.end())).front();
  FactorTable copy = items != nullptr ? FactorTable() : FactorTable(shape);
  for (RowRange rows; rows.end < shape.rows;) {
    rows = {rows.end, rows.end + std::min(kRowsOfMessage, shape.rows - rows.end)};
    const auto sent = team.gather(items != nullptr ? packed_copy(*items, rows) : std::vector<float>());
    if (items == nullptr) unpack_rows(sent.front().data(), rows, copy, {});
  }
  if (items == nullptr) items_ = upload_table(copy, *backend_);
}

TopKResult SharedRanking::rank(const data::Team& team, const FactorTable* users, const TopKQuery* query) const {
  std::vector<data::Message> requests(team.size());
  for (std::size_t to = 0; query != nullptr && to < team.size(); ++to)
    requests[to] = request_for(*users, *query, {to, team.size()});
  TopKQuery own;
  TableShape shape;
  std::vector<float> floats;
  CompressedMatrix excluded;
  data::MessageReader(team.exchange(std::move(requests)).front())
      .read(own.k, shape, floats, excluded.rows, excluded.column_count, excluded.offsets, excluded.columns);
  std::vector<data::Message> answers(team.size());
  if (shape.rows > 0) {
    FactorTable table(shape);
    unpack_rows(floats.data(), {0, shape.rows}, table, {});
    const RowStore store(*backend_, std::move(table));
    std::vector<RowIndex> rows(shape.rows);
    std::iota(rows.begin(), rows.end(), 0);
    const CompressedRows seen = excluded.view();
    own.queries = &store.buffer();
    own.rows = rows;
    own.candidates = query != nullptr ? query->candidates : items_.get();
    own.exclude = seen.rows > 0 ? &seen : nullptr;
    own.tie_order = tie_order_;
    data::pack(answers.front(), backend_->top_k(own).candidates);
  }
  TopKResult result;
  for (const data::Message& answer : team.exchange(std::move(answers))) {
    std::vector<RowIndex> lists;
    if (!answer.empty()) data::MessageReader(answer).read(lists);
    result.candidates.insert(result.candidates.end(), lists.begin(), lists.end());
  }
  return result;
}

}  // namespace concerto
