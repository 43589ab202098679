// Reads, converts and concatenates `Lines`.
#include "data/build/lines.hpp"

#include <algorithm>
#include <array>
#include <bit>
#include <cmath>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <shared_mutex>
#include <utility>
#include <vector>

#include "base/system/pages.hpp"
#include "data/build/buckets.hpp"
#include "data/build/repeats.hpp"
#include "data/build/row_ids.hpp"
#include "table/parser/entry_sink.hpp"
#include "table/parser/text_reader.hpp"
#include "table/text/ids.hpp"
#include "table/text/missing.hpp"
#include "table/text/times.hpp"

namespace concerto::builder {
namespace {

/// Estimates how much memory the integer ids of a column will need, using a few kilobytes while the column is read. A
/// file with too many ids can then be rejected before memory runs out, with a message that states the required amount.
///
/// The distinct ids are counted with HyperLogLog (Flajolet, Fusy, Gandouet and Meunier 2007), whose standard error here
/// is 1.6%.
class IdSurvey {
 public:
  void add(std::span<const std::uint32_t> numbers) noexcept {
    std::uint32_t smallest = smallest_;
    std::uint32_t largest = largest_;
    for (const std::uint32_t number : numbers) {
      smallest = std::min(smallest, number);
      largest = std::max(largest, number);
    }
    smallest_ = smallest;
    largest_ = largest;
    std::uint32_t last = kNoRow;
    for (const std::uint32_t number : numbers) {
      if (number == last) continue;
      last = number;
      const std::uint64_t hash = data::mix_bits(number);
      const int zeros = std::countr_zero(hash | std::uint64_t{1} << (64 - kRegisterBits));
      std::uint8_t& most = registers_[hash >> (64 - kRegisterBits)];
      most = std::max(most, static_cast<std::uint8_t>(zeros + 1));
    }
  }

  /// Merges in another survey. The result does not depend on the order of merging.
  void add(const IdSurvey& other) noexcept {
    for (std::size_t k = 0; k < registers_.size(); ++k) registers_[k] = std::max(registers_[k], other.registers_[k]);
    smallest_ = std::min(smallest_, other.smallest_);
    largest_ = std::max(largest_, other.largest_);
  }

  /// Merges in the surveys of the other workers. All workers must call this together.
  void merge_across_team(const data::Team& team) {
    for (const IdSurvey& survey : team.gather(*this)) add(survey);
  }

  /// Returns the estimated number of rows. It includes those for indices that occur in none of the `entries`
  /// interactions, and is at least `declared`.
  [[nodiscard]] std::uint64_t estimate_rows(std::uint64_t declared, EntryIndex entries,
                                            bool forces_indices = false) const noexcept {
    const std::uint64_t seen = distinct();
    const std::uint64_t indices = std::uint64_t{largest_} + 1;
    const bool are_indices = forces_indices ? !is_implausible_row_count(indices, entries)
                                            : smallest_ == 0 && !are_sparse_ids(indices, seen + seen / 10);
    return std::max({seen, declared, are_indices ? indices : 0});
  }
  [[nodiscard]] std::uint32_t largest() const noexcept { return largest_; }

 private:
  static constexpr unsigned kRegisterBits = 12;
  [[nodiscard]] std::uint64_t distinct() const noexcept {
    const auto all = static_cast<double>(registers_.size());
    double inverses = 0.0;
    double empty = 0.0;
    for (const std::uint8_t one : registers_) {
      inverses += 1.0 / static_cast<double>(std::int64_t{1} << one);
      empty += one == 0 ? 1.0 : 0.0;
    }
    double ids = 0.7213 * all * all / inverses;
    if (ids <= 2.5 * all && empty > 0.0) ids = all * std::log(all / empty);
    return static_cast<std::uint64_t>(std::ceil(ids));
  }

