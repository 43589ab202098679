// Extends and shrinks id maps (see extended_ids.hpp). Results are built in the serialized form of id_image.hpp, which
// allows any row order.
#include "data/extended_ids.hpp"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "data/build/id_ranks.hpp"
#include "data/id_image.hpp"
#include "table/text/ids.hpp"

namespace concerto {
namespace {

std::vector<std::string> ids_missing_in(const IdMap& known, const IdColumn& column) {
  std::vector<std::uint32_t> values = column.values;
  sort_distinct(values);
  const std::uint64_t first = column.first_index_in(known).value_or(0);
  std::vector<std::string> missing;
  for (const std::uint32_t value : values) {
    std::string id = column.is_label ? column.labels[value] : std::to_string(first + value);
    if (!known.find(id)) missing.push_back(std::move(id));
  }
  return missing;
}

/// Merges the ids of `known` with `added`, which get new rows at the end. `old_id(rank)` must return the ids of `known`
/// in ascending order. If `places` is not empty, it gives the new row of each old row, or `kNoRow` to remove it.
template <class Id, class OldId>
IdMap merge_into_id_map(IdKind kind, const IdMap& known, const OldId& old_id, std::vector<Id> added,
                        std::span<const RowIndex> places = {}) {
  sort_distinct(added);
  const auto for_each = [&](const auto& visit) {
    RowIndex next = 0;
    known.stream([&](RowRange ranks) {
      for (RowIndex rank = ranks.begin; rank < ranks.end; ++rank) {
        const Id id = old_id(rank);
        for (; next < added.size() && added[next] < id; ++next) visit(added[next], known.size() + next);
        const RowIndex row = places.empty() ? known.row_order()[rank] : places[known.row_order()[rank]];
        if (row != kNoRow) visit(id, row);
      }
    });
    for (; next < added.size(); ++next) visit(added[next], known.size() + next);
  };
  return id_image::build_map(kind, for_each, kind == IdKind::kIndex ? known.base() : 0);
}

}  // namespace

IdMap as_labels(const IdMap& ids) {
  if (ids.kind() == IdKind::kLabel) return ids;
  std::vector<std::pair<std::string, RowIndex>> labels;
  labels.reserve(ids.size());
  for (RowIndex rank = 0; rank < ids.size(); ++rank) labels.emplace_back(ids.text_at(rank), ids.row_order()[rank]);
  return id_image::build_map(std::move(labels));
}

IdMap remap_id_rows(const IdMap& known, std::span<const RowIndex> places) {
  const auto label = [&known](RowIndex rank) { return known.text_at(rank); };
  if (known.kind() == IdKind::kLabel) return merge_into_id_map<std::string>(IdKind::kLabel, known, label, {}, places);
  const auto number = [&known](RowIndex rank) { return known.number_at(rank).value_or(0); };
  return merge_into_id_map<std::uint64_t>(IdKind::kInteger, known, number, {}, places);
}

IdMap extended_ids(const IdMap& known, const IdColumn& column, RowIndex shape) {
  std::vector<std::string> missing = ids_missing_in(known, column);
  std::vector<std::uint64_t> numbers;
  for (const std::string& id : missing) {
    const std::optional<std::uint64_t> number = data::number_of_id(id);
    if (number && std::in_range<std::int64_t>(*number)) numbers.push_back(*number);
  }
  const bool has_labels = numbers.size() < missing.size();
  for (RowIndex index = known.size(); known.kind() == IdKind::kIndex && index < shape; ++index)
    numbers.push_back(std::uint64_t{known.base()} + index);
  if (known.kind() == IdKind::kLabel || has_labels) {
    const IdMap labels = as_labels(known);
    const auto label = [&labels](RowIndex rank) { return labels.text_at(rank); };
    return merge_into_id_map(IdKind::kLabel, labels, label, std::move(missing));
  }
  IdKind kind = known.kind();
  if (kind == IdKind::kIndex && !numbers.empty()) {
    const auto [lowest, highest] = std::ranges::minmax(numbers);
    const std::uint64_t end = std::uint64_t{known.base()} + known.size();
    if (lowest >= end && highest - end < known.size() + 2 * numbers.size()) {
      for (std::uint64_t index = end; index < highest; ++index) numbers.push_back(index);
    } else {
      kind = IdKind::kInteger;
    }
  }
  const auto number = [&known](RowIndex rank) { return known.number_at(rank).value_or(0); };
  return merge_into_id_map(kind, known, number, std::move(numbers));
}

}  // namespace concerto
