// Maps the interactions of a file or a prepared directory to the rows of existing id maps.
#include "load/entry_files.hpp"

#include <algorithm>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "compute/row_copies.hpp"
#include "data/build/held_out.hpp"
#include "load/dataset_from_file.hpp"
#include "load/large_entries.hpp"
#include "load/prepared_source.hpp"
#include "table/text/ids.hpp"

namespace concerto {
namespace {

HeldOut read_prepared_part(const Dataset::Opened& prepared, PreparedPart part) {
  const std::array all{RowRange{0, prepared.dataset.lengths(Side::kUsers).rows}};
  if (part == PreparedPart::kTraining) return {prepared.dataset.rows(Side::kUsers, all), {}, 0};
  HeldOut test = prepared.held_out.of_users(all, true);
  test.unknown_users = prepared.held_out.facts().unknown_users;
  return test;
}

/// Converts a stored test set back to raw interactions with their ids. `test.named_unknown` must hold the ids of its
/// unknown interactions.
RawRatings to_raw_ratings(const HeldOut& test, const PreparedDirectory& files, ThreadPool& pool) {
  RawRatings lines = prepared::lines_of(files, test.known.view());
  drop_unused_labels(lines, pool);
  if (test.unknown.empty()) return lines;
  RawRatings more;
  for (const auto& [column, id] : {std::pair(&more.users, &NamedEntry::user), {&more.items, &NamedEntry::item}}) {
    std::vector<std::string> names;
    for (const NamedEntry& entry : test.named_unknown) {
      column->values.push_back(static_cast<std::uint32_t>(names.size()));
      names.push_back(entry.*id);
    }
    column->is_label = true;
    data::rename_labels(*column, std::move(names));
  }
  for (const UnknownEntry& entry : test.unknown) more.values.push_back(entry.value);
  if (lines.size() > 0) append(more, std::move(lines));
  return more;
}

HeldOut remap_held_out_rows(HeldOut part, const Dataset& prepared, const IdMap& users, const IdMap& items) {
  const std::vector<RowIndex> user_rows = match_rows_by_id(prepared.users(), users);
  const std::vector<RowIndex> item_rows = match_rows_by_id(prepared.items(), items);
  for (UnknownEntry& entry : part.unknown) {
    if (entry.user != kNoRow) entry.user = user_rows[entry.user];
    if (entry.item != kNoRow) entry.item = item_rows[entry.item];
  }
  const CompressedRows known = part.known.view();
  for (RowIndex user = 0; user < known.rows; ++user) {
    part.unknown_users += user_rows[user] == kNoRow && known.count(user) > 0 ? 1 : 0;
    for (EntryIndex e = known.offsets[user]; e < known.offsets[user + 1]; ++e) {
      const UnknownEntry entry{user_rows[user], item_rows[known.columns[e]], known.value(e)};
      if (entry.user == kNoRow || entry.item == kNoRow) part.unknown.push_back(entry);
    }
  }
  part.known =
      select_columns(gather_rows(known, match_rows_by_id(users, prepared.users())).view(), item_rows, items.size());
  return part;
}

RawRatings read_with_optional_times(const std::filesystem::path& path, const FileRules& rules, ThreadPool& pool) {
  const ReadOptions options = rules.layouts.options_for(rules.reading, path);
  if (rules.wants_times && !options.keep_times && !recognize(path, options).columns.time.empty()) {
    ReadOptions dated = options;
    dated.keep_times = dated.may_lack_times = true;
    try {
      return read_ratings(path, dated, pool);
    } catch (const Error& error) {  // The read below reports any error that is not about the timestamps.
      if (error.code() != ErrorCode::kBadInput) throw;
    }
  }
  return read_ratings(path, options, pool);
}

}  // namespace

bool has_same_ids(const Dataset& prepared, const IdMap& users, const IdMap& items) {
  return prepared.users().has_rows_of(users) && prepared.items().has_rows_of(items);
}

void log_unknown_ids(const std::filesystem::path& path, const IdMatch& users, const IdMatch& items, const Log& log) {
  std::string shares;
  bool is_one_side_lost = false;
  const auto add = [&](const IdMatch& match, const char* noun) {
    if (match.unknown == 0) return;
    const bool are_all = match.unknown == match.ids;
    is_one_side_lost = is_one_side_lost || are_all;
    shares += shares.empty() ? "" : ", ";
    shares += match.ids == 1
                  ? fmt::format("the only {}", noun)
                  : fmt::format("{} of the {} {}s", are_all ? "any" : std::to_string(match.unknown), match.ids, noun);
  };
  add(users, "user");
  add(items, "item");
  if (shares.empty()) return;
  const std::string line = fmt::format("{}: the model does not know {} in this file", path.string(), shares);
  is_one_side_lost ? log.warn(line) : log.info(line);
}

void log_file_layout(const std::filesystem::path& path, const ReadAs& read_as, const Log& log) {
  if (const std::string text = describe(read_as); !text.empty()) {
    log.info(fmt::format("{} is read as: {}", path.string(), text));
  }
  if (!read_as.warning.empty()) log.warn(read_as.warning);
}

RawRatings read_entries(const std::filesystem::path& path, const FileRules& rules, ThreadPool& pool) {
  RawRatings raw = Dataset::is_prepared(path) ? PreparedSource(path, pool).load_interactions(path.string(), rules, pool)
                                              : read_with_optional_times(path, rules, pool);
  log_file_layout(path, raw.read_as, rules.log);
  if (raw.users.first_index && rules.first_user) raw.users.first_index = rules.first_user;
  return raw;
}

HeldOut load_with_id_maps(const std::filesystem::path& path, const IdMap& users, const IdMap& items,
                          const FileRules& rules, PreparedPart part, ThreadPool& pool) {
  if (is_large_text(path, users, rules)) return load_large_text(path, users, items, rules, pool);
  if (!Dataset::is_prepared(path)) {
    // The numbers of users and items that were declared for the training file do not apply. Larger ids are unknown ids,
    // not errors.
    FileRules open = rules;
    open.reading.declared_users = 0;
    open.reading.declared_items = 0;
    return build_with_id_maps(path, read_entries(path, open, pool), users, items, open, pool);
  }
  Dataset::Opened prepared = Dataset::open(path, pool);
  if (part == PreparedPart::kTest && !prepared.held_out.is_there())
    throw Error(ErrorCode::kBadInput, "the prepared directory has no test set", path.string());
  if (!rules.building.use_values) {
    prepared.dataset.ignore_values();
    prepared.held_out.ignore_values();
  }
  HeldOut entries = read_prepared_part(prepared, part);
  const PreparedSource source(path, pool);
  const PreparedDirectory& files = *source.files;
  const bool is_test = part == PreparedPart::kTest;
  if (is_test && rules.reading.need_values)
    require_same_merging(source, part, path.string(), rules.building.duplicates, rules.building.use_values);
  const bool has_limits = rules.building.min_value || rules.building.max_value;
  if (source.has_record && has_limits && !source.has_filters_of(rules.building))
    rules.log.warn(path.string() +
                   " keeps the limits on values that it was prepared with; to apply data.min_value or data.max_value, "
                   "pass them to `concerto prepare`");
  const bool has_same_rows = has_same_ids(prepared.dataset, users, items);
  const bool merges =
      prepared.merging.duplicates == Duplicates::kKeep && rules.building.duplicates != Duplicates::kKeep;
  if (is_test && (rules.building.names_unknown || merges || !has_same_rows))
    entries.named_unknown = files.named_unknown_of(prepared::kTestPart);
  if (is_test && (merges || !has_same_rows) && entries.named_unknown.size() == entries.unknown.size()) {
    DatasetOptions building = rules.building;
    building.accept_all_values();  // The value filters were already applied, before the values were summed.
    return build_held_out(to_raw_ratings(entries, files, pool), users, items, building, pool);
  }
  if (has_same_rows) return entries;
  if (!entries.unknown.empty()) {
    rules.log.warn(
        fmt::format("{}: {} test interactions count as unknown, because this directory does not store their ids; "
                    "prepare it again, or pass the test set as a file",
                    path.string(), entries.unknown.size()));
  }
  return remap_held_out_rows(std::move(entries), prepared.dataset, users, items);
}

}  // namespace concerto
