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

  /// Returns the estimated memory for the ids on one of `owners` workers that divide the ids among them. The estimate
  /// includes rows for indices that occur in none of the `entries` interactions, and covers at least `declared` rows.
  [[nodiscard]] IdMemory estimate_memory(std::uint64_t declared, EntryIndex entries, bool forces_indices = false,
                                         std::size_t owners = 1) const noexcept {
    const std::uint64_t seen = distinct();
    const std::uint64_t indices = std::uint64_t{largest_} + 1;
    const bool are_indices = forces_indices ? !is_implausible_row_count(indices, entries)
                                            : smallest_ == 0 && !are_sparse_ids(indices, seen + seen / 10);
    const std::uint64_t rows = std::max({seen, declared, are_indices ? indices : 0});
    return IdMemory::for_worker(rows / owners, rows) + IdMemory{0, IdRanks::most_bytes_of_bits(largest_)};
  }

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

/// Merges different spellings of the same whole number, such as "17" and "17.0", by rewriting the labels in `lines`.
/// The ids that exist are divided among `team` by `borders`, and `own` holds this worker's sorted ones. Returns whether
/// any label changed on any worker.
bool fold_labels(LabelColumn& lines, const LabelColumn& own, const IdBorders& borders, const data::Team& team,
                 const Workspace& space) {
  bool has_other_labels = false;
  own.for_each([&](std::uint32_t, std::string_view label) {
    has_other_labels = has_other_labels || data::integer_text(label).empty();
  });
  const bool are_all_whole = !team.any(has_other_labels);
  LabelFinder finder(own);
  LabelColumn folded(space);
  bool has_changed = false;
  const std::uint64_t step = lines.labels_per_block(8 * space.message_size());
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

/// Plans the memory for `file` and `other`, which may be null, and moves both to disk if they do not fit.
void plan_memory(Lines& file, Lines* other, Workspace& space) {
  const std::uint64_t labels = file.user_labels.size() + file.item_labels.size();
  file.tables.label_bytes =  // Sorting and the id maps each take a copy.
      3 * (file.user_labels.text_bytes() + file.item_labels.text_bytes() + labels * sizeof(std::uint64_t));
  space.plan_memory(other != nullptr ? file.tables + other->tables : file.tables,
                    file.entries.size + (other != nullptr ? other->entries.size : 0));
  for (Lines* one : {&file, other}) {
    if (one == nullptr) continue;
    one->entries.settle();
    one->user_labels.settle();
    one->item_labels.settle();
  }
}

/// Collects the parsed chunks within a budget. With several workers, a user's string id is not numbered by the worker
/// that parses it, but is sent to the user's owner along with the line.
class LineSink final : public data::EntrySink {
 public:
  LineSink(Lines* other, bool forces_indices, Workspace& space)
      : space_(&space), forces_indices_(forces_indices), lines_({}, space), other_(other) {}

  [[nodiscard]] data::Team team() const override { return space_->team(); }

  void begin(const data::ParseRules& rules) override {
    rules_ = rules;
    lines_ = Lines({}, *space_);
    surveys_ = {};
    parsed_.reset();
    if (rules.is_label[0] && team().size() > 1)
      parsed_.emplace(ParsedShare{EntryColumns(*space_), LabelColumn(*space_)});
    for (auto& sorter : sorters_) sorter = std::make_unique<LabelSorter>(*space_);
  }

  void number_labels(data::TextParser& chunk) override {
    std::array<IdSurvey, 2> own;
    std::array<std::size_t, 2> runs{};
    for (std::size_t side = parsed_ ? 1 : 0; side < 2; ++side) {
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

  void append(const data::TextParser& chunk, double /*progress*/) override {
    space_->throw_if_stopped();
    const EntryIndex first = std::exchange(entries_.size, entries_.size + chunk.size());
    space_->make_room(entries_.size,
                      2 * (table_bytes(0) + table_bytes(1)) + (parsed_ ? 2 * parsed_->users.text_bytes() : 0));
    for (std::size_t side = parsed_ ? 1 : 0; side < 2; ++side)
      column(side).write(first, {chunk.ids(side), chunk.size()});
    for (std::size_t entry = 0; parsed_ && entry < chunk.size(); ++entry) parsed_->users.append(chunk.label(0, entry));
    if (rules_.layout.has_values()) entries_.values.write(first, {chunk.values(), chunk.size()});
    if (rules_.keep_times) entries_.times.write(first, {chunk.times(), chunk.size()});
    const std::lock_guard lock(mutex_);
    for (std::size_t side = 0; side < 2; ++side)
      sorters_[side]->add_entries(runs_of_chunks_[&chunk][side], chunk.size());
  }

  void end() override {
    lines_.parsed = entries_.size;
    total_ = team().sum(entries_.size);
    std::optional<LabelColumn> own_items;
    for (std::size_t side = 0; side < 2; ++side) {
      if (!rules_.is_label[side]) {
        surveys_[side].merge_across_team(team());
      } else if (side == 1 || !parsed_) {
        labels(side) = sorters_[side]->merge();
        if (team().size() > 1) own_items = std::exchange(labels(side), unite_labels(labels(side), *space_));
      }
    }
    plan_memory();
    for (std::size_t side = parsed_ ? 1 : 0; side < 2; ++side) {
      if (rules_.is_label[side]) std::exchange(sorters_[side], nullptr)->renumber(column(side));
    }
    if (own_items) renumber(1, locate_labels(labels(1), *own_items));
    if (!parsed_) return;
    parsed_->users.flush();
    parsed_->entries = std::exchange(entries_, EntryColumns(*space_));
    send_lines_to_owners();
  }

  std::string sort_labels(std::size_t side, bool saw_decimal, IdColumn& /*column*/) override {
    std::string cut;
    bool needs_folding = saw_decimal;
    labels(side).for_each(
        [&](std::uint32_t, std::string_view label) {
          if (!data::has_exponent(label)) return;
          needs_folding = true;
          if (cut.empty() && data::is_rounded_number(label)) cut = label;
        },
        space_->replica_team(side_of(side)).share());
    for (const std::string& first : team().gather(cut)) {
      if (!first.empty()) return first;
    }
    if (team().any(needs_folding)) {
      if (side == 1 || !parsed_) {
        if (fold_labels(labels(side), labels(side), {}, {}, *space_))
          renumber(side, builder::sort_labels(labels(side), *space_));
      } else if (fold_labels(parsed_->users, labels(0), lines_.borders, team(), *space_)) {
        send_lines_to_owners();  // A respelled id may belong to another worker.
      }
    }
    parsed_.reset();
    return {};
  }

  std::string dominant_missing_word(std::size_t side, const IdColumn& /*column*/) override {
    const data::Team owners = space_->partition_team(side_of(side));
    std::map<RowIndex, std::string> words;
    labels(side).for_each([&](std::uint32_t rank, std::string_view label) {
      if (data::cell_kind(label) == data::CellKind::kMissingAmongNumbers) words.emplace(rank, label);
    });
    if (!owners.any(!words.empty())) return {};
    KeyCounts counts(static_cast<RowIndex>(labels(side).size()));
    counts.count(entries_, side_of(side), IdRanks::all_below(counts.size()), 0, *space_);
    counts.merge_across_team(space_->replica_team(side_of(side)));
    const EntryIndex most = owners.max(counts.largest());
    std::string word;
    std::uint64_t ties = 0;
    for (RowIndex rank = 0; rank < counts.size(); ++rank) {
      if (counts[rank] == most && ties++ == 0) word = words[rank];
    }
    return owners.sum(ties) == 1 ? std::ranges::max(owners.gather(word)) : std::string();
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
    if (!rules_.is_label[0]) lines_.borders = send_to_user_owners(entries_, *space_);
    lines_.metadata = std::move(about);
    return std::move(lines_);
  }

 private:
  /// This worker's share of the file, before the lines are sent to the owners of their users.
  struct ParsedShare {
    EntryColumns entries;
    LabelColumn users;
  };

  [[nodiscard]] static Side side_of(std::size_t side) noexcept { return side == 0 ? Side::kUsers : Side::kItems; }
  [[nodiscard]] Column<std::uint32_t>& column(std::size_t side) noexcept { return entries_.ids(side_of(side)); }
  [[nodiscard]] LabelColumn& labels(std::size_t side) noexcept { return lines_.labels(side_of(side)); }
  [[nodiscard]] std::uint64_t table_bytes(std::size_t side) const { return sorters_[side]->table().peak_bytes(); }

  void plan_memory() {
    lines_.tables = {};
    for (std::size_t side = 0; side < 2; ++side) {
      const data::Team owners = space_->partition_team(side_of(side));
      const std::uint64_t declared = rules_.is_declared[side] ? rules_.limit[side] : 0;
      const std::uint64_t most = owners.max(labels(side).size());
      lines_.tables =
          lines_.tables + (rules_.is_label[side]
                               ? IdMemory::for_worker(most, owners.sum(labels(side).size()))
                               : surveys_[side].estimate_memory(declared, total_, forces_indices_, owners.size()));
    }
    builder::plan_memory(lines_, other_, *space_);
  }

  void send_lines_to_owners() {
    entries_.clear();
    OwnInteractions own = send_to_user_owners(parsed_->entries, parsed_->users, *space_);
    if (team().sum(own.labels.size()) >= kMaxRows) throw data::too_many_labels();
    entries_ = std::move(own.entries);
    labels(0) = std::move(own.labels);
    lines_.borders = std::move(own.borders);
    plan_memory();
  }

  void renumber(std::size_t side, const std::vector<std::uint32_t>& ranks) {
    column(side).transform(0, entries_.size, [&ranks](std::uint32_t id) { return ranks[id]; });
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
  std::optional<ParsedShare> parsed_;
  EntryIndex total_ = 0;  // The number of interactions across all workers.
  Lines* other_;
  std::array<std::unique_ptr<LabelSorter>, 2> sorters_;
  // Locked in shared mode to insert into a sorter's hash table, and exclusively to write that table to disk as a sorted
  // run.
  std::shared_mutex tables_mutex_;
  std::mutex mutex_;  // Guards the members below.
  std::array<IdSurvey, 2> surveys_;
  // For the chunk that each thread is parsing, the `LabelSorter` runs in which its user ids and its item ids were
  // numbered.
  std::map<const data::TextParser*, std::array<std::size_t, 2>> runs_of_chunks_;
};

/// Converts integer user ids to strings if necessary, and sends the interactions to the owners of their users.
void send_with_string_ids(Lines& file, const IdBorders* borders, const Workspace& space) {
  IdColumn& users = file.metadata.users;
  const LabelBlock labels = users.is_label ? file.user_labels.read(0, file.user_labels.size()) : LabelBlock();
  LabelColumn of_lines(space);
  space.for_each_batch(file.entries.size, [&](EntryIndex begin, EntryIndex end) {
    for (const std::uint32_t user : file.entries.users.read(begin, end))
      users.is_label ? of_lines.append(labels[user]) : of_lines.append(users.text(user));
  });
  of_lines.flush();
  OwnInteractions own = send_to_user_owners(file.entries, of_lines, space, borders);
  file.entries = std::move(own.entries);
  file.user_labels = std::move(own.labels);
  file.borders = std::move(own.borders);
  users = {{}, true, {}, std::nullopt};
}

/// Gives `file` the union of this worker's ids on one side of both files, as strings. Replaces the ids in the
/// interactions of both with positions in that union.
void unite_ids(Side side, Lines& file, Lines& more, const Workspace& space) {
  LabelColumn all(space);
  std::vector<IdRanks> ranks;
  for (const Lines* one : {&file, &more}) {
    if (one->column(side).is_label) {
      ranks.push_back(IdRanks::all_below(static_cast<RowIndex>(one->labels(side).size())));
      one->labels(side).for_each_block([&all](std::uint64_t, const LabelBlock& block) { all.append(block); });
    } else {
      ranks.push_back(IdRanks::of_ascending(distinct_ids(one->entries, side, space, space.team()), space.pool()));
      for (const std::uint32_t id : ranks.back().ids()) all.append(one->column(side).text(id));
    }
  }
  all.flush();
  const std::vector<std::uint32_t> places = sort_labels(all, space);
  file.entries.ids(side).transform(0, file.entries.size, [&](std::uint32_t id) { return places[ranks[0].rank(id)]; });
  more.entries.ids(side).transform(0, more.entries.size,
                                   [&](std::uint32_t id) { return places[ranks[0].size() + ranks[1].rank(id)]; });
  file.labels(side) = std::move(all);
  file.column(side) = {{}, true, {}, std::nullopt};
}

}  // namespace

Lines::Lines(RawRatings raw, const Workspace& space)
    : metadata(std::move(raw)), entries(space), user_labels(space), item_labels(space) {
  entries.append(take_triples(metadata));
  for (const Side side : {Side::kUsers, Side::kItems}) {
    for (const std::string& label : std::exchange(column(side).labels, {})) labels(side).append(label);
    labels(side).flush();
  }
}

RawRatings Lines::release() && {
  RawRatings raw = as_ratings(entries.take(0, entries.size), std::move(metadata));
  user_labels.for_each([&](std::uint32_t, std::string_view id) { raw.users.labels.emplace_back(id); });
  item_labels.for_each([&](std::uint32_t, std::string_view id) { raw.items.labels.emplace_back(id); });
  return raw;
}

std::string Lines::id_text(Side side, std::uint32_t value) const {
  return column(side).is_label ? labels(side).at(value) : column(side).text(value);
}

data::ColumnHashes Lines::hashes(Side side) const {
  std::vector<std::uint64_t> all = large_array<std::uint64_t>(labels(side).size());
  labels(side).for_each([&all](std::uint32_t rank, std::string_view id) { all[rank] = data::hash_of_id(id); });
  return {column(side), std::move(all)};
}

Lines lines_of_first_worker(RawRatings raw, const Workspace& space) {
  if (space.team().index() > 0) {
    (void)take_triples(raw);
    raw.users.labels.clear();
  }
  return {std::move(raw), space};
}

Lines read_lines(const std::filesystem::path& path, ReadOptions options, Workspace& space, Lines* other) {
  if (!space.is_limited() || !can_be_spilled(path, options.format))
    return lines_of_first_worker(read_ratings(path, options, space.pool()), space);
  options.chunk_bytes = std::min(options.chunk_bytes, space.chunk_bytes());
  LineSink sink(other, options.forces_indices, space);
  Lines lines = sink.finish(data::read_text(path, options, sink, space.pool()), path.string(), options.dates);
  release_freed_memory();
  return lines;
}

// A stored string id is its position among the sorted ids, so interactions are assigned to workers by position, without
// comparing strings.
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
  for (IdSurvey& survey : surveys) survey.merge_across_team(team);
  file.tables = surveys[0].estimate_memory(file.metadata.shape_users, entries, false, team.size()) +
                surveys[1].estimate_memory(file.metadata.shape_items, entries);
  plan_memory(file, nullptr, space);
  file.borders = send_to_user_owners(file.entries, space);

  const auto copy_labels = [&source](Side side, RowRange places, LabelColumn& labels) {
    source.for_each_label(side, places, [&labels](std::string_view label) { labels.append(label); });
    labels.flush();
  };
  if (file.metadata.items.is_label) copy_labels(Side::kItems, {0, kNoRow}, file.item_labels);
  if (!file.metadata.users.is_label) return file;
  const RowRange own = file.borders.id_range_of(team.index(), kNoRow);
  copy_labels(Side::kUsers, own, file.user_labels);
  file.entries.users.transform(0, file.entries.size, [own](std::uint32_t id) { return id - own.begin; });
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

void append_lines(Lines& file, Lines more, Workspace& space) {
  const data::Team& team = space.team();
  for (const Side side : {Side::kItems, Side::kUsers}) {
    const IdColumn& first = file.column(side);
    if (!first.is_label && !more.column(side).is_label && first.first_index == more.column(side).first_index) {
      if (side == Side::kUsers) send_to_user_owners(more.entries, space, &file.borders);
      continue;
    }
    if (space.partition_team(side).size() > 1) {
      if (!first.is_label) send_with_string_ids(file, nullptr, space);
      send_with_string_ids(more, &file.borders, space);
    }
    unite_ids(side, file, more, space);
  }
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

bool has_repeats(EntryColumns& entries, const Workspace& space) {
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
