// See stored_source.hpp. A string id is stored as its position among the sorted ids, so interactions can be assigned to
// workers by position, without comparing strings.
#include "data/spill/stored_source.hpp"

#include <array>
#include <utility>

#include "data/spill/id_survey.hpp"

namespace concerto::spill {

SpilledRatings read_spilled(const StoredSource& source, const SpilledRatings* other, Workspace& space) {
  const data::Team& team = space.team();
  SpilledRatings file{source.metadata, EntryFile(space.spill_location()), LabelFile(space.spill_location()),
                      LabelFile(space.spill_location())};
  std::array<IdSurvey, 2> surveys;
  source.for_each_batch([&](RawRatings batch) {
    space.throw_if_stopped();
    surveys[0].add(batch.users.values);
    surveys[1].add(batch.items.values);
    file.entries.append({std::move(batch.users.values), std::move(batch.items.values), std::move(batch.values),
                         std::move(batch.times)});
  });
  const EntryIndex entries = team.sum(file.entries.size);
  for (IdSurvey& survey : surveys) survey.merge_across_team(team);
  file.tables = surveys[0].estimate_memory(file.metadata.shape_users, entries, false, team.size()) +
                surveys[1].estimate_memory(file.metadata.shape_items, entries);
  plan_memory_for_files(file.tables, entries, other, space);
  file.borders = send_to_user_owners(file.entries, space);

  const auto copy_labels = [&source](Side side, RowRange places, LabelFile& labels) {
    source.for_each_label(side, places, [&labels](std::string_view label) { labels.append(label); });
    labels.flush();
  };
  if (file.metadata.items.is_label) copy_labels(Side::kItems, {0, kNoRow}, file.item_labels);
  if (!file.metadata.users.is_label) return file;
  const RowRange own = file.borders.id_range_of(team.index(), kNoRow);
  copy_labels(Side::kUsers, own, file.user_labels);
  transform_column(file.entries.users, 0, file.entries.size, space, [own](std::uint32_t id) { return id - own.begin; });
  // Each worker's range of users starts at its first user id. A worker without users takes the start of the next
  // worker, which makes its range empty.
  const std::string first = file.user_labels.size() > 0 ? file.id_text(Side::kUsers, 0) : "";
  std::vector<std::string> firsts = team.gather(first);
  for (std::size_t member = firsts.size() - 1; member > 0; --member) {
    if (firsts[member - 1].empty()) firsts[member - 1] = firsts[member];
  }
  file.borders = {{firsts.begin() + 1, firsts.end()}, {}};
  return file;
}

}  // namespace concerto::spill
