// Stores, searches, sorts and merges the string ids (labels) of a column, in memory or on disk.
#pragma once

#include <algorithm>
#include <cstdint>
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
  void flush();
  void expect_growth(double progress) {
    offsets_.expect_growth(progress);
    text_.expect_growth(progress);
  }
  void settle() {
    offsets_.settle();
    text_.settle();
  }

  [[nodiscard]] std::uint64_t size() const noexcept { return size_; }
  [[nodiscard]] std::uint64_t text_bytes() const noexcept { return text_bytes_; }
  /// Returns how many labels of average length fit in a `LabelBlock` of `bytes` bytes. The result is at least 1.
  [[nodiscard]] std::uint64_t labels_per_block(std::uint64_t bytes) const noexcept;
  [[nodiscard]] LabelBlock read(std::uint64_t begin, std::uint64_t end) const;
  [[nodiscard]] std::string at(std::uint64_t position) const { return std::string(read(position, position + 1)[0]); }

  /// Calls `visit(position, label)` for each label, in order.
  template <class Visit>
  void for_each(const Visit& visit) const {
    const std::uint64_t step = labels_per_block(kBufferBytes);
    for (std::uint64_t first = 0; first < size_; first += step) {
      const LabelBlock block = read(first, std::min(size_, first + step));
      for (std::size_t k = 0; k < block.size(); ++k) visit(static_cast<std::uint32_t>(first + k), block[k]);
    }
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
  /// The labels have consecutive numbers from `first` on.
  LabelFinder(const LabelColumn& labels, std::uint32_t first);
  /// Returns the number of a label, or `kNoRow` if the column does not have it.
  [[nodiscard]] std::uint32_t find(std::string_view label);

 private:
  static constexpr std::uint64_t kBlockLabels = 256;

  const LabelColumn* labels_;
  std::uint32_t first_;
  std::vector<std::string> firsts_;
  std::uint64_t begin_ = 0;  // The position of `block_` in the column.
  std::size_t next_ = 0;     // The index in `block_` after the label that was found last.
  LabelBlock block_;
};

/// An external merge sort for labels. They get provisional numbers from a hash table. When the table is full, it
/// becomes a run and is cleared. Merging the runs gives each label its rank in sorted order.
class LabelSorter {
 public:
  /// Without `sorts_runs`, the caller must find the ranks, with `take_runs` and `set_ranks` instead of `merge`.
  explicit LabelSorter(const Workspace& space, bool sorts_runs = true)
      : space_(&space), sorts_runs_(sorts_runs), labels_(space), places_(space), ranks_(space) {}

  /// Returns the table of the current run. Several threads may insert into it, but not during `end_run`.
  [[nodiscard]] data::LabelTable& table() noexcept { return table_; }
  [[nodiscard]] std::size_t current_run() const noexcept { return runs_.size(); }
  void end_run(ThreadPool& pool);
  /// Adds a run of labels that bypass the table, and whose provisional numbers are their positions in `labels`. This
  /// cannot be used with `sorts_runs`. `progress` is the fraction of all labels that has then been added.
  void add_run(std::span<const std::string_view> labels, double progress);
  /// Records that the next `count` interactions of the column got their numbers from `run`.
  void add_entries(std::size_t run, EntryIndex count);

  /// Returns the provisional numbers of `labels`, which belong to the next interactions, and ends the run if its table
  /// is full.
  [[nodiscard]] std::vector<std::uint32_t> insert(std::span<const std::string_view> labels);

  /// Ends the last run, and returns the labels of all runs.
  [[nodiscard]] LabelColumn take_runs();
  /// Sets the rank of each label that `take_runs` has returned.
  void set_ranks(Column<std::uint32_t> ranks) { ranks_ = std::move(ranks); }
  /// Ends the last run, and returns the distinct labels in ascending byte order.
  [[nodiscard]] LabelColumn merge();
  /// Replaces the provisional numbers in `column` with the ranks of their labels. Call this only after `merge` or
  /// `set_ranks`.
  void renumber(Column<std::uint32_t>& column);

 private:
  struct Run {
    std::uint64_t first_label;  ///< An index into `labels_` and `ranks_`.
    std::uint64_t end_label;
    std::uint64_t first_number;  ///< An index into `places_`. A run of `add_run` has no numbers.
    std::uint64_t end_number;
  };
  struct Range {
    std::size_t run;
    EntryIndex begin;
    EntryIndex end;
  };
  class Cursor;

  const Workspace* space_;
  bool sorts_runs_;
  data::LabelTable table_;
  std::vector<Run> runs_;
  std::vector<Range> ranges_;
  LabelColumn labels_;            ///< The labels of all runs.
  Column<std::uint32_t> places_;  ///< For each provisional number, the position of its label in the run.
  Column<std::uint32_t> ranks_;   ///< For each label in `labels_`, its rank among the distinct labels.
};

}  // namespace concerto::builder
