// One file holds the text of all labels, and another holds their offsets.
#include "data/spill/label_file.hpp"

#include <ranges>

namespace concerto::spill {

void LabelFile::append(std::string_view label) {
  ++size_;
  text_bytes_ += label.size();
  unwritten_.text.insert(unwritten_.text.end(), label.begin(), label.end());
  unwritten_.offsets.push_back(text_bytes_);
  if (unwritten_.text.size() + unwritten_.size() * sizeof(std::uint64_t) >= kBufferBytes) flush();
}

void LabelFile::append(const LabelBlock& block) {
  for (std::size_t k = 0; k < block.size(); ++k) unwritten_.offsets.push_back(text_bytes_ += block[k].size());
  unwritten_.text.insert(unwritten_.text.end(), block.text.begin(), block.text.end());
  size_ += block.size();
  flush();
}

void LabelFile::write_block_at(Origin origin, std::uint64_t first, LabelBlock block) {
  for (std::uint64_t& offset : block.offsets) offset += origin.byte;
  offsets_.write(origin.label + first, block.offsets);
  text_.write(block.offsets.front(), block.text);
  size_ += block.size();
  text_bytes_ += block.text.size();
}

void LabelFile::flush() {
  offsets_.write(size_ - unwritten_.size(), unwritten_.offsets);
  text_.write(unwritten_.offsets.front(), unwritten_.text);
  unwritten_.offsets.assign(1, text_bytes_);
  unwritten_.text.clear();
}

std::uint64_t LabelFile::labels_per_block(std::uint64_t bytes) const noexcept {
  return bytes / (sizeof(std::uint64_t) + text_bytes_ / std::max<std::uint64_t>(size_, 1)) + 1;
}

LabelBlock LabelFile::read(std::uint64_t begin, std::uint64_t end) const {
  LabelBlock block{offsets_.read(begin, end + 1), {}};
  block.text = text_.read(block.offsets.front(), block.offsets.back());
  return block;
}

LabelFinder::LabelFinder(const LabelFile& labels) : labels_(&labels) {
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

}  // namespace concerto::spill