  /// The HyperLogLog registers. Each holds the largest number of trailing zeros in one of its hashes, plus one.
  std::array<std::uint8_t, std::size_t{1} << kRegisterBits> registers_{};
  std::uint32_t smallest_ = kNoRow;
  std::uint32_t largest_ = 0;
};

/// Returns the memory that a worker needs for the `rows` ids on one side of a file with `entries` interactions, if no
/// integer id exceeds `largest`. A worker that spills has the interactions of its own users, but these name any items.
IdMemory memory_of_ids(Side side, std::uint64_t rows, std::uint32_t largest, EntryIndex entries, std::size_t workers) {
  const std::uint64_t held = side == Side::kUsers ? rows / workers : std::min(rows, std::max(rows, entries) / workers);
  return IdMemory::for_worker(held, rows) + IdMemory{0, IdRanks::most_bytes_of_bits(largest)};
}

/// Replaces the ids on one side of the interactions of `file`. `own` has the new numbers of this worker's own ids.
void replace_ids(Lines& file, Side side, const RowLookup& own) {
  NamedIds named = file.named_in(file.entries, side);
  const RowLookup& numbers = named.rows_in(own);
  file.entries.ids(side).transform(0, file.entries.size, [&numbers](std::uint32_t id) { return numbers.row(id); });
}

/// Merges different spellings of the same whole number, such as "17" and "17.0", on one side of `file`.
void fold_labels(Lines& file, Side side, const Workspace& space) {
  const data::Team& team = space.team();
  const LabelColumn& own = file.labels(side);
  bool has_other_labels = false;
  own.for_each([&](std::uint32_t, std::string_view label) {
    has_other_labels = has_other_labels || data::integer_text(label).empty();
  });
  const bool are_all_whole = !team.any(has_other_labels);
  LabelFinder finder(own, file.label_numbers(side).begin);
  LabelColumn folded(space);
  bool has_changed = false;
  const std::uint64_t step = own.labels_per_block(8 * space.message_size());
  for (std::uint64_t left = team.max((own.size() + step - 1) / step); left > 0; --left) {
    space.throw_if_stopped();
    const LabelBlock block = own.read(folded.size(), std::min(own.size(), folded.size() + step));
    std::vector<std::string> wholes(block.size());
    std::vector<std::string> asked;
    for (std::size_t k = 0; k < block.size(); ++k) {
      if (std::string whole = data::integer_text(block[k]); whole != block[k]) wholes[k] = std::move(whole);
      if (!wholes[k].empty() && !are_all_whole) asked.push_back(wholes[k]);
    }
    sort_distinct(asked);
    const std::vector<std::uint32_t> found =
        ask_owners(asked, file.borders(side), team, std::bind_front(&LabelFinder::find, &finder));
    for (std::size_t k = 0; k < block.size(); ++k) {
      const bool is_folded =
          !wholes[k].empty() &&
          (are_all_whole || found[std::ranges::lower_bound(asked, wholes[k]) - asked.begin()] != kNoRow);
      folded.append(is_folded ? std::string_view(wholes[k]) : block[k]);
      has_changed = has_changed || is_folded;
    }
  }
  folded.flush();
  if (!team.any(has_changed)) return;
  IdBorders borders;
  std::vector<std::uint32_t> numbers = sort_labels(folded, borders, space).take(0, own.size());
  replace_ids(file, side, {file.own_ids(side), std::move(numbers)});
  file.labels(side) = std::move(folded);
  file.borders(side) = std::move(borders);
}

/// Plans the memory for `file` and `other`, which may be null, and moves both to disk if they do not fit. The labels of
/// `file` will exist in `copies` copies. By default, sorting and the id maps each take one more.
void plan_memory(Lines& file, Lines* other, Workspace& space, std::uint64_t copies = 3) {
  file.tables.label_bytes = 0;
  for (const LabelColumn& labels : file.own_labels)
    file.tables.label_bytes += copies * (labels.text_bytes() + labels.size() * sizeof(std::uint64_t));
  space.plan_memory(other != nullptr ? file.tables + other->tables : file.tables,
                    file.entries.size + (other != nullptr ? other->entries.size : 0));
  for (Lines* one : {&file, other}) {
    if (one == nullptr) continue;
    one->entries.settle();
    for (LabelColumn& labels : one->own_labels) labels.settle();
  }
}

/// Divides the numbers on one side of `file` among the workers: users by their interactions, and items by their count.
void divide_numbers(Lines& file, Side side, const Workspace& space) {
  if (space.team().size() == 1) return;
  const bool are_users = side == Side::kUsers;
  const std::vector<std::uint32_t> items =
      are_users ? std::vector<std::uint32_t>() : distinct_ids(file.entries, side, space);
  const auto id_at = [&](EntryIndex k) { return are_users ? file.entries.users.read(k, k + 1).front() : items[k]; };
  file.borders(side) = {sample_borders(are_users ? file.entries.size : items.size(), id_at, space.team())};
}

/// Collects the parsed chunks within a budget. With several workers, only the owner of a label can number it. A share
/// of a log often names most users, so their labels are not even collected in a table before they are sent.
class LineSink final : public data::EntrySink {
 public:
  LineSink(Lines* other, bool forces_indices, Workspace& space)
      : space_(&space), forces_indices_(forces_indices), lines_({}, space), other_(other) {}

