// Implements the `EntrySink` that writes parsed chunks to files and sorts their string ids on disk. With several
// workers, a user's string id is not numbered by the worker that parses it, but is sent to the user's owner along with
// the line.
#include "data/spill/spilled_ratings.hpp"

#include <array>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <shared_mutex>
#include <string>
#include <utility>
#include <vector>

#include "base/system/pages.hpp"
#include "data/build/id_ranks.hpp"
#include "data/spill/buckets.hpp"
#include "data/spill/id_counts.hpp"
#include "data/spill/id_survey.hpp"
#include "data/spill/label_sorter.hpp"
#include "data/spill/label_union.hpp"
#include "data/spill/user_ranges.hpp"
#include "table/labels/label_list.hpp"
#include "table/parser/entry_sink.hpp"
#include "table/parser/text_reader.hpp"
#include "table/text/ids.hpp"
#include "table/text/missing.hpp"
#include "table/text/times.hpp"

namespace concerto::spill {
namespace {

bool has_only_whole_numbers(const LabelFile& labels) {
  bool are_all_whole = true;
  labels.for_each([&](std::uint32_t, std::string_view label) {
    are_all_whole = are_all_whole && !data::integer_text(label).empty();
  });
  return are_all_whole;
}

/// Merges different spellings of the same whole number, such as "17" and "17.0", as `data::fold_whole_numbers` does in
/// memory. Replaces the sorted `labels` with the sorted result, and returns the new position of each old label.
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

/// Merges different spellings of the same user id, such as "17" and "17.0", when users are divided among the workers by
/// `borders`. `own` holds this worker's sorted ids, and `lines` has the user id of each line that this worker parsed. A
/// respelled id may belong to another worker, so this function rewrites `lines`. Returns whether any line changed on
/// any worker.
bool fold_labels_of_lines(LabelFile& lines, const LabelFile& own, const IdBorders& borders, const Workspace& space) {
  const data::Team& team = space.team();
  const bool are_all_whole = !team.any(!has_only_whole_numbers(own));
  LabelFinder finder(own);
  LabelFile folded(space.spill_location());
  bool has_changed = false;
  const std::uint64_t step = lines.labels_per_block(8 * space.batch_size());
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

class FileSink final : public data::EntrySink {
 public:
  FileSink(const SpilledRatings* other, bool forces_indices, Workspace& space)
      : space_(&space),
        forces_indices_(forces_indices),
        file_(space.spill_location()),
        labels_{LabelFile(space.spill_location()), LabelFile(space.spill_location())},
        other_(other) {}

  [[nodiscard]] data::Team team() const override { return space_->team(); }

  void begin(const data::ParseRules& rules) override {
    rules_ = rules;
    file_.clear();
    surveys_ = {};
    parsed_.reset();
    if (rules.is_label[0] && team().size() > 1)
      parsed_.emplace(ParsedShare{EntryFile(space_->spill_location()), LabelFile(space_->spill_location())});
    for (std::size_t side = 0; side < 2; ++side) {
      labels_[side] = LabelFile(space_->spill_location());
      sorters_[side] = std::make_unique<LabelSorter>(*space_);
    }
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
    const EntryIndex first = std::exchange(file_.size, file_.size + chunk.size());
    for (std::size_t side = parsed_ ? 1 : 0; side < 2; ++side)
      column(side).write(first, {chunk.ids(side), chunk.size()});
    for (std::size_t entry = 0; parsed_ && entry < chunk.size(); ++entry) parsed_->users.append(chunk.label(0, entry));
    if (rules_.layout.has_values()) file_.values.write(first, {chunk.values(), chunk.size()});
    if (rules_.keep_times) file_.times.write(first, {chunk.times(), chunk.size()});
    const std::lock_guard lock(mutex_);
    for (std::size_t side = 0; side < 2; ++side)
      sorters_[side]->add_entries(runs_of_chunks_[&chunk][side], chunk.size());
  }

  void end() override {
    parsed_lines_ = file_.size;
    entries_ = team().sum(file_.size);
    std::optional<LabelFile> own_items;
    for (std::size_t side = 0; side < 2; ++side) {
      if (!rules_.is_label[side]) {
        surveys_[side].merge_across_team(team());
      } else if (side == 1 || !parsed_) {
        labels_[side] = sorters_[side]->merge();
        if (team().size() > 1) own_items = std::exchange(labels_[side], unite_labels(labels_[side], *space_));
      }
    }
    plan_memory();
    for (std::size_t side = parsed_ ? 1 : 0; side < 2; ++side) {
      if (rules_.is_label[side]) std::exchange(sorters_[side], nullptr)->renumber(column(side));
    }
    if (own_items) renumber(1, locate_labels(labels_[1], *own_items));
    if (!parsed_) return;
    parsed_->users.flush();
    parsed_->entries = std::exchange(file_, EntryFile(space_->spill_location()));
    send_lines_to_owners();
  }

  std::string sort_labels(std::size_t side, bool saw_decimal, IdColumn& /*column*/) override {
    std::string cut;
    bool needs_folding = saw_decimal;
    labels_[side].for_each(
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
        renumber(side, fold_labels(labels_[side], *space_));
      } else if (fold_labels_of_lines(parsed_->users, labels_[0], borders_, *space_)) {
        send_lines_to_owners();
      }
    }
    parsed_.reset();
    return {};
  }

  std::string dominant_missing_word(std::size_t side, const IdColumn& /*column*/) override {
    const data::Team owners = space_->partition_team(side_of(side));
    std::map<RowIndex, std::string> words;
    labels_[side].for_each([&](std::uint32_t rank, std::string_view label) {
      if (data::cell_kind(label) == data::CellKind::kMissingAmongNumbers) words.emplace(rank, label);
    });
    if (!owners.any(!words.empty())) return {};
    KeyCounts counts(static_cast<RowIndex>(labels_[side].size()));
    counts.count(column(side), file_.size, IdRanks::all_below(counts.size()), 0, *space_);
    counts.merge_across_team(space_->replica_team(side_of(side)));
    const EntryIndex most = owners.max(max_key_count(counts.size(), [&](RowIndex rank) { return counts[rank]; }));
    std::string word;
    std::uint64_t ties = 0;
    for (RowIndex rank = 0; rank < counts.size(); ++rank) {
      if (counts[rank] == most && ties++ == 0) word = words[rank];
    }
    return owners.sum(ties) == 1 ? std::ranges::max(owners.gather(word)) : std::string();
  }

  void mirror_triangle(int sign, const std::string& file) override {
    data::SeenTriangles seen;
    space_->for_each_batch(file_.size, [&](EntryIndex first, EntryIndex last) {
      RawRatings both = as_ratings(file_.read(first, last));
      data::add_mirror_images(both, sign, seen, file);
      const EntryIndex stored = last - first;
      file_.users.write(file_.size, std::span(both.users.values).subspan(stored));
      file_.items.write(file_.size, std::span(both.items.values).subspan(stored));
      if (!both.values.empty()) file_.values.write(file_.size, std::span(both.values).subspan(stored));
      file_.size += both.size() - stored;
    });
  }

  [[nodiscard]] SpilledRatings finish(RawRatings about, const std::string& file) {
    if (rules_.keep_times) data::finalize_times(std::bind_front(&FileSink::rewrite_times, this), file, {}, team());
    if (!rules_.is_label[0]) borders_ = send_to_user_owners(file_, *space_);
    return {std::move(about), std::move(file_), std::move(labels_[0]), std::move(labels_[1]),
            tables_,          borders_,         parsed_lines_};
  }

 private:
  /// This worker's share of the file, before the lines are sent to the owners of their users.
  struct ParsedShare {
    EntryFile entries;
    LabelFile users;
  };

  [[nodiscard]] static Side side_of(std::size_t side) noexcept { return side == 0 ? Side::kUsers : Side::kItems; }
  [[nodiscard]] Column<std::uint32_t>& column(std::size_t side) noexcept {
    return side == 0 ? file_.users : file_.items;
  }

  void plan_memory() {
    tables_ = {};
    for (std::size_t side = 0; side < 2; ++side) {
      const data::Team owners = space_->partition_team(side_of(side));
      const std::uint64_t declared = rules_.is_declared[side] ? rules_.limit[side] : 0;
      const std::uint64_t most = owners.max(labels_[side].size());
      tables_ = tables_ + (rules_.is_label[side]
                               ? IdMemory::for_worker(most, owners.sum(labels_[side].size()))
                               : surveys_[side].estimate_memory(declared, entries_, forces_indices_, owners.size()));
    }
    plan_memory_for_files(tables_, entries_, other_, *space_);
  }

  void send_lines_to_owners() {
    file_.clear();
    OwnInteractions own = send_to_user_owners(parsed_->entries, parsed_->users, *space_);
    if (team().sum(own.labels.size()) >= kMaxRows) throw data::too_many_labels();
    file_ = std::move(own.entries);
    labels_[0] = std::move(own.labels);
    borders_ = std::move(own.borders);
    plan_memory();
  }

  void renumber(std::size_t side, const std::vector<std::uint32_t>& ranks) {
    transform_column(column(side), 0, file_.size, *space_, [&ranks](std::uint32_t id) { return ranks[id]; });
  }

  void rewrite_times(const std::function<void(std::span<std::int64_t>)>& change) {
    space_->for_each_batch(file_.size, [&](EntryIndex begin, EntryIndex end) {
      std::vector<std::int64_t> times = file_.times.read(begin, end);
      change(times);
      file_.times.write(begin, times);
    });
  }

  /// Writes the larger label table to disk if the two tables together exceed their memory limit.
  void make_room_for_labels() {
    const auto bytes_of = [this](std::size_t side) { return sorters_[side]->table().peak_bytes(); };
    const auto are_full = [&] { return bytes_of(0) + bytes_of(1) > space_->label_bytes(); };
    if (!are_full()) return;
    const std::lock_guard lock(tables_mutex_);
    if (!are_full()) return;
    // Use a new pool, because the parser threads are blocked on the lock during the sort.
    ThreadPool sorting(space_->pool().size());
    sorters_[bytes_of(0) >= bytes_of(1) ? 0 : 1]->end_run(sorting);
  }

  Workspace* space_;
  bool forces_indices_;
  data::ParseRules rules_;
  EntryFile file_;
  std::array<LabelFile, 2> labels_;
  std::optional<ParsedShare> parsed_;
  IdBorders borders_;
  IdMemory tables_;
  EntryIndex parsed_lines_ = 0;
  EntryIndex entries_ = 0;  // The number of interactions across all workers.
  const SpilledRatings* other_;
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

}  // namespace

std::string SpilledRatings::id_text(Side side, std::uint32_t value) const {
  return column(side).is_label ? std::string(labels(side).read(value, value + 1)[0]) : column(side).text(value);
}

data::ColumnHashes SpilledRatings::hashes(Side side) const {
  std::vector<std::uint64_t> all = large_array<std::uint64_t>(labels(side).size());
  labels(side).for_each([&all](std::uint32_t rank, std::string_view id) { all[rank] = data::hash_of_id(id); });
  return {column(side), std::move(all)};
}

void plan_memory_for_files(const IdMemory& tables, EntryIndex entries, const SpilledRatings* other, Workspace& space) {
  if (other == nullptr) return space.plan_memory(tables, entries);
  space.plan_memory(tables + other->tables, entries + space.team().sum(other->entries.size));
}

SpilledRatings read_spilled(const std::filesystem::path& path, ReadOptions options, const SpilledRatings* other,
                            Workspace& space) {
  options.chunk_bytes = std::min(options.chunk_bytes, space.chunk_bytes());
  FileSink sink(other, options.forces_indices, space);
  return sink.finish(data::read_text(path, options, sink, space.pool()), path.string());
}

}  // namespace concerto::spill
