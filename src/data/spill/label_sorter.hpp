// An external merge sort for the string ids (labels) of a column. Labels get provisional numbers from a hash table.
// When the table is full, it is written to disk as a sorted run and cleared. Merging the runs gives each label its rank
// in sorted order.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <vector>

#include "data/spill/label_file.hpp"
#include "data/spill/workspace.hpp"
#include "table/labels/label_table.hpp"

namespace concerto::spill {

class LabelSorter {
 public:
  explicit LabelSorter(const Workspace& space)
      : space_(&space),
        labels_(space.spill_location()),
        places_(space.spill_location()),
        ranks_(space.spill_location()) {}

  /// Returns the table of the current run. Several threads may insert into it, but not during `end_run`.
  [[nodiscard]] data::LabelTable& table() noexcept { return table_; }
  [[nodiscard]] std::size_t current_run() const noexcept { return runs_.size(); }
  void end_run(ThreadPool& pool);
  /// Adds a run of sorted labels that have no provisional numbers.
  void add_run(const LabelBlock& block);
  /// Records that `count` interactions, starting at position `first` of the column, got their numbers from the table of
  /// `run`. By default they follow the interactions of the previous call.
  void add_entries(std::size_t run, EntryIndex count, std::optional<EntryIndex> first = {});

  /// Ends the last run, and returns the distinct labels in ascending byte order.
  [[nodiscard]] LabelFile merge();
  /// Calls `visit(begin, end, ranks)` for ranges that cover all interactions. Within a range, the provisional number n
  /// stands for the label of rank `ranks[n]`. Call this only after `merge`.
  void for_each_range(const std::function<void(EntryIndex, EntryIndex, std::span<const std::uint32_t>)>& visit);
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
  LabelFile labels_;              ///< The labels of all runs.
  Column<std::uint32_t> places_;  ///< For each provisional number, the position of its label in the run.
  Column<std::uint32_t> ranks_;   ///< For each label in `labels_`, its rank among the distinct labels.
};

}  // namespace concerto::spill