  [[nodiscard]] data::Team team() const override { return space_->team(); }

  void begin(const data::ParseRules& rules) override {
    rules_ = rules;
    lines_ = Lines({}, *space_);
    for (std::size_t side = 0; side < 2; ++side) lines_.column(side_of(side)).is_label = rules.is_label[side];
    surveys_ = {};
    listed_bytes_ = 0;
    lists_users_ = rules.is_label[0] && team().size() > 1;
    for (auto& sorter : sorters_) sorter = std::make_unique<LabelSorter>(*space_, team().size() == 1);
  }

  void number_labels(data::TextParser& chunk) override {
    std::array<IdSurvey, 2> own;
    std::array<std::size_t, 2> runs{};
    for (std::size_t side = lists_users_ ? 1 : 0; side < 2; ++side) {
      if (rules_.is_label[side]) {
        const std::shared_lock lock(tables_mutex_);
        chunk.number_labels(side, sorters_[side]->table());
        runs[side] = sorters_[side]->current_run();
      } else {
        own[side].add(std::span(chunk.ids(side), chunk.size()));
      }
    }
    make_room_for_labels();
    const std::lock_guard lock(mutex_);
    for (std::size_t side = 0; side < 2; ++side) surveys_[side].add(own[side]);
    runs_of_chunks_[&chunk] = runs;
  }

  void append(const data::TextParser& chunk, double progress) override {
    space_->throw_if_stopped();
    const EntryIndex first = std::exchange(entries_.size, entries_.size + chunk.size());
    space_->make_room(entries_.size, 2 * (table_bytes(0) + table_bytes(1) + listed_bytes_));
    if (lists_users_) list_users(chunk, first, progress);
    for (std::size_t side = lists_users_ ? 1 : 0; side < 2; ++side)
      column(side).write(first, {chunk.ids(side), chunk.size()});
    if (rules_.layout.has_values()) entries_.values.write(first, {chunk.values(), chunk.size()});
    if (rules_.keep_times) entries_.times.write(first, {chunk.times(), chunk.size()});
    entries_.expect_growth(progress);
    const std::lock_guard lock(mutex_);
    for (std::size_t side = lists_users_ ? 1 : 0; side < 2; ++side)
      sorters_[side]->add_entries(runs_of_chunks_[&chunk][side], chunk.size());
  }

  void end() override {
    const bool is_alone = team().size() == 1;
    for (std::size_t side = 0; side < 2; ++side) {
      if (rules_.is_label[side]) labels(side) = is_alone ? sorters_[side]->merge() : sorters_[side]->take_runs();
    }
    if (!is_alone) plan_memory(lines_, other_, *space_, 1);
    const EntryIndex total = team().sum(entries_.size);
    for (std::size_t side = 0; side < 2; ++side) {
      if (rules_.is_label[side] && !is_alone)
        sorters_[side]->set_ranks(builder::sort_labels(labels(side), lines_.id_borders[side], *space_));
      if (!rules_.is_label[side]) surveys_[side].merge_across_team(team());
      const std::uint64_t declared = rules_.is_declared[side] ? rules_.limit[side] : 0;
      const std::uint64_t rows = rules_.is_label[side] ? team().sum(labels(side).size())
                                                       : surveys_[side].estimate_rows(declared, total, forces_indices_);
      lines_.tables =
          lines_.tables + memory_of_ids(side_of(side), rows, surveys_[side].largest(), total, team().size());
    }
    plan_memory(lines_, other_, *space_);
    for (std::size_t side = 0; side < 2; ++side) {
      if (rules_.is_label[side]) std::exchange(sorters_[side], nullptr)->renumber(column(side));
    }
  }

