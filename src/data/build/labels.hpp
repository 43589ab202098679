// Stores, searches, sorts and merges the string ids (labels) of a column, in memory or on disk.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "data/build/columns.hpp"
#include "table/labels/label_table.hpp"

namespace concerto::builder {

/// Consecutive labels of a `LabelColumn`, held in memory.
struct LabelBlock {
  /// The offset of each label in the column's text, followed by the end of the last one.
  std::vector<std::uint64_t> offsets;
  std::vector<char> text;

  [[nodiscard]] std::size_t size() const noexcept { return offsets.empty() ? 0 : offsets.size() - 1; }
  [[nodiscard]] std::string_view operator[](std::size_t k) const noexcept {
    return {text.data() + (offsets[k] - offsets.front()), offsets[k + 1] - offsets[k]};
  }
};

class LabelColumn {
 public:
  explicit LabelColumn(const Workspace& space) : offsets_(space), text_(space) {}

  /// Adds a label. It can be read after the next `flush`.
  void append(std::string_view label);
  void append(const LabelBlock& block);
  void flush();
  void settle() {
    offsets_.settle();
    text_.settle();
  }
  /// The place in this column where the labels copied from another column start, as a label position and a byte offset.
  struct Origin {
    std::uint64_t label = 0;
    std::uint64_t byte = 0;
  };
  /// Writes `block`, which starts at label `first` of another column, to its position relative to `origin`. Blocks may
  /// arrive in any order. Do not mix this with `append`.
  void write_block_at(Origin origin, std::uint64_t first, LabelBlock block);

  [[nodiscard]] std::uint64_t size() const noexcept { return size_; }
  [[nodiscard]] std::uint64_t text_bytes() const noexcept { return text_bytes_; }
  /// Returns how many labels of average length fit in a `LabelBlock` of `bytes` bytes. The result is at least 1.
  [[nodiscard]] std::uint64_t labels_per_block(std::uint64_t bytes) const noexcept;
  [[nodiscard]] LabelBlock read(std::uint64_t begin, std::uint64_t end) const;
  [[nodiscard]] std::string at(std::uint64_t position) const { return std::string(read(position, position + 1)[0]); }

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

/// Searches a sorted `LabelColumn`, which must outlive it. It keeps the first label of each block in memory and caches
/// the block that it read last, so lookups are fastest in ascending order.
class LabelFinder {
 public:
  explicit LabelFinder(const LabelColumn& labels);
  [[nodiscard]] std::optional<std::uint32_t> find(std::string_view label);

 private:
  static constexpr std::uint64_t kBlockLabels = 256;

  const LabelColumn* labels_;
  std::vector<std::string> firsts_;
  std::uint64_t begin_ = 0;  // The position of `block_` in the column.
  std::size_t next_ = 0;     // The index in `block_` after the label that was found last.
  LabelBlock block_;
};

/// An external merge sort for labels. They get provisional numbers from a hash table. When the table is full, it
/// becomes a sorted run and is cleared. Merging the runs gives each label its rank in sorted order.
class LabelSorter {
 public:
  explicit LabelSorter(const Workspace& space) : space_(&space), labels_(space), places_(space), ranks_(space) {}

  /// Returns the table of the current run. Several threads may insert into it, but not during `end_run`.
  [[nodiscard]] data::LabelTable& table() noexcept { return table_; }
  [[nodiscard]] std::size_t current_run() const noexcept { return runs_.size(); }
  void end_run(ThreadPool& pool);
  /// Adds a run of sorted labels that have no provisional numbers.
  void add_run(const LabelBlock& block);
  /// Records that `count` interactions, starting at position `first` of the column, got their numbers from the table of
  /// `run`. By default they follow the interactions of the previous call.
  void add_entries(std::size_t run, EntryIndex count, std::optional<EntryIndex> first = {});

  /// Returns the provisional numbers of `labels`, which belong to the interactions from position `first` on, and ends
  /// the run if its table is full.
  [[nodiscard]] std::vector<std::uint32_t> insert(EntryIndex first, std::span<const std::string_view> labels);

  /// Ends the last run, and returns the distinct labels in ascending byte order.
  [[nodiscard]] LabelColumn merge();
  /// Replaces the provisional numbers in `column` with the ranks of their labels. Call this only after `merge`.
  void renumber(Column<std::uint32_t>& column);

 private:
  struct Run {
    std::uint64_t first_label;  ///< An index into `labels_` and `ranks_`.
    std::uint64_t end_label;
    std::uint64_t first_number;  ///< An index into `places_`.
    std::uint64_t end_number;
  };
  struct Range {
    std::size_t run;
    EntryIndex begin;
    EntryIndex end;
  };
  class Cursor;

  const Workspace* space_;
  data::LabelTable table_;
  std::vector<Run> runs_;
  std::vector<Range> ranges_;
  LabelColumn labels_;            ///< The labels of all runs.
  Column<std::uint32_t> places_;  ///< For each provisional number, the position of its label in the run.
  Column<std::uint32_t> ranks_;   ///< For each label in `labels_`, its rank among the distinct labels.
};

/// Sorts `labels` and keeps one of each. Returns the new position of each old label.
[[nodiscard]] std::vector<std::uint32_t> sort_labels(LabelColumn& labels, const Workspace& space);

/// Returns the sorted union of the labels of all workers. `own` must be sorted. All workers must call this together.
[[nodiscard]] LabelColumn unite_labels(const LabelColumn& own, const Workspace& space);

/// Returns the position in `all` of each label of `own`. Both must be sorted, and `all` must contain `own`.
[[nodiscard]] std::vector<std::uint32_t> locate_labels(const LabelColumn& all, const LabelColumn& own);

}  // namespace concerto::builder
