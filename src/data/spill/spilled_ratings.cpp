// The sink that writes chunks to files and sorts their labels on disk.
#include "data/spill/spilled_ratings.hpp"

#include <array>
#include <map>
#include <memory>
#include <mutex>
#include <shared_mutex>
#include <utility>

#include "data/parser/entry_sink.hpp"
#include "data/parser/text_reader.hpp"
#include "data/spill/census.hpp"
#include "data/spill/id_survey.hpp"
#include "data/spill/label_folding.hpp"
#include "data/spill/label_sorter.hpp"
#include "data/spill/label_union.hpp"
#include "data/text/ids.hpp"
#include "data/text/missing.hpp"
#include "data/text/times.hpp"

namespace concerto::spill {
namespace {

class FileSink final : public data::EntrySink {
 public:
  FileSink(const SpilledRatings* other, bool forces_indices, Workspace& space)
      : space_(&space),
        forces_indices_(forces_indices),
        file_(space.place()),
        labels_{LabelFile(space.place()), LabelFile(space.place())},
        other_tables_(other != nullptr ? other->tables : IdTables{}),
        other_entries_(other != nullptr ? other->entries.size : 0) {}

  [[nodiscard]] data::Team team() const override { return space_->team(); }

  void begin(const data::ParseRules& rules) override {
    rules_ = rules;
    file_.clear();
    surveys_ = {};
    for (std::size_t side = 0; side < 2; ++side) {
      labels_[side] = LabelFile(space_->place());
      sorters_[side] = std::make_unique<LabelSorter>(*space_);
    }
  }

