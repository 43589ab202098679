// Entries are gathered by user only where something depends on a user's other entries.
#include "data/spill/selection.hpp"

#include <algorithm>
#include <utility>

#include "concerto/base/pages.hpp"

#include "data/dataset/repeats.hpp"
#include "data/dataset/split.hpp"
#include "data/dataset/time_cut.hpp"
#include "data/outliers/capping.hpp"
#include "data/spill/buckets.hpp"
#include "data/spill/census.hpp"

namespace concerto::spill {
namespace {

/// Takes out what newer entries replace, and drops values outside the limits.
std::vector<Part> filter(RawRatings& batch, const DatasetOptions& options, BuildCounts& counts, ThreadPool& pool) {
  if (is_newest_kept(batch, options)) counts.merged_duplicates += keep_newest(batch, pool);
  std::vector<Part> parts(batch.size(), Part::kTrain);
  drop_by_value(parts, batch, options, counts);
  return parts;
}

Triples entries_of(const RawRatings& batch, const std::vector<Part>& parts, Part part, const DatasetOptions& options) {
  Triples entries;
  entries.users = copy_part(batch.users.values, parts, part);
  entries.items = copy_part(batch.items.values, parts, part);
  if (options.use_values) entries.values = copy_part(batch.values, parts, part);
  if (options.keep_times && part == Part::kTrain) entries.times = copy_part(batch.times, parts, part);
  return entries;
}

void cap_spilled_values(EntryFile& all, const SpilledRatings& file, const DatasetOptions& options, BuildCounts& counts,
                        const Workspace& space) {
  if (!data::ValueCapping::is_wanted(options) || !all.values.is_there()) return;
  data::ValueCapping capping(options, all.size);
  space.for_each_batch(all.size,
                       [&](EntryIndex begin, EntryIndex end) { capping.survey(all.values.read(begin, end)); });
  if (!capping.finds_outliers()) return;
  space.for_each_batch(all.size, [&](EntryIndex begin, EntryIndex end) {
    Triples batch = all.read(begin, end);
    capping.cap(batch.users, batch.items, batch.values);
    all.values.write(begin, batch.values);
  });
  capping.report([&file](Side side, std::uint32_t id) { return file.id_text(side, id); }, counts);
}

data::ColumnHashes hash_ids(const SpilledRatings& file, Side side) {
  std::vector<std::uint64_t> hashes = large_array<std::uint64_t>(file.labels(side).size());
  file.labels(side).for_each([&](std::uint32_t rank, std::string_view id) { hashes[rank] = data::hash_of_id(id); });
  return {file.column(side), std::move(hashes)};
}

/// The point in time depends on all entries that the filters leave, so the split is a pass of its own.
Selection select_by_time(SpilledRatings& ratings, const DatasetOptions& options, const SplitOptions& split,
                         const Workspace& space) {
  DatasetOptions filters = options;
  filters.keep_times = true;
  Selection result = select_entries(ratings, filters, std::nullopt, space);
  if (result.kept.size == 0) return result;
  const EntryFile all = std::exchange(result.kept, EntryFile(space.place()));
  const auto for_each_time = [&](const std::function<void(std::int64_t)>& visit) {
    space.for_each_batch(
        all.size, [&](EntryIndex begin, EntryIndex end) { std::ranges::for_each(all.times.read(begin, end), visit); });
  };
  const std::int64_t first = first_held_out_time(for_each_time, split, Part::kTest);
  space.for_each_batch(all.size, [&](EntryIndex begin, EntryIndex end) {
    const RawRatings batch = as_ratings(all.read(begin, end));
    std::vector<Part> parts(batch.size());
    std::ranges::transform(batch.times, parts.begin(),
                           [first](std::int64_t time) { return time >= first ? Part::kTest : Part::kTrain; });
    result.held_out.append(entries_of(batch, parts, Part::kTest, options));
    result.kept.append(entries_of(batch, parts, Part::kTrain, options));
  });
  result.counts.held_out = result.held_out.size;
  return result;
}

}  // namespace

Selection select_entries(SpilledRatings& ratings, const DatasetOptions& options,
                         const std::optional<SplitOptions>& split, const Workspace& space) {
  if (split && split->by == SplitBy::kTime) return select_by_time(ratings, options, *split, space);
  EntryFile all = std::move(ratings.entries);
  Selection result{EntryFile(space.place()), EntryFile(space.place()), {}};
  BuildCounts& counts = result.counts;
  counts.read = all.size;
  if (!options.use_values) {
    space.for_each_batch(all.size, [&](EntryIndex begin, EntryIndex end) {
      counts.not_positive += count_not_positive(all.values.read(begin, end), options);
    });
    if (!options.filters_values()) all.values.discard();
  }
  cap_spilled_values(all, ratings, options, counts, space);
  const bool needs_users = is_newest_kept(as_ratings(all.read(0, 1)), options) || options.min_item_entries > 1 ||
                           (split && (split->by == SplitBy::kUser || split->by == SplitBy::kLast));
  if (!needs_users && !split && !options.filters_values()) {
    if (!options.keep_times) all.times.discard();
    result.kept = std::move(all);
    return result;
  }

  std::optional<ItemAudiences> audiences;
  if (options.min_item_entries > 1)
    audiences.emplace(IdRanks::of_ascending(distinct_ids(all.items, all.size, space), space.pool()));
  std::optional<Buckets> users;
  if (needs_users) {
    users.emplace(gather_users(all, space));
    all.clear();
    release_freed_memory();
  }
  std::optional<IdHashes> hashes;
  if (split) hashes.emplace(hash_ids(ratings, Side::kUsers), hash_ids(ratings, Side::kItems));
  const auto select = [&](Triples entries) {
    RawRatings batch = as_ratings(std::move(entries));
    std::vector<Part> parts = filter(batch, options, counts, space.pool());
    if (audiences) counts.of_rare_items += audiences->drop_rare(parts, batch, options.min_item_entries);
    if (split && hashes) {
      split_off(parts, Part::kTest, batch, *hashes, *split, space.pool());
      result.held_out.append(entries_of(batch, parts, Part::kTest, options));
    }
    result.kept.append(entries_of(batch, parts, Part::kTrain, options));
  };
  if (users) {
    for (std::size_t bucket = 0; audiences && bucket < users->size(); ++bucket) {
      RawRatings batch = as_ratings(users->read(bucket));
      BuildCounts counted_later;
      audiences->add(filter(batch, options, counted_later, space.pool()), batch);
    }
    for (std::size_t bucket = 0; bucket < users->size(); ++bucket) select(users->read(bucket));
  } else {
    space.for_each_batch(all.size, [&](EntryIndex begin, EntryIndex end) { select(all.read(begin, end)); });
  }
  counts.held_out = result.held_out.size;
  return result;
}

}  // namespace concerto::spill