  std::string sort_labels(std::size_t side, bool saw_decimal, IdColumn& /*column*/) override {
    std::string cut;
    bool needs_folding = saw_decimal;
    labels(side).for_each([&](std::uint32_t, std::string_view label) {
      if (!data::has_exponent(label)) return;
      needs_folding = true;
      if (cut.empty() && data::is_rounded_number(label)) cut = label;
    });
    for (const std::string& first : team().gather(cut)) {
      if (!first.empty()) return first;
    }
    if (team().any(needs_folding)) fold_labels(lines_, side_of(side), *space_);
    return {};
  }

  std::string dominant_missing_word(std::size_t side, const IdColumn& /*column*/) override {
    const auto is_missing = [](std::string_view id) {
      return data::cell_kind(id) == data::CellKind::kMissingAmongNumbers;
    };
    bool has_words = false;
    labels(side).for_each([&](std::uint32_t, std::string_view label) { has_words = has_words || is_missing(label); });
    if (!team().any(has_words)) return {};
    const NamedIds named(entries_, side_of(side), lines_.id_borders[side], *space_);
    std::vector<EntryIndex> counts(named.ranks().size());
    column(side).for_each([&](std::span<const std::uint32_t> ids) {
      for (const std::uint32_t id : ids) ++counts[named.ranks().rank(id)];
    });
    named.add_up(counts);
    const EntryIndex most = team().max(counts.empty() ? 0 : std::ranges::max(counts));
    std::vector<std::uint32_t> busiest = named.ranks().ids();
    std::erase_if(busiest, [&](std::uint32_t id) { return counts[named.ranks().rank(id)] < most; });
    const std::uint32_t id = team().min(busiest.empty() ? kNoRow : busiest.front());
    if (id != team().max(busiest.empty() ? 0 : busiest.back())) return {};
    const std::string word = lines_.id_text(side_of(side), id);
    return is_missing(word) ? word : std::string();
  }

  void mirror_triangle(int sign, const std::string& file) override {
    data::SeenTriangles seen;
    space_->for_each_batch(entries_.size, [&](EntryIndex first, EntryIndex last) {
      RawRatings both = as_ratings(entries_.read(first, last));
      data::add_mirror_images(both, sign, seen, file);
      const EntryIndex stored = last - first;
      entries_.users.write(entries_.size, std::span(both.users.values).subspan(stored));
      entries_.items.write(entries_.size, std::span(both.items.values).subspan(stored));
      if (!both.values.empty()) entries_.values.write(entries_.size, std::span(both.values).subspan(stored));
      entries_.size += both.size() - stored;
    });
  }

  [[nodiscard]] Lines finish(RawRatings about, const std::string& file, const DateHints& dates) {
    if (rules_.keep_times) {
      const auto pieces = std::bind_front(&Column<std::int64_t>::rewrite, &entries_.times);
      about.read_as.date_order = data::finalize_times(pieces, file, dates, team());
    }
    for (std::size_t side = 0; side < 2; ++side) {
      if (!rules_.is_label[side]) divide_numbers(lines_, side_of(side), *space_);
    }
    lines_.metadata = std::move(about);
    lines_.parsed = entries_.size;
    return std::move(lines_);
  }

