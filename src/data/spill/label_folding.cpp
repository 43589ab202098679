// See label_folding.hpp. The respelled labels are sorted again with a `LabelSorter`.
#include "data/spill/label_folding.hpp"

#include <string>

#include "data/dataset/id_ranks.hpp"
#include "data/labels/label_list.hpp"
#include "data/spill/label_sorter.hpp"
#include "data/text/ids.hpp"

namespace concerto::spill {

namespace {

bool has_only_whole_numbers(const LabelFile& labels) {
  bool are_all_whole = true;
  labels.for_each([&](std::uint32_t, std::string_view label) {
    are_all_whole = are_all_whole && !data::integer_text(label).empty();
  });
  return are_all_whole;
}

}  // namespace

std::vector<std::uint32_t> fold_labels(LabelFile& labels, const Workspace& space) {
  constexpr std::size_t kInsertedTogether = 1024;
  const bool are_all_whole = has_only_whole_numbers(labels);
  std::vector<std::uint32_t> numbers(labels.size());
  LabelFinder finder(labels);
  LabelSorter sorter(space);
  data::LabelList folded;
  labels.for_each([&](std::uint32_t rank, std::string_view label) {
    const std::string whole = data::integer_text(label);
    const bool is_folded = !whole.empty() && whole != label && (are_all_whole || finder.find(whole).has_value());
    folded.insert(is_folded ? std::string_view(whole) : label);
    if (folded.size() < kInsertedTogether && rank + 1 < labels.size()) return;
    space.throw_if_stopped();
    sorter.table().insert(folded.texts(), &numbers[rank + 1 - folded.size()]);
    sorter.add_entries(sorter.current_run(), folded.size());
    folded.clear();
    if (sorter.table().peak_bytes() > space.label_bytes()) sorter.end_run(space.pool());
  });
  labels = sorter.merge();
  sorter.for_each_range([&](EntryIndex begin, EntryIndex end, std::span<const std::uint32_t> ranks) {
    for (EntryIndex k = begin; k < end; ++k) numbers[k] = ranks[numbers[k]];
  });
  return numbers;
}

bool fold_labels_of_lines(LabelFile& lines, const LabelFile& own, const IdBorders& borders, const Workspace& space) {
  const data::Team& team = space.team();
  const bool are_all_whole = !team.any(!has_only_whole_numbers(own));
  LabelFinder finder(own);
  LabelFile folded(space.place());
  bool has_changed = false;
  const std::uint64_t step = lines.labels_per_block(8 * space.batch());
  for (std::uint64_t left = team.max((lines.size() + step - 1) / step); left > 0; --left) {
    space.throw_if_stopped();
    const LabelBlock block = lines.read(folded.size(), std::min(lines.size(), folded.size() + step));
    std::vector<std::string> wholes(block.size());
    std::vector<std::string> asked;
    for (std::size_t k = 0; k < block.size(); ++k) {
      if (std::string whole = data::integer_text(block[k]); whole != block[k]) wholes[k] = std::move(whole);
      if (!wholes[k].empty() && !are_all_whole) asked.push_back(wholes[k]);
    }
    sort_distinct(asked);
    const std::vector<int> are_there =
        ask_owners(asked, borders, team, [&finder](const std::string& id) { return finder.find(id) ? 1 : 0; });
    for (std::size_t k = 0; k < block.size(); ++k) {
      const bool is_folded =
          !wholes[k].empty() &&
          (are_all_whole || are_there[std::ranges::lower_bound(asked, wholes[k]) - asked.begin()] != 0);
      folded.append(is_folded ? std::string_view(wholes[k]) : block[k]);
      has_changed = has_changed || is_folded;
    }
  }
  folded.flush();
  lines = std::move(folded);
  return team.any(has_changed);
}

}  // namespace concerto::spill
