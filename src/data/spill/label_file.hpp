// Stores a list of string ids (labels) in temporary files.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/team.hpp"
#include "data/spill/entry_file.hpp"

namespace concerto::spill {

/// Consecutive labels of a `LabelFile`, held in memory.
struct LabelBlock {
  /// The offset of each label in the file's text, followed by the end of the last one.
  std::vector<std::uint64_t> offsets;
  std::vector<char> text;

  [[nodiscard]] std::size_t size() const noexcept { return offsets.empty() ? 0 : offsets.size() - 1; }
  [[nodiscard]] std::string_view operator[](std::size_t k) const noexcept {
    return {text.data() + (offsets[k] - offsets.front()), offsets[k + 1] - offsets[k]};
  }
};

class LabelFile {
 public:
  explicit LabelFile(const SpillLocation& place) : offsets_(place), text_(place) {}

  /// Adds a label. It can be read after the next `flush`.
  void append(std::string_view label);
  void append(const LabelBlock& block);
  void flush();
  /// The place in this file where the labels copied from another file start, as a label position and a byte offset.
  struct Origin {
    std::uint64_t label = 0;
    std::uint64_t byte = 0;
  };
  /// Writes `block`, which starts at label `first` of another file, to its position relative to `origin`. Blocks may
  /// arrive in any order. Do not mix this with `append`.
  void write_block_at(Origin origin, std::uint64_t first, LabelBlock block);

  [[nodiscard]] std::uint64_t size() const noexcept { return size_; }
  [[nodiscard]] std::uint64_t text_bytes() const noexcept { return text_bytes_; }
  /// Returns how many labels of average length fit in a `LabelBlock` of `bytes` bytes. The result is at least 1.
  [[nodiscard]] std::uint64_t labels_per_block(std::uint64_t bytes) const noexcept;
  [[nodiscard]] LabelBlock read(std::uint64_t begin, std::uint64_t end) const;

  /// Calls `visit(first, block)` for consecutive blocks that cover `share` of the labels, by default all of them.
  template <class Visit>
  void for_each_block(const Visit& visit, data::Share share = {}) const {
    const std::uint64_t step = labels_per_block(kBufferBytes);
    const std::uint64_t end = share.end(size_);
    for (std::uint64_t begin = share.begin(size_); begin < end; begin += step)
      visit(begin, read(begin, std::min(end, begin + step)));
  }
  /// Calls `visit(position, label)` for each label in `share`, in order.
  template <class Visit>
  void for_each(const Visit& visit, data::Share share = {}) const {
    const auto visit_block = [&visit](std::uint64_t first, const LabelBlock& block) {
      for (std::size_t k = 0; k < block.size(); ++k) visit(static_cast<std::uint32_t>(first + k), block[k]);
    };
    for_each_block(visit_block, share);
  }

 private:
  static constexpr std::size_t kBufferBytes = std::size_t{128} << 10U;

  Column<std::uint64_t> offsets_;
  Column<char> text_;
  std::uint64_t size_ = 0;
  std::uint64_t text_bytes_ = 0;
  LabelBlock unwritten_{{0}, {}};
};

/// Searches a sorted `LabelFile`, which must outlive it. It keeps the first label of each block in memory and caches
/// the block that it read last, so lookups are fastest in ascending order.
class LabelFinder {
 public:
  explicit LabelFinder(const LabelFile& labels);
  [[nodiscard]] std::optional<std::uint32_t> find(std::string_view label);

 private:
  static constexpr std::uint64_t kBlockLabels = 256;

  const LabelFile* labels_;
  std::vector<std::string> firsts_;
  std::uint64_t begin_ = 0;  // The position of `block_` in the file.
  std::size_t next_ = 0;     // The index in `block_` after the label that was found last.
  LabelBlock block_;
};

}  // namespace concerto::spill