 private:
  [[nodiscard]] static Side side_of(std::size_t side) noexcept { return side == 0 ? Side::kUsers : Side::kItems; }
  [[nodiscard]] Column<std::uint32_t>& column(std::size_t side) noexcept { return entries_.ids(side_of(side)); }
  [[nodiscard]] LabelColumn& labels(std::size_t side) noexcept { return lines_.labels(side_of(side)); }
  [[nodiscard]] std::uint64_t table_bytes(std::size_t side) const { return sorters_[side]->table().peak_bytes(); }

  /// Adds the user labels of a chunk as a run, in which consecutive lines of a user share one label.
  void list_users(const data::TextParser& chunk, EntryIndex first, double progress) {
    std::vector<std::string_view> listed;
    listed.reserve(chunk.size());
    std::vector<std::uint32_t> numbers(chunk.size());
    for (std::size_t entry = 0; entry < chunk.size(); ++entry) {
      const std::string_view label = chunk.label(0, entry);
      if (listed.empty() || label != listed.back()) listed_bytes_ += listed.emplace_back(label).size();
      numbers[entry] = static_cast<std::uint32_t>(listed.size() - 1);
    }
    sorters_[0]->add_entries(sorters_[0]->current_run(), chunk.size());
    sorters_[0]->add_run(listed, progress);
    entries_.users.write(first, numbers);
  }

  /// Writes the larger label table to disk if the two tables together exceed their memory limit.
  void make_room_for_labels() {
    const auto are_full = [&] { return table_bytes(0) + table_bytes(1) > space_->label_bytes(); };
    if (!are_full()) return;
    const std::lock_guard lock(tables_mutex_);
    if (!are_full()) return;
    // Use a new pool, because the parser threads are blocked on the lock during the sort.
    ThreadPool sorting(space_->pool().size());
    sorters_[table_bytes(0) >= table_bytes(1) ? 0 : 1]->end_run(sorting);
  }

