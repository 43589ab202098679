// Spills a large text file to a temporary prepared directory, and maps it to the rows of a model.
#include "load/large_entries.hpp"

#include <algorithm>
#include <array>
#include <numeric>
#include <string>
#include <utility>
#include <vector>

#include <fmt/format.h>
#include <unistd.h>

#include "base/system/pages.hpp"
#include "data/build/grouping.hpp"
#include "data/partition.hpp"
#include "data/spill/spill.hpp"
#include "load/dataset_from_file.hpp"
#include "load/user_items.hpp"
#include "machine/memory.hpp"

namespace concerto {
namespace {

/// The user ids or the item ids of a prepared text file.
struct FileIds {
  const IdMap* ids;
  /// The offset to add to the ids of a matrix file if the file and the model number them from different bases.
  std::int64_t shift = 0;

  [[nodiscard]] std::string text_at(RowIndex rank) const {
    if (shift == 0) return ids->text_at(rank);
    return std::to_string(static_cast<std::int64_t>(ids->number_at(rank).value_or(0)) + shift);
  }

  /// Calls `visit(rank, row)` for each id in ascending order. `rank` is the id's position in that order.
  template <class Visit>
  void for_each(const Visit& visit) const {
    ids->stream([&](RowRange ranks) {
      for (RowIndex rank = ranks.begin; rank < ranks.end; ++rank) visit(rank, ids->row_order()[rank]);
    });
  }
};

std::int64_t id_base_offset(const IdMap& model, const IdColumn& column) {
  return std::int64_t{column.first_index_in(model).value_or(0)} - column.first_index.value_or(0);
}

/// Returns, for each row of `from`, the row of the same id in `to`, or `kNoRow`. Counts all ids and the unknown ones in
/// `match`.
std::vector<RowIndex> rows_in_model(const FileIds& from, const IdMap& to, IdMatch& match) {
  constexpr RowIndex kIdsBetweenDrops = RowIndex{1} << 19U;
  std::vector<RowIndex> rows(from.ids->size());
  from.for_each([&](RowIndex rank, RowIndex row) {
    rows[row] = (from.shift == 0 ? to.find_at(*from.ids, rank) : to.find(from.text_at(rank))).value_or(kNoRow);
    match.unknown += rows[row] == kNoRow || !to.is_used(rows[row]) ? 1 : 0;
    if (++match.ids % kIdsBetweenDrops == 0 || match.ids == rows.size()) to.stream([](RowRange) {});
  });
  return rows;
}

/// Returns a new id map of the ids whose element of `rows` is `kNoRow`. Replaces these elements with the id's row in
/// the new map, and all other elements with `kNoRow`.
IdMap map_unknown_ids(const FileIds& from, std::vector<RowIndex>& rows) {
  std::vector<std::pair<std::string, RowIndex>> others;
  others.reserve(static_cast<std::size_t>(std::ranges::count(rows, kNoRow)));
  from.for_each([&](RowIndex rank, RowIndex row) {
    if (std::exchange(rows[row], kNoRow) == kNoRow) others.emplace_back(from.text_at(rank), row);
  });
  std::ranges::sort(others);
  IdMap map = IdMap::labels(
      others.size(), [&](std::size_t rank) { return std::string_view(others[rank].first); }, kRowOrderSeed, 0);
  for (std::size_t rank = 0; rank < others.size(); ++rank) rows[others[rank].second] = map.row_order()[rank];
  return map;
}

/// Calls `visit(user, item, value)` for each interaction, in the order of users.
template <class Visit>
void for_each_entry(const Dataset& data, const Visit& visit) {
  const RowLengths lengths = data.lengths(Side::kUsers);
  for (const RowRange batch : cut_batches(lengths.rows, 8 * (lengths.entries() / lengths.rows + 1))) {
    const CompressedMatrix read = data.local_rows(Side::kUsers, std::span(&batch, 1));
    const CompressedRows rows = read.view();
    for (RowIndex row = 0; row < batch.size(); ++row) {
      for (EntryIndex e = rows.offsets[row]; e < rows.offsets[row + 1]; ++e)
        visit(batch.begin + row, rows.columns[e], rows.value(e));
    }
    data.drop_pages();
  }
}

/// A text file as a prepared directory in the system's temporary directory, with the model's row for each of its ids.
class SpilledText {
 public:
  SpilledText(const std::filesystem::path& path, const IdMap& users, const IdMap& items, const FileRules& rules,
              ThreadPool& pool);

