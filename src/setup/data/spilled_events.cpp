// Merges events into spilled data. The file's string ids are divided among the workers, so the first worker asks their
// owners how the file spells the ids of the events.
#include "setup/data/spilled_events.hpp"

#include <algorithm>
#include <limits>
#include <set>
#include <unordered_set>
#include <utility>

#include "data/dataset/split.hpp"
#include "data/spill/selection.hpp"
#include "data/spill/sources/appending.hpp"
#include "data/spill/workers/label_union.hpp"
#include "data/text/ids.hpp"

namespace concerto {
namespace {

/// Returns an id column without values, whose labels are the file's spellings of `ids`.
IdColumn known_spellings(const spill::SpilledRatings& file, Side side, const std::vector<std::string>& ids,
                         const spill::Workspace& space) {
  IdColumn known = file.column(side);
  if (!known.is_label) return known;
  std::set<std::string> distinct;
  for (const std::string& id : ids) {
    (void)data::find_spelling(id, [&distinct](std::string_view spelling) -> std::optional<RowIndex> {
      distinct.emplace(spelling);
      return std::nullopt;
    });
  }
  const std::vector spellings(distinct.begin(), distinct.end());
  spill::LabelFinder finder(file.labels(side));
  const auto is_there = [&finder](const std::string& id) { return finder.find(id) ? 1 : 0; };
  const std::vector<int> are_there = spill::ask_owners(spellings, file.borders, space.owners(side), is_there);
  for (std::size_t k = 0; k < spellings.size(); ++k) {
    if (are_there[k] != 0) known.labels.push_back(spellings[k]);
  }
  return known;
}

spill::SpilledRatings spill_first_worker_lines(RawRatings lines, const spill::Workspace& space) {
  const data::Team& team = space.team();
  const auto spill_ids = [&](const IdColumn& column, IdColumn& about) {
    about.is_label = team.any(column.is_label);
    about.first_index = team.first_present(column.first_index);
    spill::LabelFile labels(space.spill_location());
    for (const std::string& label : column.labels) labels.append(label);
    labels.flush();
    return labels;
  };
  RawRatings about;
  spill::LabelFile users = spill_ids(lines.users, about.users);
  spill::LabelFile items = spill_ids(lines.items, about.items);
  if (about.items.is_label && team.size() > 1) items = spill::unite_labels(items, space);
  spill::EntryFile entries(space.spill_location());
  entries.append(
      {std::move(lines.users.values), std::move(lines.items.values), std::move(lines.values), std::move(lines.times)});
  return {std::move(about), std::move(entries), std::move(users), std::move(items)};
}

}  // namespace

std::vector<std::string> drop_erased_lines(spill::SpilledRatings& file, const EventState& state,
                                           const spill::Workspace& space) {
  data::Message message;
  for (const auto& [user, erasure] : state.erasures) append_fields(message, user);
  message = space.team().gather(message).front();
  std::vector<std::string> ids;
  for (RecordDecoder reader(message); !reader.is_at_end();) reader.read_trusted(ids.emplace_back());

  const IdColumn known = known_spellings(file, Side::kUsers, ids, space);
  spill::LabelFinder finder(file.user_labels);
  std::vector<std::string> labels;
  std::unordered_set<std::uint32_t> erased;
  for (const std::string& id : ids) {
    std::optional<std::uint32_t> value = value_in_column(known, id);
    if (value && known.is_label) value = finder.find(labels.emplace_back(known.labels[*value]));
    if (value) erased.insert(*value);
  }
  std::ranges::sort(labels);
  if (erased.empty()) return labels;
  const spill::EntryFile all = std::exchange(file.entries, spill::EntryFile(space.spill_location()));
  space.for_each_batch(all.size, [&](EntryIndex begin, EntryIndex end) {
    RawRatings lines = spill::as_ratings(all.read(begin, end));
    std::vector<Part> parts(lines.size());
    std::ranges::transform(lines.users.values, parts.begin(), [&erased](std::uint32_t user) {
      return erased.contains(user) ? Part::kDropped : Part::kTrain;
    });
    keep_training_part(lines, parts);
    file.entries.append({lines.users.values, lines.items.values, lines.values, lines.times});
  });
  return labels;
}

void add_spilled_events(spill::SpilledRatings& file, StoredInteractions stored, spill::Workspace& space) {
  const data::Team& team = space.team();
  const std::vector<std::string> erased = drop_erased_lines(file, stored.state, space);
  RawRatings& added = stored.interactions;
  if (!team.any(added.size() > 0)) return;

  IdColumn users = known_spellings(file, Side::kUsers, added.users.labels, space);
  std::erase_if(users.labels, [&erased](const std::string& id) { return std::ranges::binary_search(erased, id); });
  const IdColumn items = known_spellings(file, Side::kItems, added.items.labels, space);
  RawRatings& about = file.metadata;
  about.shape_users = team.max(team.index() == 0 ? match_id_representation(users, about.shape_users, added.users) : 0);
  about.shape_items = team.max(team.index() == 0 ? match_id_representation(items, about.shape_items, added.items) : 0);

  spill::EntryFile& entries = file.entries;
  const std::vector<std::int64_t> sample = spill::times_of(entries, space).sample();
  const TimeConversion convert = sample.empty() ? nullptr : align_times(sample, added.times);
  const bool has_values = team.any(entries.values.exists());
  const bool gains_values = !has_values && team.any(std::ranges::count(added.values, 1.0F) < std::ssize(added.values));
  float lowest = std::numeric_limits<float>::max();
  float highest = -lowest;
  space.for_each_batch(entries.size, [&](EntryIndex begin, EntryIndex end) {
    const std::vector<float> values = has_values ? entries.values.read(begin, end) : std::vector{1.0F};
    for (const float value : values)
      std::tie(lowest, highest) = std::pair(std::min(lowest, value), std::max(highest, value));
    if (gains_values) entries.values.write(begin, std::vector(end - begin, 1.0F));
    if (!convert) return;
    std::vector<std::int64_t> times = entries.times.read(begin, end);
    convert(times);
    entries.times.write(begin, times);
  });
  lowest = team.min(lowest);
  highest = team.max(highest);
  if (stored.cap && lowest <= highest) stored.cap(added.values, lowest, highest);
  spill::append_spilled(file, spill_first_worker_lines(std::move(added), space), space);
}

}  // namespace concerto
