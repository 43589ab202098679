// The stored form of a DataRecord. Changing the list of fields needs a new version of the prepared format.
#include "load/data_record.hpp"

#include <algorithm>

#include "base/codec/record.hpp"
#include "data/prepared/prepared_directory.hpp"

namespace concerto {
namespace {

constexpr auto kDataRecordCodec = make_codec<DataRecord>([](auto& fields, auto& record) {
  const auto plain = [&](auto& value) { fields(value); };
  for_each_stored_setting([&](const char*, SettingStage, auto& value) { fields(value); }, record.settings);
  fields.each(record.settings.split, [&](auto& split) { fields(split.test, split.by, split.seed, split.period); });
  fields(record.is_implicit, record.use_values, record.keeps_repeats);

  auto& read_as = record.read_as;
  auto& columns = read_as.columns;
  fields(record.format, record.shape_users, record.shape_items, record.has_read_times, read_as.has_header,
         read_as.is_by_contents, columns.user, columns.item, columns.value, columns.time, columns.event);
  fields.each(record.reading_warnings, plain);

  auto& counts = record.counts;
  fields(counts.read, counts.below_min_value, counts.above_max_value, counts.only_seen, counts.of_rare_items,
         counts.capped, counts.not_positive, counts.merged_duplicates, counts.held_out, counts.held_out_known,
         counts.held_out_merged);
  fields.each(counts.outliers, plain);
  fields.each(counts.filtered_items, plain);

  auto& summary = record.summary;
  fields(summary.users, summary.items, summary.entries, summary.has_repeats, summary.largest_user_count,
         summary.second_largest_user_count, summary.busiest_user, summary.latest_time);
  fields.each(summary.extremes, plain);
  fields.each(summary.levels, [&](auto& level) { fields(level.first, level.second); });
  for (auto* set : {&record.test_facts, &record.validation_facts}) {
    EntryIndex unused = 0;
    fields(set->entries, set->known, unused, set->trained, unused, set->merged, set->user_ids.ids,
           set->user_ids.unknown, set->item_ids.ids, set->item_ids.unknown);
  }
  fields(record.unknown_validation_users, record.reference_time, record.lacks_unknown_left_out,
         record.has_undated_lines, record.has_missing_values, record.names_objective, counts.late, counts.returned);
  for (auto* visits : {&record.test_visits, &record.validation_visits})
    fields.each(*visits, [&](auto& entry) { fields(entry.user, entry.item, entry.value, entry.place); });
});

}  // namespace

std::string encode_record(DataRecord record) {
  // Only the adjacency format affects how other files are read. Other formats are not recorded, so that the same data
  // gives a bit-identical directory from any of them.
  if (record.format != FileFormat::kAdjacency) record.format = FileFormat::kAuto;
  return kDataRecordCodec.encode_text(record);
}

DataRecord read_record(const PreparedDirectory& files) {
  if (!files.has_file(prepared::kRecordName)) {
    DataRecord converted;
    converted.counts.read = files.header().entries;
    converted.lacks_lines = true;
    return converted;
  }
  const MappedFile file = files.map_piece(prepared::kRecordName);
  DataRecord record = kDataRecordCodec.decode_or_throw(file.bytes(), files.path(prepared::kRecordName));
  if (files.has_file(prepared::kDateOrderName)) {
    const MappedFile order = files.map_piece(prepared::kDateOrderName);
    record.read_as.date_order.assign(reinterpret_cast<const char*>(order.bytes().data()), order.bytes().size());
  }
  const auto is_foreign = [&](const VisitEntry& one) { return one.item != kNoRow && one.item >= files.header().items; };
  if (std::ranges::any_of(record.test_visits, is_foreign) || std::ranges::any_of(record.validation_visits, is_foreign))
    throw Error(ErrorCode::kCorrupt, "a held-out item has no row", files.path(prepared::kRecordName));
  return record;
}

}  // namespace concerto