  void take_ids(data::TextParser& chunk) override {
    std::array<IdSurvey, 2> own;
    std::array<std::size_t, 2> runs{};
    for (std::size_t side = 0; side < 2; ++side) {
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
    space_->end_if_stopped();
    const EntryIndex first = std::exchange(file_.size, file_.size + chunk.size());
    for (std::size_t side = 0; side < 2; ++side) column(side).write(first, {chunk.ids(side), chunk.size()});
    if (rules_.layout.has_values()) file_.values.write(first, {chunk.values(), chunk.size()});
    if (rules_.keep_times) file_.times.write(first, {chunk.times(), chunk.size()});
    const std::lock_guard lock(mutex_);
    for (std::size_t side = 0; side < 2; ++side)
      sorters_[side]->add_entries(runs_of_chunks_[&chunk][side], chunk.size());
  }

  void end() override {
    tables_ = {};
    const EntryIndex entries = team().sum(file_.size);
    for (std::size_t side = 0; side < 2; ++side) {
      if (rules_.is_label[side]) {
        labels_[side] = sorters_[side]->merge();
        if (team().size() > 1)
          own_labels_.insert_or_assign(side, std::exchange(labels_[side], unite_labels(labels_[side], *space_)));
        tables_ = tables_ + IdTables{labels_[side].size(), labels_[side].size() * kBytesOfId};
      } else {
        const std::uint64_t declared = rules_.is_declared[side] ? rules_.limit[side] : 0;
        for (const IdSurvey& survey : team().gather(surveys_[side])) surveys_[side].add(survey);
        tables_ = tables_ + surveys_[side].tables(declared, entries, forces_indices_);
      }
    }
    space_->plan(tables_ + other_tables_, entries + team().sum(other_entries_));
  }

  std::string sort_labels(std::size_t side, bool saw_decimal, IdColumn& /*column*/) override {
    std::string cut;
    bool needs_folding = saw_decimal;
    labels_[side].for_each(
        [&](std::uint32_t, std::string_view label) {
          if (!data::has_exponent(label)) return;
          needs_folding = true;
          if (cut.empty() && data::is_cut_number(label)) cut = label;
        },
        team().share());
    for (const std::string& first : team().gather(cut)) {
      if (!first.empty()) return first;
    }
    const auto renumber = [&](EntryIndex begin, EntryIndex end, std::span<const std::uint32_t> ranks) {
      space_->batches_in_lanes(end - begin, [&](EntryIndex first, EntryIndex last) {
        std::vector<std::uint32_t> ids = column(side).read(begin + first, begin + last);
        for (std::uint32_t& id : ids) id = ranks[id];
        column(side).write(begin + first, ids);
        return Workspace::InTurn();
      });
    };
    std::exchange(sorters_[side], nullptr)->for_each_range(renumber);
    if (const auto own = own_labels_.extract(side)) renumber(0, file_.size, positions_in(labels_[side], own.mapped()));
    if (team().any(needs_folding)) renumber(0, file_.size, fold_labels(labels_[side], *space_));
    return {};
  }

  std::string busiest_word(std::size_t side, const IdColumn& /*column*/) override {
    std::map<RowIndex, std::string> words;
    labels_[side].for_each([&](std::uint32_t rank, std::string_view label) {
      if (data::cell_kind(label) == data::CellKind::kMissingOfNumbers) words.emplace(rank, label);
    });
    if (words.empty()) return {};
    const IdRanks all = IdRanks::all_below(static_cast<RowIndex>(labels_[side].size()));
    const KeyCounts counts = count_ids(column(side), file_.size, all, *space_);
    RowIndex busiest = 0;
    bool is_alone = true;
    for (RowIndex rank = 1; rank < counts.size(); ++rank) {
      if (counts[rank] < counts[busiest]) continue;
      is_alone = counts[rank] > counts[busiest];
      busiest = rank;
    }
    return is_alone ? words[busiest] : std::string();
  }

  void mirror(int sign, const std::string& file) override {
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
    if (rules_.keep_times) data::settle_times(std::bind_front(&FileSink::rewrite_times, this), file, {}, team());
    return {std::move(about), std::move(file_), std::move(labels_[0]), std::move(labels_[1]), tables_};
  }

 private:
  [[nodiscard]] Column<std::uint32_t>& column(std::size_t side) noexcept {
    return side == 0 ? file_.users : file_.items;
  }

  void rewrite_times(const std::function<void(std::span<std::int64_t>)>& change) {
    space_->for_each_batch(file_.size, [&](EntryIndex begin, EntryIndex end) {
      std::vector<std::int64_t> times = file_.times.read(begin, end);
      change(times);
      file_.times.write(begin, times);
    });
  }

  /// If the tables of labels are full, writes the larger one to disk.
  void make_room_for_labels() {
    const auto bytes_of = [this](std::size_t side) { return sorters_[side]->table().peak_bytes(); };
    const auto are_full = [&] { return bytes_of(0) + bytes_of(1) > space_->label_bytes(); };
    if (!are_full()) return;
    const std::lock_guard lock(tables_mutex_);
    if (!are_full()) return;
    ThreadPool sorting(space_->pool().size());  // The threads that parse wait for the lock meanwhile.
    sorters_[bytes_of(0) >= bytes_of(1) ? 0 : 1]->end_run(sorting);
  }

  Workspace* space_;
  bool forces_indices_;
  data::ParseRules rules_;
  EntryFile file_;
  std::array<LabelFile, 2> labels_;
  std::map<std::size_t, LabelFile> own_labels_;  // by side: those of this member's share, if there are other members
  IdTables tables_;
  IdTables other_tables_;
  EntryIndex other_entries_;
  std::array<std::unique_ptr<LabelSorter>, 2> sorters_;
  std::shared_mutex tables_mutex_;  // shared to fill the tables of the sorters, and exclusive to end a run
  std::mutex mutex_;                // guards the rest
  std::array<IdSurvey, 2> surveys_;
  std::map<const data::TextParser*, std::array<std::size_t, 2>> runs_of_chunks_;  // that numbered each thread's chunk
};

}  // namespace

std::string SpilledRatings::id_text(Side side, std::uint32_t value) const {
  return column(side).is_label ? std::string(labels(side).read(value, value + 1)[0]) : column(side).text(value);
}

SpilledRatings read_spilled(const std::filesystem::path& path, ReadOptions options, const SpilledRatings* other,
                            Workspace& space) {
  options.chunk_bytes = std::min(options.chunk_bytes, space.chunk_bytes());
  FileSink sink(other, options.forces_indices, space);
  return sink.finish(data::read_text(path, options, sink, space.pool()), path.string());
}

}  // namespace concerto::spill
