// Groups the spellings of each id, and restores them in results (see spellings.hpp).
#include "data/spellings.hpp"

#include <algorithm>
#include <numeric>

#include "data/id_image.hpp"
#include "table/text/ids.hpp"

namespace concerto::data {
namespace {

struct SpellingGroups {
  IdColumn keys;                             // The normalized id of each label.
  std::vector<std::uint32_t> most_frequent;  // The most frequent label of each key.
};

SpellingGroups group_spellings(const IdColumn& column) {
  IdColumn keys;
  keys.values.resize(column.labels.size());
  std::iota(keys.values.begin(), keys.values.end(), 0U);
  std::vector<std::string> names;
  std::string scratch;
  for (const std::string& label : column.labels) {
    const std::string_view key = normalize_id(label, scratch);
    names.emplace_back(key.empty() ? label : key);
  }
  rename_labels(keys, std::move(names));
  fold_whole_numbers(keys);

  std::vector<EntryIndex> counts(column.labels.size());
  for (const std::uint32_t label : column.values) ++counts[label];
  std::vector<std::uint32_t> favorite(keys.labels.size(), kNoRow);
  for (std::uint32_t label = 0; label < counts.size(); ++label) {
    std::uint32_t& best = favorite[keys.values[label]];
    if (best == kNoRow || counts[label] > counts[best]) best = label;
  }
  return {std::move(keys), std::move(favorite)};
}

}  // namespace

std::vector<std::string> normalize_ids(IdColumn& column) {
  if (std::ranges::all_of(column.labels, is_normalized_id)) return {};
  auto [keys, favorite] = group_spellings(column);
  std::vector<std::string> spellings;
  for (std::size_t key = 0; key < favorite.size(); ++key) {
    if (column.labels[favorite[key]] != keys.labels[key]) spellings.push_back(std::move(column.labels[favorite[key]]));
  }
  const auto number = [](const std::string& key) { return number_of_id(key).value_or(kNoRow); };
  column.is_label = !std::ranges::all_of(
      keys.labels, [&](const std::string& key) { return number(key) < kNoRow && std::to_string(number(key)) == key; });
  if (!column.is_label) {
    for (std::uint32_t& key : keys.values) key = static_cast<std::uint32_t>(number(keys.labels[key]));
    keys.labels.clear();
  }
  for (std::uint32_t& value : column.values) value = keys.values[value];
  column.labels = std::move(keys.labels);
  return spellings;
}

void merge_spellings(IdColumn& column, const IdMap& known) {
  if (std::ranges::all_of(column.labels, is_normalized_id)) return;
  const auto [keys, favorite] = group_spellings(column);
  std::vector<std::string> names = column.labels;
  for (std::size_t label = 0; label < names.size(); ++label) {
    const std::string& usual = column.labels[favorite[keys.values[label]]];
    if (usual != names[label] && known.find(usual) == known.find(names[label])) names[label] = usual;
  }
  rename_labels(column, std::move(names));
}

IdMap with_spellings(const IdMap& ids, const std::vector<std::string>& spellings,
                     const std::vector<std::string>& written) {
  std::vector<std::pair<std::string_view, RowIndex>> renamed;
  for (const std::string& label : written) {
    const std::optional<RowIndex> row = ids.find(label);
    if (row && ids.text(*row) != label && !std::ranges::binary_search(written, ids.text(*row)))
      renamed.emplace_back(label, *row);
  }
  for (const std::string& spelling : spellings) {
    if (const std::optional<RowIndex> row = ids.find(spelling); row && ids.text(*row) != spelling)
      renamed.emplace_back(spelling, *row);
  }
  if (renamed.empty() && ids.kind() == IdKind::kLabel) return ids;
  std::vector<std::pair<std::string, RowIndex>> labels;
  std::vector<std::uint64_t> unused(ids.used() < ids.size() ? (std::size_t{ids.size()} + 63) / 64 : 0);
  for (RowIndex row = 0; row < ids.size(); ++row) {
    labels.emplace_back(ids.text(row), row);
    if (!ids.is_used(row)) unused[row / 64] |= std::uint64_t{1} << (row % 64);
  }
  for (const auto& [spelling, row] : renamed) labels[row].first = spelling;
  return id_image::build_map(std::move(labels), unused);
}

}  // namespace concerto::data