  Workspace* space_;
  bool forces_indices_;
  data::ParseRules rules_;
  Lines lines_;
  EntryColumns& entries_ = lines_.entries;
  bool lists_users_ = false;
  std::uint64_t listed_bytes_ = 0;
  Lines* other_;
  std::array<std::unique_ptr<LabelSorter>, 2> sorters_;
  // Locked in shared mode to insert into a sorter's hash table, and exclusively to end its run.
  std::shared_mutex tables_mutex_;
  std::mutex mutex_;  // Guards the members below.
  std::array<IdSurvey, 2> surveys_;
  // For the chunk that each thread is parsing, the `LabelSorter` runs in which its user ids and its item ids were
  // numbered.
  std::map<const data::TextParser*, std::array<std::size_t, 2>> runs_of_chunks_;
};

/// Gives `file` the union of the ids on one side of both files, as strings. Replaces the ids in the interactions of
/// both with positions in that union.
void unite_ids(Side side, Lines& file, Lines& more, const Workspace& space) {
  const std::array ranks{file.own_ids(side), more.own_ids(side)};
  LabelColumn all(space);
  for (const auto& [one, own] : {std::pair(&file, &ranks.front()), {&more, &ranks.back()}}) {
    one->labels(side).for_each([&all](std::uint32_t, std::string_view label) { all.append(label); });
    if (one->column(side).is_label) continue;
    for (const std::uint32_t id : own->ids()) all.append(one->column(side).text(id));
  }
  all.flush();
  const std::uint64_t count = all.size();
  IdBorders borders;
  const Column<std::uint32_t> places = sort_labels(all, borders, space);
  replace_ids(file, side, {ranks[0], places.read(0, ranks[0].size())});
  replace_ids(more, side, {ranks[1], places.read(ranks[0].size(), count)});
  file.labels(side) = std::move(all);
  file.borders(side) = std::move(borders);
  file.column(side) = {{}, true, {}, std::nullopt};
}

/// Gives each worker the interactions of its own users if the workspace is spilling. The tables of other users would
/// then take too much memory.
void group_if_spilling(Lines& file) {
  if (file.workspace->is_spilling()) file.send_to_user_owners(file.entries);
}

}  // namespace

Lines::Lines(RawRatings raw, const Workspace& space)
    : workspace(&space), metadata(std::move(raw)), entries(space), own_labels{LabelColumn(space), LabelColumn(space)} {
  entries.append(take_triples(metadata));
  for (const Side side : {Side::kUsers, Side::kItems}) {
    for (const std::string& label : std::exchange(column(side).labels, {})) labels(side).append(label);
    labels(side).flush();
  }
}

RawRatings Lines::release() && {
  RawRatings raw = as_ratings(entries.take(0, entries.size), std::move(metadata));
  labels(Side::kUsers).for_each([&](std::uint32_t, std::string_view id) { raw.users.labels.emplace_back(id); });
  labels(Side::kItems).for_each([&](std::uint32_t, std::string_view id) { raw.items.labels.emplace_back(id); });
  return raw;
}

RowRange Lines::label_numbers(Side side) const {
  const std::uint32_t first = borders(side).range_of(workspace->team().index()).begin;
  return {first, first + static_cast<RowIndex>(labels(side).size())};
}

std::vector<std::string> Lines::id_texts(Side side, const std::vector<std::uint32_t>& numbers) const {
  constexpr std::uint32_t kBlockLabels = 64;
  if (!column(side).is_label)
    return ask_owners(numbers, {}, {}, [&](std::uint32_t number) { return column(side).text(number); });
  const RowRange own = label_numbers(side);
  RowRange cached;
  LabelBlock block;
  return ask_owners(numbers, borders(side), workspace->team(), [&](std::uint32_t number) {
    if (number < cached.begin || number >= cached.end) {
      cached = {number, number + std::min(kBlockLabels, own.end - number)};
      block = labels(side).read(cached.begin - own.begin, cached.end - own.begin);
    }
    return std::string(block[number - cached.begin]);
  });
}

std::vector<std::uint32_t> Lines::find_labels(Side side, const std::vector<std::string>& wanted) const {
  LabelFinder finder(labels(side), label_numbers(side).begin);
  return ask_owners(wanted, borders(side), workspace->team(), std::bind_front(&LabelFinder::find, &finder));
}

NamedIds Lines::named_in(const EntryColumns& some, Side side) const {
  return workspace->team().size() == 1 ? NamedIds() : NamedIds(some, side, borders(side), *workspace);
}

data::ColumnHashes Lines::hashes(Side side, const NamedIds& named) const {
  std::vector<std::uint64_t> own = large_array<std::uint64_t>(labels(side).size());
  labels(side).for_each([&own](std::uint32_t rank, std::string_view id) { own[rank] = data::hash_of_id(id); });
  if (workspace->team().size() == 1 || !column(side).is_label) return {column(side), std::move(own)};
  const std::uint32_t first = label_numbers(side).begin;
  return {column(side), named.fetch([&](std::uint32_t id) { return own[id - first]; }), named.ranks()};
}

IdRanks Lines::own_ids(Side side) const {
  if (column(side).is_label) return IdRanks::of_range(label_numbers(side));
  return IdRanks::of_ascending(NamedIds(entries, side, borders(side), *workspace).own_ids(), workspace->pool());
}

Lines lines_of_first_worker(RawRatings raw, const Workspace& space) {
  const data::Team& team = space.team();
  if (team.index() > 0) (void)take_triples(raw);
  for (IdColumn* column : {&raw.users, &raw.items}) {
    if (team.index() > 0) column->labels.clear();
    column->is_label = team.gather(column->is_label ? 1 : 0).front() != 0;
    column->first_index = team.gather(column->first_index).front();
  }
  return {std::move(raw), space};
}

Lines read_lines(const std::filesystem::path& path, ReadOptions options, Workspace& space, Lines* other) {
  if (!space.is_limited() || !can_be_spilled(path, options.format))
    return lines_of_first_worker(read_ratings(path, options, space.pool()), space);
  options.chunk_bytes = std::min(options.chunk_bytes, space.chunk_bytes());
  LineSink sink(other, options.forces_indices, space);
  Lines lines = sink.finish(data::read_text(path, options, sink, space.pool()), path.string(), options.dates);
  group_if_spilling(lines);
  if (other != nullptr) group_if_spilling(*other);
  release_freed_memory();
  return lines;
}

// A stored string id is its position among the sorted ids, so the ids are divided by position, without comparing
// strings.
Lines read_lines(const prepared::StoredLines& source, Workspace& space) {
  if (!space.is_limited()) return {source.read_all(), space};
  const data::Team& team = space.team();
  Lines file(source.metadata, space);
  std::array<IdSurvey, 2> surveys;
  source.for_each_batch([&](RawRatings batch) {
    space.throw_if_stopped();
    surveys[0].add(batch.users.values);
    surveys[1].add(batch.items.values);
    space.make_room(file.entries.size + batch.size(), 0);
    file.entries.append(take_triples(batch));
  });
  const EntryIndex entries = team.sum(file.entries.size);
  for (const Side side : {Side::kUsers, Side::kItems}) {
    IdSurvey& survey = surveys[side == Side::kUsers ? 0 : 1];
    survey.merge_across_team(team);
    const RowIndex shape = side == Side::kUsers ? file.metadata.shape_users : file.metadata.shape_items;
    file.tables =
        file.tables + memory_of_ids(side, survey.estimate_rows(shape, entries), survey.largest(), entries, team.size());
  }
  plan_memory(file, nullptr, space);
  for (const Side side : {Side::kUsers, Side::kItems}) {
    divide_numbers(file, side, space);
    if (!file.column(side).is_label) continue;
    LabelColumn& labels = file.labels(side);
    IdBorders& borders = file.borders(side);
    source.for_each_label(side, borders.range_of(team.index()), [&labels](std::string_view id) { labels.append(id); });
    labels.flush();
    borders.labels = file.id_texts(side, borders.numbers);
  }
  group_if_spilling(file);
  return file;
}

void append_lines(Lines& file, Lines more, Workspace& space) {
  const data::Team& team = space.team();
  for (const Side side : {Side::kItems, Side::kUsers}) {
    const IdColumn& first = file.column(side);
    if (first.is_label || more.column(side).is_label || first.first_index != more.column(side).first_index)
      unite_ids(side, file, more, space);
  }
  // The added lines of a user must follow all others, so these cannot stay on several workers.
  file.send_to_user_owners(file.entries);
  file.send_to_user_owners(more.entries);
  RawRatings& about = file.metadata;
  about.first_never_held_out = std::min(about.first_never_held_out, file.entries.size);
  const bool has_values = team.any(file.entries.values.exists()) && team.any(more.entries.values.exists());
  const bool has_times = team.any(file.entries.times.exists()) && team.any(more.entries.times.exists());
  file.entries.append(std::move(more.entries), space);
  if (!has_values) file.entries.values.discard();
  if (!has_times) file.entries.times.discard();
  about.shape_users = std::max(about.shape_users, more.metadata.shape_users);
  about.shape_items = std::max(about.shape_items, more.metadata.shape_items);
  about.lines += more.metadata.lines;
  about.bytes += more.metadata.bytes;
  file.tables = file.tables + more.tables;
  plan_memory(file, nullptr, space);
}

bool has_repeats(Lines& file) {
  const Workspace& space = *file.workspace;
  EntryColumns& entries = file.entries;
  file.send_to_user_owners(entries);
  Buckets users = bucket_by_user(entries, space);
  bool has_some = false;
  for (std::size_t bucket = 0; bucket < users.size() && !has_some; ++bucket) {
    RawRatings batch = as_ratings(users.take(bucket));
    has_some = std::ranges::count(mark_replaced_entries(batch, space.pool()), Part::kDropped) > 0;
    if (!space.is_spilling()) entries.append(take_triples(batch));
  }
  return space.team().any(has_some);
}

}  // namespace concerto::builder

void concerto::append(RawRatings& ratings, RawRatings more) {
  ThreadPool pool(1);
  builder::Workspace space(pool);
  builder::Lines all(std::move(ratings), space);
  builder::append_lines(all, {std::move(more), space}, space);
  ratings = std::move(all).release();
}
