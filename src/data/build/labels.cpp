// See labels.hpp. The runs of a sorter are merged in one pass, with a heap of cursors.
#include "data/build/labels.hpp"

#include <ranges>
#include <utility>

#include "base/system/pages.hpp"

namespace concerto::builder {
namespace {

/// Returns the position in `own` at which each worker's range starts, followed by the size of `own`.
std::vector<std::uint64_t> split_label_ranges(const LabelColumn& own, const data::Team& team) {
  constexpr std::uint64_t kSamplesOfMember = 256;
  const auto label_at = std::bind_front(&LabelColumn::at, &own);
  const std::uint64_t stride = team.max(own.size()) / kSamplesOfMember + 1;
  const std::vector<std::string> sample = team.gather_sorted_sample(own.size(), stride, label_at);
  const auto positions = std::views::iota(std::uint32_t{0}, static_cast<std::uint32_t>(own.size()));
  std::vector<std::uint64_t> borders(team.size() + 1, own.size());
  for (std::size_t member = 0; member < team.size() && !sample.empty(); ++member) {
    const auto first = std::ranges::lower_bound(positions, sample[member * sample.size() / team.size()], {}, label_at);
    borders[member] = static_cast<std::uint64_t>(first - positions.begin());
  }
  return borders;
}

/// Returns a message with the labels from `next` up to `end` or a size limit, and advances `next`.
data::Message pack_next_labels(const LabelColumn& labels, std::uint64_t& next, std::uint64_t end,
                               const Workspace& space) {
  constexpr std::uint64_t kMostBytes = std::uint64_t{512} << 10U;
  space.throw_if_stopped();
  const std::uint64_t count =
      labels.labels_per_block(std::min(kMostBytes, space.label_bytes() / 4 / space.team().size()));
  const std::uint64_t first = std::exchange(next, std::min(end, next + count));
  const LabelBlock block = labels.read(first, next);
  data::Message message;
  append_fields(message, block.offsets, block.text);
  return message;
}

LabelBlock unpack_label_block(const data::Message& message) {
  LabelBlock block;
  RecordDecoder(message).read_trusted(block.offsets, block.text);
  return block;
}

LabelColumn merge_own_range(const LabelColumn& own, const Workspace& space) {
  const data::Team& team = space.team();
  const std::vector<std::uint64_t> borders = split_label_ranges(own, team);
  std::vector<std::uint64_t> next(borders.begin(), borders.end() - 1);
  LabelSorter sorter(space);
  while (team.any(!std::equal(next.begin(), next.end(), borders.begin() + 1))) {
    std::vector<data::Message> messages(team.size());
    for (std::size_t to = 0; to < team.size(); ++to)
      messages[to] = pack_next_labels(own, next[to], borders[to + 1], space);
    for (const data::Message& message : team.exchange(std::move(messages))) sorter.add_run(unpack_label_block(message));
  }
  return sorter.merge();
}

}  // namespace

void LabelColumn::append(std::string_view label) {
  ++size_;
  text_bytes_ += label.size();
  unwritten_.text.insert(unwritten_.text.end(), label.begin(), label.end());
  unwritten_.offsets.push_back(text_bytes_);
  if (unwritten_.text.size() + unwritten_.size() * sizeof(std::uint64_t) >= kBufferBytes) flush();
}

void LabelColumn::append(const LabelBlock& block) {
  for (std::size_t k = 0; k < block.size(); ++k) unwritten_.offsets.push_back(text_bytes_ += block[k].size());
  unwritten_.text.insert(unwritten_.text.end(), block.text.begin(), block.text.end());
  size_ += block.size();
  flush();
}

void LabelColumn::write_block_at(Origin origin, std::uint64_t first, LabelBlock block) {
  for (std::uint64_t& offset : block.offsets) offset += origin.byte;
  offsets_.write(origin.label + first, block.offsets);
  text_.write(block.offsets.front(), block.text);
  size_ += block.size();
  text_bytes_ += block.text.size();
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

LabelFinder::LabelFinder(const LabelColumn& labels) : labels_(&labels) {
  labels.for_each([this](std::uint32_t position, std::string_view label) {
    if (position % kBlockLabels == 0) firsts_.emplace_back(label);
  });
}

std::optional<std::uint32_t> LabelFinder::find(std::string_view label) {
  // Lookups are mostly in ascending order, so try the next few labels first.
  constexpr std::size_t kNearby = 8;
  for (std::size_t k = next_; k < std::min(block_.size(), next_ + kNearby); ++k) {
    if (block_[k] != label) continue;
    next_ = k + 1;
    return static_cast<std::uint32_t>(begin_ + k);
  }
  const auto after = std::ranges::upper_bound(firsts_, label, std::less<>{});
  if (after == firsts_.begin()) return std::nullopt;
  const std::uint64_t begin = static_cast<std::uint64_t>(after - firsts_.begin() - 1) * kBlockLabels;
  if (block_.size() == 0 || begin != begin_) {
    block_ = labels_->read(begin, std::min(labels_->size(), begin + kBlockLabels));
    begin_ = begin;
  }
  const auto places = std::views::iota(std::uint32_t{0}, static_cast<std::uint32_t>(block_.size()));
  const auto found = std::ranges::partition_point(places, [&](std::uint32_t k) { return block_[k] < label; });
  if (found == places.end() || block_[*found] != label) return std::nullopt;
  next_ = *found + 1;
  return static_cast<std::uint32_t>(begin + *found);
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
    for (const std::string& label : table_.take_sorted(places, pool)) labels_.append(label);
    places_.write(run.first_number, places);
    run.end_label = labels_.size();
    run.end_number = run.first_number + places.size();
  }
  runs_.push_back(run);
  if (space_->is_limited()) release_freed_memory();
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

std::vector<std::uint32_t> LabelSorter::insert(EntryIndex first, std::span<const std::string_view> labels) {
  std::vector<std::uint32_t> numbers(labels.size());
  table_.insert(labels, numbers.data());
  add_entries(current_run(), labels.size(), first);
  if (table_.peak_bytes() > space_->label_bytes()) {
    ThreadPool sorting(space_->pool().size());  // The workspace's pool may be busy with an exchange.
    end_run(sorting);
  }
  return numbers;
}

LabelColumn LabelSorter::merge() {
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
    while (range != ranges_.end() && range->run == number) {
      Range joined = *range++;
      while (range != ranges_.end() && range->run == number && range->begin == joined.end) joined.end = range++->end;
      column.transform(joined.begin, joined.end, [&ranks](std::uint32_t provisional) { return ranks[provisional]; });
    }
  }
}

std::vector<std::uint32_t> sort_labels(LabelColumn& labels, const Workspace& space) {
  LabelSorter sorter(space);
  Column<std::uint32_t> numbers(space);
  labels.for_each_block([&](std::uint64_t first, const LabelBlock& block) {
    space.throw_if_stopped();
    std::vector<std::string_view> texts(block.size());
    for (std::size_t k = 0; k < texts.size(); ++k) texts[k] = block[k];
    numbers.write(first, sorter.insert(first, texts));
  });
  const std::uint64_t count = std::exchange(labels, sorter.merge()).size();
  sorter.renumber(numbers);
  return numbers.take(0, count);
}

// This is a sample sort, in which each worker merges one range of the labels and then sends it to all others. A
// worker's work therefore depends on the number of distinct labels, and not on the number of workers.
LabelColumn unite_labels(const LabelColumn& own, const Workspace& space) {
  const data::Team& team = space.team();
  const LabelColumn range = merge_own_range(own, space);
  std::vector<LabelColumn::Origin> origins(1);
  for (const auto& [labels, bytes] : team.gather(LabelColumn::Origin{range.size(), range.text_bytes()}))
    origins.push_back({origins.back().label + labels, origins.back().byte + bytes});
  if (origins.back().label >= kMaxRows) throw data::too_many_labels();
  LabelColumn all(space);
  all.flush();  // Even an empty file needs its first offset.
  std::vector<std::uint64_t> received(team.size());
  for (std::uint64_t next = 0; all.size() < origins.back().label;) {
    const auto messages = team.exchange(std::vector(team.size(), pack_next_labels(range, next, range.size(), space)));
    for (std::size_t member = 0; member < team.size(); ++member) {
      LabelBlock block = unpack_label_block(messages[member]);
      const std::uint64_t first = std::exchange(received[member], received[member] + block.size());
      all.write_block_at(origins[member], first, std::move(block));
    }
  }
  return all;
}

std::vector<std::uint32_t> locate_labels(const LabelColumn& all, const LabelColumn& own) {
  constexpr std::uint64_t kBlockBytes = std::uint64_t{128} << 10U;
  std::vector<std::uint32_t> positions;
  positions.reserve(own.size());
  LabelBlock block;
  std::size_t next = 0;
  all.for_each([&](std::uint32_t position, std::string_view label) {
    if (positions.size() == own.size()) return;
    if (next == block.size()) {
      block = own.read(positions.size(), std::min(own.size(), positions.size() + own.labels_per_block(kBlockBytes)));
      next = 0;
    }
    if (block[next] != label) return;
    positions.push_back(position);
    ++next;
  });
  return positions;
}

}  // namespace concerto::builder
