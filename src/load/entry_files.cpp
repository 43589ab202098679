// See entry_files.hpp.
#include "load/entry_files.hpp"

#include <algorithm>
#include <array>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "data/build/builder.hpp"
#include "data/build/split.hpp"
#include "load/prepared_source.hpp"
#include "load/value_meaning.hpp"
#include "machine/memory.hpp"
#include "table/text/ids.hpp"

namespace concerto {
namespace {

/// Checks that the test set of a directory suits `rules`, as `stored_test_lines` describes.
void check_stored_test(const PreparedSource& source, const std::string& path, const FileRules& rules) {
  const DataSpec& spec = rules.building;
  if (!source.files->header().has_test)
    throw Error(ErrorCode::kBadInput, "the prepared directory has no test set", path);
  if (rules.reading.need_values)
    require_same_merging(source, PreparedPart::kTest, path, spec.duplicates, spec.use_values);
  if ((spec.min_value || spec.max_value) && !source.has_filters_of(spec))
    rules.log.warn(path +
                   " keeps the limits on values that it was prepared with; to apply data.min_value or data.max_value, "
                   "pass them to `concerto prepare`");
}

/// Returns the test interactions whose user or item has no row. If the directory does not store their ids, each unknown
/// one gets an id that no model has.
std::vector<NamedEntry> unknown_test_entries(const PreparedDirectory& files, const std::string& path, const Log& log) {
  std::vector<NamedEntry> named = files.named_unknown_of(prepared::kTestPart);
  if (named.size() == files.header().test_unknown) return named;
  const IdMap users = files.ids(Side::kUsers);
  const IdMap items = files.ids(Side::kItems);
  const auto id_of = [](const IdMap& ids, RowIndex row, std::uint64_t number) {
    return row != kNoRow ? ids.text(row) : '\0' + std::to_string(number);
  };
  const PreparedDirectory::UnknownEntries unknown = files.unknown_of(prepared::kTestPart);
  std::uint64_t strangers = 0;
  for (const UnknownEntry& entry : unknown.entries) {
    strangers += entry.user == kNoRow ? 1 : 0;
    named.push_back(
        {id_of(users, entry.user, strangers % std::max<std::uint64_t>(files.header().test_unknown_users, 1)),
         id_of(items, entry.item, named.size()), entry.value});
  }
  log.warn(
      fmt::format("{}: {} test interactions count as unknown, because this directory does not store their ids; "
                  "prepare it again, or pass the test set as a file",
                  path, named.size()));
  return named;
}

RawRatings read_with_optional_times(const std::filesystem::path& path, const FileRules& rules, ThreadPool& pool) {
  const ReadOptions options = rules.layouts.options_for(rules.reading, path);
  if (rules.building.wants_times && !options.keep_times && !recognize(path, options).columns.time.empty()) {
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

bool needs_times(const std::optional<SplitOptions>& split) {
  return split && (split->by == SplitBy::kLast || split->by == SplitBy::kTime);
}

/// Returns `rules` for a held-out file. Its timestamps are not stored, and its interactions are weighted by age only if
/// `rules.reading.keep_times` is set.
FileRules held_out_file_rules(FileRules rules) {
  rules.building.keep_times = false;
  rules.building.splits = {};
  if (!rules.reading.keep_times) rules.building.half_life_seconds = 0.0;
  return rules;
}

/// Returns a step for `read_and_build` that maps the lines to the rows of `users` and `items`, into `result`.
BuildLines into_rows(const IdMap& users, const IdMap& items, const builder::Workspace& space, HeldOut& result) {
  return [&](builder::Lines lines, DataSpec options, bool stops_at_repeat) {
    const bool has_times = lines.entries.times.exists();
    if (!lines.entries.values.exists()) options.accept_all_values();
    result = builder::build_held_out(lines, users, items, options, space);
    if (!stops_at_repeat || has_times || result.merged == 0) return true;
    result = {};
    return false;
  };
}

/// Calls `work` with a workspace for the file at `path`. With `spills`, that uses the system's temporary directory.
void with_workspace(const std::filesystem::path& path, bool spills, const Log& log, ThreadPool& pool,
                    const std::function<void(builder::Workspace&)>& work) try {
  builder::Budget budget;
  if (spills) {
    budget = {memory_left({}), true, std::filesystem::temp_directory_path()};
    log.info(fmt::format("{} may not fit in memory, so it is spilled to {} (TMPDIR)", path.string(),
                         budget.folder.string()));
  }
  builder::Workspace space(pool, budget);
  work(space);
} catch (const builder::MemoryShortage& shortage) {
  throw memory_error(shortage.needed_bytes(), memory_left({}), {},
                     fmt::format("reading {} ({})", path.string(), shortage.message()), "");
}

}  // namespace

void read_and_build(const ReadLines& read, const BuildLines& build, const FileRules& rules,
                    const builder::Workspace& space) {
  ReadOptions reading = rules.reading;
  const bool needs_all_times =
      reading.keep_times || rules.building.keep_times || rules.building.half_life_seconds > 0.0;
  reading.keep_times =
      needs_all_times || needs_times(rules.building.splits.test) || needs_times(rules.building.splits.validation);
  std::optional<builder::Lines> lines;
  const auto read_again = [&](const ReadOptions& options) {
    lines.reset();
    space.team().run_together([&] { lines = read(options); });
  };
  ReadOptions dated = reading;
  if (!reading.keep_times) dated.keep_times = dated.may_lack_times = true;
  bool has_times = reading.keep_times || rules.building.wants_times || rules.stores_times;
  try {
    read_again(has_times ? dated : reading);
  } catch (const Error& error) {  // Times that the result does not depend on must not make a good file fail.
    if (reading.keep_times || rules.needs_valid_times || !has_times || error.code() != ErrorCode::kBadInput) throw;
    read_again(reading);
    has_times = false;
  }

  DataSpec building = rules.building;
  building.keep_times = building.keep_times || building.wants_times;
  if (has_times && rules.stores_times && !building.keep_times && (building.is_for_any_run || building.keeps_newest())) {
    building.keep_times = true;
    building.caps_late_times = building.is_implicit;
  }
  const ColumnNames& columns = lines->metadata.read_as.columns;
  const bool has_words = !has_times && rules.stores_times && has_words_as_times(lines->metadata.read_as);
  const bool is_dated = !columns.time.empty() && !has_words && !(columns.value.empty() && columns.event.empty());
  if (is_dated && !needs_all_times && building.keeps_newest()) {
    // Most rating files have no duplicate pairs, so first try to build without timestamps. With value filters or
    // `keeps_repeats`, building can miss a duplicate, so check for them beforehand.
    const bool surely_repeats = (building.filters_values() || building.keeps_repeats) && builder::has_repeats(*lines);
    if (!surely_repeats && build(std::exchange(lines, std::nullopt).value(), building, true)) return;
    read_again(dated);
  }
  build(std::move(lines).value(), building, false);
}

void read_held_out_and_build(const std::filesystem::path& path, const BuildLines& build, FileRules rules,
                             builder::Workspace& space, builder::Lines* other) {
  rules.reading = rules.layouts.options_for(rules.reading, path);
  // The numbers of users and items that were declared for the training file do not apply. Larger ids are unknown ids,
  // not errors.
  rules.reading.declared_users = rules.reading.declared_items = 0;
  rules.building.wants_times = rules.building.wants_times && !recognize(path, rules.reading).columns.time.empty();
  Log once = rules.log;
  const auto read = [&](const ReadOptions& options) {
    builder::Lines lines = builder::read_lines(path, options, space, other);
    log_file_layout(path, lines.metadata.read_as, std::exchange(once, {}));
    if (IdColumn& users = lines.metadata.users; users.first_index && rules.first_user)
      users.first_index = rules.first_user;
    return lines;
  };
  read_and_build(read, build, held_out_file_rules(rules), space);
}

HeldOut build_with_id_maps(const std::filesystem::path& path, RawRatings raw, const IdMap& users, const IdMap& items,
                           const FileRules& rules, ThreadPool& pool) {
  const builder::Workspace space(pool);
  FileRules once = held_out_file_rules(rules);
  once.building.wants_times = false;
  FileRules again = once;
  again.log = {};  // The first read has already logged how the file is parsed.
  bool is_first = true;
  const auto read = [&](const ReadOptions& options) {
    again.reading = options;
    return builder::Lines(std::exchange(is_first, false) ? std::move(raw) : read_entries(path, again, pool), space);
  };
  HeldOut built;
  read_and_build(read, into_rows(users, items, space, built), once, space);
  return built;
}

bool is_large_text(const std::filesystem::path& path, const IdMap& users, const FileRules& rules) {
  constexpr std::uint64_t kSmallBytes = std::uint64_t{16} << 20U;
  if (Dataset::is_prepared(path) || stamp_of_input(path).bytes < kSmallBytes) return false;
  if (rules.building.half_life_seconds != 0.0 || rules.building.names_unknown ||
      !builder::can_be_spilled(path, rules.reading.format))
    return false;
  constexpr std::uint64_t kBytesOfLabel = 100;
  const std::uint64_t labels =
      users.kind() == IdKind::kLabel ? std::min<std::uint64_t>(users.size(), estimate_entries(path)) : 0;
  return predict_loading_bytes(path, true, 0) + labels * kBytesOfLabel > memory_left({}) / 2;
}

UserItems load_pairs(const std::filesystem::path& path, const IdMap& users, const IdMap& items, FileRules rules,
                     bool spills, ThreadPool& pool, const CheckPairs& check) {
  rules.building = {.use_values = false};
  UserItems all;
  with_workspace(path, spills, rules.log, pool, [&](builder::Workspace& space) {
    const auto build = [&](builder::Lines lines, const DataSpec& /*spec*/, bool /*stops_at_repeat*/) {
      all = map_user_items(std::move(lines), users, items, space, check);
      return true;
    };
    read_held_out_and_build(path, build, rules, space);
  });
  return all;
}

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
  if (const std::string text = describe(read_as); !text.empty())
    log.info((path.empty() ? "read as: " : path.string() + " is read as: ") + text);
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
  if (!Dataset::is_prepared(path)) {
    HeldOut built;
    with_workspace(path, is_large_text(path, users, rules), rules.log, pool, [&](builder::Workspace& space) {
      read_held_out_and_build(path, into_rows(users, items, space, built), rules, space);
    });
    return built;
  }
  const PreparedSource source(path, pool);
  const bool is_test = part == PreparedPart::kTest;
  Dataset::Opened stored = Dataset::open(source.files);
  DataSpec spec = rules.building;
  const bool merges = is_test && stored.merging.duplicates == Duplicates::kKeep && spec.duplicates != Duplicates::kKeep;
  if (merges || !has_same_ids(stored.dataset, users, items)) {
    if (!is_test) spec = {.use_values = spec.use_values, .duplicates = Duplicates::kKeep};
    spec.accept_all_values();  // The value filters were already applied, before the values were summed.
    const builder::Workspace space(pool);
    builder::Lines lines(
        is_test ? stored_test_lines(path, rules, pool) : prepared::lines_of_matrix(source.files).read_all(), space);
    return builder::build_held_out(lines, users, items, spec, space);
  }
  if (!spec.use_values) {
    stored.dataset.ignore_values();
    stored.held_out.ignore_values();
  }
  const std::array all{RowRange{0, users.size()}};
  if (!is_test) return {stored.dataset.rows(Side::kUsers, all), {}};
  check_stored_test(source, path, rules);
  HeldOut test = stored.held_out.of_users(all, true);
  test.unknown_users = stored.held_out.facts().unknown_users;
  if (spec.names_unknown) test.named_unknown = source.files->named_unknown_of(prepared::kTestPart);
  return test;
}

RawRatings stored_test_lines(const std::filesystem::path& path, const FileRules& rules, ThreadPool& pool) {
  const PreparedSource source(path, pool);
  check_stored_test(source, path, rules);
  RawRatings lines = prepared::lines_of_matrix(source.files, true).read_all();
  drop_unused_labels(lines, pool);
  const std::vector<NamedEntry> unknown = unknown_test_entries(*source.files, path, rules.log);
  if (unknown.empty()) return lines;
  RawRatings more;
  for (const auto& [column, id] : {std::pair(&more.users, &NamedEntry::user), {&more.items, &NamedEntry::item}}) {
    std::vector<std::string> names;
    for (const NamedEntry& entry : unknown) {
      column->values.push_back(static_cast<std::uint32_t>(names.size()));
      names.push_back(entry.*id);
    }
    column->is_label = true;
    data::rename_labels(*column, std::move(names));
  }
  for (const NamedEntry& entry : unknown) more.values.push_back(entry.value);
  if (lines.size() > 0) append(more, std::move(lines));
  return more;
}

}  // namespace concerto
