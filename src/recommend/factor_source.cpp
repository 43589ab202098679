// Translates between model rows and indices within a part of the items, and caches subsets (see factor_source.hpp).
#include "recommend/factor_source.hpp"

#include <algorithm>
#include <utility>

#include "model/adjustments.hpp"

namespace concerto {

Candidates::Candidates(std::vector<RowIndex> rows, const Catalog& catalog) : rows_(std::move(rows)) {
  const std::span<const RowIndex> order = catalog.ids(Side::kItems).rank_order();
  tie_order_.reserve(rows_.size());
  for (const RowIndex item : rows_) tie_order_.push_back(order[item]);
}

std::optional<RowIndex> Candidates::index_of(RowIndex item) const noexcept {
  if (rows_.empty() || item < rows_.front() || item > rows_.back()) return std::nullopt;
  if (rows_.back() - rows_.front() + std::size_t{1} == rows_.size()) return item - rows_.front();
  const auto found = std::ranges::lower_bound(rows_, item);
  return *found == item ? std::optional(static_cast<RowIndex>(found - rows_.begin())) : std::nullopt;
}

TopKResult Candidates::best(CandidateQuery task) const {
  const CompressedRows exclude = task.exclude;
  // All items are candidates, so their indices equal their rows.
  if (size() == exclude.column_count) return rank(task);
  CompressedMatrix places{exclude.rows, size(), {0}, {}, {}};
  for (RowIndex query = 0; query < exclude.rows; ++query) {
    const std::span<const RowIndex> items = exclude.row_columns(query);
    auto item = rows_.empty() ? items.end() : std::ranges::lower_bound(items, rows_.front());
    for (; item != items.end() && *item <= rows_.back(); ++item) {
      if (const auto place = index_of(*item)) places.columns.push_back(*place);
    }
    places.offsets.push_back(places.columns.size());
  }
  task.exclude = places.view();
  std::vector<std::uint8_t> is_listed(task.is_listed.empty() ? 0 : size());
  for (RowIndex place = 0; place < is_listed.size(); ++place) is_listed[place] = task.is_listed[rows_[place]];
  task.is_listed = is_listed;
  TopKResult lists = rank(task);
  for (RowIndex& candidate : lists.candidates) {
    if (candidate != kNoRow) candidate = rows_[candidate];
  }
  return lists;
}

const Candidates& FactorSource::unadjusted_part() const {
  std::call_once(trained_part_once_, [this] {
    const std::vector<RowIndex> items = catalog().listed();
    trained_part_ = make_part(items, gather_factors(trained_items(catalog().model()), items));
  });
  return *trained_part_;
}

std::shared_ptr<const ItemSubset> FactorSource::subset(Side side, const ItemFilter& filter,
                                                       const std::vector<RowIndex>* allow) const {
  const SubsetKey key{side, filter, allow != nullptr ? std::optional(*allow) : std::nullopt};
  if (auto kept = subsets_.find(key)) return *std::move(kept);
  const auto made = std::make_shared<ItemSubset>(ItemSubset{catalog().listed(allow)});
  std::vector<RowIndex>& rows = made->rows;
  if (allow != nullptr && !filter.empty()) {
    const std::shared_ptr<const ItemSubset> passing = subset(side, filter, nullptr);
    std::erase_if(rows, [&](RowIndex item) { return !std::ranges::binary_search(passing->rows, item); });
  } else {
    catalog().keep_passing(filter, rows);
  }
  rows.shrink_to_fit();
  std::uint64_t bytes = filter.bytes() + sizeof(RowIndex) * (4 * rows.size() + (allow != nullptr ? allow->size() : 0));
  if (allow == nullptr && !copies_subset_factors(rows.size())) {
    made->is_listed.resize(catalog().is_listed().size());
    for (const RowIndex item : rows) made->is_listed[item] = 1;
    bytes += made->is_listed.size();
  } else if (!rows.empty()) {
    const auto& trained = adjustments_of(catalog().model()).trained_items;
    made->part =
        make_part(rows, trained && side == Side::kItems ? gather_factors(*trained, rows) : factors(Side::kItems, rows));
    bytes += FactorTable::bytes(catalog().shape(rows.size())) * 5 / 4;
  }
  if (allow == nullptr || keeps_allowed_) subsets_.put(key, made, bytes);
  return made;
}

std::uint64_t bytes_for_subsets(const TableShape& items) noexcept {
  constexpr std::uint64_t kLeastBytes = std::uint64_t{16} << 20U;
  return kLeastBytes + FactorTable::bytes(items) * 8 / 5;
}

}  // namespace concerto