  [[nodiscard]] HeldOut map_to_model_rows() const;
  /// Adds the users that have no row in the model. Call this last, because it overwrites `user_rows_`.
  void add_other_users(UserItems& to);

 private:
  /// Returns a matrix with `rows` rows of the interactions whose user has a row in `user_rows_` and whose item the
  /// model knows.
  [[nodiscard]] CompressedMatrix known_entries(RowIndex rows) const;

  // This directory is never committed, so it is removed with this object. If the process is killed, the next
  // `SpilledText` removes it.
  StagedDirectory scratch_;
  ThreadPool* pool_;
  RowIndex model_users_;
  RowIndex model_items_;
  Dataset data_{CompressedRows{}, CompressedRows{}};
  std::int64_t user_shift_ = 0;
  std::vector<RowIndex> user_rows_;
  std::vector<RowIndex> item_rows_;
  HeldOut counts_;  // Holds only the statistics, and no interactions.
};

SpilledText::SpilledText(const std::filesystem::path& path, const IdMap& users, const IdMap& items,
                         const FileRules& rules, ThreadPool& pool)
    : scratch_(std::filesystem::temp_directory_path() / fmt::format("concerto-interactions-{}", getuid()),
               std::array<std::string_view, 1>{"data"}),
      pool_(&pool),
      model_users_(users.size()),
      model_items_(items.size()) {
  const std::filesystem::path directory = scratch_.path() / "data";
  rules.log.info(fmt::format("{} may not fit in memory, so it is spilled to {} (TMPDIR)", path.string(),
                             scratch_.path().parent_path().string()));
  FileRules how = rules;
  how.reading = rules.layouts.options_for(rules.reading, path);
  how.reading.declared_users = how.reading.declared_items = 0;
  how.building.declared_users = how.building.declared_items = 0;
  how.building.use_values = how.building.use_values && !how.reading.may_lack_values;
  how.building.min_item_entries = 1;
  how.building.outliers = OutlierAction::kKeep;
  how.building.ids = IdRule::kLabels;
  Log once = rules.log;
  std::int64_t item_shift = 0;
  const auto after_reading = [&](const RawRatings& about, const ReadOptions&) {
    log_file_layout(path, about.read_as, std::exchange(once, {}));
    const ColumnNames& columns = about.read_as.columns;
    if (!columns.user.empty() && columns.value.empty()) how.building.accept_all_values();
    user_shift_ = id_base_offset(users, about.users);
    item_shift = id_base_offset(items, about.items);
  };
  try {
    SpilledPreparation work(directory, {memory_left({}), 0, {}, {}, false}, pool);
    const BuildCounts counts = spill_file(work, path, how, after_reading);
    counts_.merged = counts.merged_duplicates;
    counts_.not_positive = counts.not_positive;
  } catch (const MemoryShortage& shortage) {
    throw memory_error(shortage.needed_bytes(), memory_left({}), {},
                       fmt::format("reading {} ({})", path.string(), shortage.message()), "");
  }
  release_freed_memory();
  data_ = Dataset::open(directory, pool).dataset;
  user_rows_ = rows_in_model({&data_.users(), user_shift_}, users, counts_.user_ids);
  item_rows_ = rows_in_model({&data_.items(), item_shift}, items, counts_.item_ids);
  counts_.unknown_users = static_cast<std::uint64_t>(std::ranges::count(user_rows_, kNoRow));
}

CompressedMatrix SpilledText::known_entries(RowIndex rows) const {
  const auto for_each_known = [this](const auto& visit) {
    for_each_entry(data_, [&](RowIndex user, RowIndex item, float value) {
      if (user_rows_[user] != kNoRow && item_rows_[item] != kNoRow) visit(user_rows_[user], item_rows_[item], value);
    });
  };
  CompressedMatrix known{rows, model_items_, {}, {}, {}};
  // Reserves room, so that users whom the model does not know can be appended without a copy. Unused capacity takes no
  // physical memory.
  known.offsets.reserve(rows + counts_.unknown_users + 1);
  known.columns.reserve(data_.lengths(Side::kUsers).entries());
  known.offsets.resize(std::size_t{rows} + 1);
  for_each_known([&](RowIndex user, RowIndex, float) { ++known.offsets[user + 1]; });
  const EntryIndex entries = std::reduce(known.offsets.begin(), known.offsets.end());
  // `offsets[row + 1]` starts at the beginning of the row, and advances to its end as the row is filled.
  std::exclusive_scan(known.offsets.begin(), known.offsets.end(), known.offsets.begin(), EntryIndex{0});
  known.columns.resize(entries);
  known.values.resize(data_.has_values() ? entries : 0);
  for_each_known([&](RowIndex user, RowIndex item, float value) {
    const EntryIndex place = known.offsets[user + 1]++;
    known.columns[place] = item;
    if (!known.values.empty()) known.values[place] = value;
  });
  GroupedEntries sorted{std::move(known), {}};
  (void)sort_and_merge(sorted, {Duplicates::kKeep, true, {}}, *pool_);
  return std::move(sorted.matrix);
}

HeldOut SpilledText::map_to_model_rows() const {
  HeldOut part = counts_;
  part.known = known_entries(model_users_);
  const EntryIndex unknown = data_.lengths(Side::kUsers).entries() - part.known.columns.size();
  if (unknown == 0) return part;
  part.unknown.reserve(unknown);
  for_each_entry(data_, [&](RowIndex user, RowIndex item, float value) {
    const UnknownEntry entry{user_rows_[user], item_rows_[item], value};
    if (entry.user == kNoRow || entry.item == kNoRow) part.unknown.push_back(entry);
  });
  return part;
}

void SpilledText::add_other_users(UserItems& to) {
  if (counts_.unknown_users == 0) return;
  to.other_users = map_unknown_ids({&data_.users(), user_shift_}, user_rows_);
  append_other_rows(to, known_entries(to.other_users.size()).view());
}

}  // namespace

bool is_large_text(const std::filesystem::path& path, const IdMap& users, const FileRules& rules) {
  constexpr std::uint64_t kSmallBytes = std::uint64_t{16} << 20U;
  if (Dataset::is_prepared(path) || stamp_of_input(path).bytes < kSmallBytes) return false;
  if (rules.building.half_life_seconds != 0.0 || rules.building.names_unknown ||
      !can_be_spilled(path, rules.reading.format))
    return false;
  constexpr std::uint64_t kBytesOfLabel = 100;
  const std::uint64_t labels =
      users.kind() == IdKind::kLabel ? std::min<std::uint64_t>(users.size(), estimate_entries(path)) : 0;
  return predict_loading_bytes(path, true, 0) + labels * kBytesOfLabel > memory_left({}) / 2;
}

HeldOut load_large_text(const std::filesystem::path& path, const IdMap& users, const IdMap& items,
                        const FileRules& rules, ThreadPool& pool) {
  return SpilledText(path, users, items, rules, pool).map_to_model_rows();
}

UserItems load_large_pairs(const std::filesystem::path& path, const IdMap& users, const IdMap& items,
                           const FileRules& rules, ThreadPool& pool, const std::function<void(const HeldOut&)>& check) {
  FileRules of_pairs = rules;
  of_pairs.building = {};
  of_pairs.building.use_values = false;
  SpilledText text(path, users, items, of_pairs, pool);
  UserItems all;
  {
    HeldOut pairs = text.map_to_model_rows();
    check(pairs);
    all.items = std::move(pairs.known);
  }
  text.add_other_users(all);
  return all;
}

}  // namespace concerto
