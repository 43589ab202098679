// See labels.hpp. The runs of a sorter are merged in one pass, with a heap of cursors.
#include "data/build/labels.hpp"

#include <ranges>
#include <utility>

#include "base/system/pages.hpp"

namespace concerto::builder {

void LabelColumn::append(std::string_view label) {
  ++size_;
  text_bytes_ += label.size();
  unwritten_.text.insert(unwritten_.text.end(), label.begin(), label.end());
  unwritten_.offsets.push_back(text_bytes_);
  if (unwritten_.text.size() + unwritten_.size() * sizeof(std::uint64_t) >= kBufferBytes) flush();
}

void LabelColumn::flush() {
  offsets_.write(size_ - unwritten_.size(), unwritten_.offsets);
  text_.write(unwritten_.offsets.front(), unwritten_.text);
  unwritten_.offsets.assign(1, text_bytes_);
  unwritten_.text.clear();
}

std::uint64_t LabelColumn::labels_per_block(std::uint64_t bytes) const noexcept {
  return bytes / (sizeof(std::uint64_t) + text_bytes_ / std::max<std::uint64_t>(size_, 1)) + 1;
}

LabelBlock LabelColumn::read(std::uint64_t begin, std::uint64_t end) const {
  LabelBlock block{offsets_.read(begin, end + 1), {}};
  block.text = text_.read(block.offsets.front(), block.offsets.back());
  return block;
}

LabelFinder::LabelFinder(const LabelColumn& labels, std::uint32_t first) : labels_(&labels), first_(first) {
  labels.for_each([this](std::uint32_t position, std::string_view label) {
    if (position % kBlockLabels == 0) firsts_.emplace_back(label);
  });
}

std::uint32_t LabelFinder::find(std::string_view label) {
  // Lookups are mostly in ascending order, so try the next few labels first.
  constexpr std::size_t kNearby = 8;
  for (std::size_t k = next_; k < std::min(block_.size(), next_ + kNearby); ++k) {
    if (block_[k] != label) continue;
    next_ = k + 1;
    return first_ + static_cast<std::uint32_t>(begin_ + k);
  }
  const auto after = std::ranges::upper_bound(firsts_, label, std::less<>{});
  if (after == firsts_.begin()) return kNoRow;
  const std::uint64_t begin = static_cast<std::uint64_t>(after - firsts_.begin() - 1) * kBlockLabels;
  if (block_.size() == 0 || begin != begin_) {
    block_ = labels_->read(begin, std::min(labels_->size(), begin + kBlockLabels));
    begin_ = begin;
  }
  const auto places = std::views::iota(std::uint32_t{0}, static_cast<std::uint32_t>(block_.size()));
  const auto found = std::ranges::partition_point(places, [&](std::uint32_t k) { return block_[k] < label; });
  if (found == places.end() || block_[*found] != label) return kNoRow;
  next_ = *found + 1;
  return first_ + static_cast<std::uint32_t>(begin + *found);
}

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
    if (sorts_runs_) {
      for (const std::string& label : table_.take_sorted(places, pool)) labels_.append(label);
    } else {
      table_.take_each([&](std::uint32_t number, std::string_view label) {
        if (number >= places.size()) places.resize(number + 1);
        places[number] = static_cast<std::uint32_t>(labels_.size() - run.first_label);
        labels_.append(label);
      });
    }
    places_.write(run.first_number, places);
    run.end_label = labels_.size();
    run.end_number = run.first_number + places.size();
  }
  runs_.push_back(run);
  if (space_->is_limited()) release_freed_memory();
}

void LabelSorter::add_run(std::span<const std::string_view> labels, double progress) {
  const std::uint64_t numbers = runs_.empty() ? 0 : runs_.back().end_number;
  runs_.push_back({labels_.size(), labels_.size() + labels.size(), numbers, numbers});
  for (const std::string_view label : labels) labels_.append(label);
  labels_.expect_growth(progress);
}

void LabelSorter::add_entries(std::size_t run, EntryIndex count) {
  const EntryIndex begin = ranges_.empty() ? 0 : ranges_.back().end;
  if (ranges_.empty() || ranges_.back().run != run) ranges_.push_back({run, begin, begin});
  ranges_.back().end += count;
}

std::vector<std::uint32_t> LabelSorter::insert(std::span<const std::string_view> labels) {
  constexpr std::size_t kLabelsOfTask = 8192;
  std::vector<std::uint32_t> numbers(labels.size());
  space_->pool().parallel_for(labels.size(), kLabelsOfTask, [&](std::size_t begin, std::size_t end, unsigned) {
    table_.insert(labels.subspan(begin, end - begin), &numbers[begin]);
  });
  add_entries(current_run(), labels.size());
  if (table_.peak_bytes() > space_->label_bytes()) end_run(space_->pool());
  return numbers;
}

LabelColumn LabelSorter::take_runs() {
  end_run(space_->pool());
  labels_.flush();
  return std::exchange(labels_, LabelColumn(*space_));
}

LabelColumn LabelSorter::merge() {
  constexpr std::uint64_t kMostBlockBytes = std::uint64_t{256} << 10U;
  labels_ = take_runs();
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
  LabelColumn distinct(*space_);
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
  labels_ = LabelColumn(*space_);
  return distinct;
}

void LabelSorter::renumber(Column<std::uint32_t>& column) {
  std::ranges::sort(ranges_, {}, [](const Range& range) { return std::pair(range.run, range.begin); });
  for (auto range = ranges_.begin(); range != ranges_.end();) {
    const std::size_t number = range->run;
    const Run& run = runs_[number];
    const std::vector<std::uint32_t> by_place = ranks_.read(run.first_label, run.end_label);
    std::vector<std::uint32_t> ranks = places_.read(run.first_number, run.end_number);
    for (std::uint32_t& rank : ranks) rank = by_place[rank];
    if (ranks.empty()) ranks = by_place;
    for (; range != ranges_.end() && range->run == number; ++range)
      column.transform(range->begin, range->end, [&ranks](std::uint32_t provisional) { return ranks[provisional]; });
  }
}

}  // namespace concerto::builder
