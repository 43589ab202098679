// All runs are merged in one pass, with a heap of cursors.
#include "data/spill/label_sorter.hpp"

#include <algorithm>
#include <string>

#include "base/system/pages.hpp"

namespace concerto::spill {

/// Reads one run in blocks, and writes the ranks that its labels get.
class LabelSorter::Cursor {
 public:
  Cursor(LabelSorter& sorter, const Run& run, std::uint64_t block_labels)
      : sorter_(&sorter), begin_(run.first_label), end_(run.end_label), block_labels_(block_labels) {
    read_block();
  }

  [[nodiscard]] std::string_view label() const noexcept { return label_; }
  /// Gives the current label its rank and moves on. Returns false at the end of the run.
  bool advance(std::uint32_t rank) {
    ranks_.push_back(rank);
    if (ranks_.size() < block_.size()) {
      label_ = block_[ranks_.size()];
      return true;
    }
    sorter_->ranks_.write(begin_, ranks_);
    begin_ += ranks_.size();
    ranks_.clear();
    if (begin_ == end_) return false;
    read_block();
    return true;
  }

 private:
  void read_block() {
    sorter_->space_->throw_if_stopped();
    block_ = sorter_->labels_.read(begin_, std::min(end_, begin_ + block_labels_));
    label_ = block_[0];
  }

  LabelSorter* sorter_;
  std::uint64_t begin_;  // The start of `block_` in the sorter's labels.
  std::uint64_t end_;    // The end of the run in the sorter's labels.
  std::uint64_t block_labels_;
  LabelBlock block_;
  std::string_view label_;
  std::vector<std::uint32_t> ranks_;
};

void LabelSorter::end_run(ThreadPool& pool) {
  Run run{labels_.size(), 0, runs_.empty() ? 0 : runs_.back().end_number, 0};
  {
    std::vector<std::uint32_t> places;
    for (const std::string& label : table_.take_sorted(places, pool)) labels_.append(label);
    places_.write(run.first_number, places);
    run.end_label = labels_.size();
    run.end_number = run.first_number + places.size();
  }
  runs_.push_back(run);
  release_freed_memory();
}

void LabelSorter::add_run(const LabelBlock& block) {
  const std::uint64_t numbers = runs_.empty() ? 0 : runs_.back().end_number;
  runs_.push_back({labels_.size(), labels_.size() + block.size(), numbers, numbers});
  labels_.append(block);
}

void LabelSorter::add_entries(std::size_t run, EntryIndex count, std::optional<EntryIndex> first) {
  const EntryIndex begin = first.value_or(ranges_.empty() ? 0 : ranges_.back().end);
  if (ranges_.empty() || ranges_.back().run != run || ranges_.back().end != begin)
    ranges_.push_back({run, begin, begin});
  ranges_.back().end += count;
}

LabelFile LabelSorter::merge() {
  constexpr std::uint64_t kMostBlockBytes = std::uint64_t{256} << 10U;
  end_run(space_->pool());
  labels_.flush();
  const std::uint64_t block_labels =
      labels_.labels_per_block(std::min(kMostBlockBytes, space_->label_bytes() / 2 / runs_.size()));
  std::vector<Cursor> cursors;
  cursors.reserve(runs_.size());
  std::vector<Cursor*> heap;
  for (const Run& run : runs_) {
    if (run.first_label < run.end_label) heap.push_back(&cursors.emplace_back(*this, run, block_labels));
  }
  const auto is_later = [](const Cursor* one, const Cursor* other) { return one->label() > other->label(); };
  std::ranges::make_heap(heap, is_later);
  LabelFile distinct(space_->spill_location());
  std::string last;
  while (!heap.empty()) {
    std::ranges::pop_heap(heap, is_later);
    Cursor& first = *heap.back();
    if (distinct.size() == 0 || first.label() != last) {
      if (distinct.size() + 1 >= kMaxRows) throw data::too_many_labels();
      last = first.label();
      distinct.append(last);
    }
    if (first.advance(static_cast<std::uint32_t>(distinct.size() - 1))) {
      std::ranges::push_heap(heap, is_later);
    } else {
      heap.pop_back();
    }
  }
  distinct.flush();
  labels_ = LabelFile(space_->spill_location());
  return distinct;
}

void LabelSorter::for_each_range(
    const std::function<void(EntryIndex, EntryIndex, std::span<const std::uint32_t>)>& visit) {
  std::ranges::sort(ranges_, {}, [](const Range& range) { return std::pair(range.run, range.begin); });
  for (auto range = ranges_.begin(); range != ranges_.end();) {
    const std::size_t number = range->run;
    const Run& run = runs_[number];
    const std::vector<std::uint32_t> by_place = ranks_.read(run.first_label, run.end_label);
    std::vector<std::uint32_t> ranks = places_.read(run.first_number, run.end_number);
    for (std::uint32_t& rank : ranks) rank = by_place[rank];
    while (range != ranges_.end() && range->run == number) {
      Range joined = *range++;
      while (range != ranges_.end() && range->run == number && range->begin == joined.end) joined.end = range++->end;
      visit(joined.begin, joined.end, ranks);
    }
  }
}

void LabelSorter::renumber(Column<std::uint32_t>& column) {
  for_each_range([&](EntryIndex begin, EntryIndex end, std::span<const std::uint32_t> ranks) {
    transform_column(column, begin, end, *space_, [ranks](std::uint32_t number) { return ranks[number]; });
  });
}

}  // namespace concerto::spill
