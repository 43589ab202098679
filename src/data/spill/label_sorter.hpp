// An external merge sort of the string ids of a column. Labels get provisional numbers from a hash table. When the
// table is full, it is written as a sorted run and starts again. Merging the runs gives each label its rank.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <vector>

#include "data/labels/label_table.hpp"
#include "data/spill/label_file.hpp"
#include "data/spill/workspace.hpp"

namespace concerto::spill {

class LabelSorter {
 public:
  explicit LabelSorter(const Workspace& space)
      : space_(&space), labels_(space.place()), places_(space.place()), ranks_(space.place()) {}

  /// The table of the current run. Several threads may fill it, but not during `end_run`.
  [[nodiscard]] data::LabelTable& table() noexcept { return table_; }
  [[nodiscard]] std::size_t current_run() const noexcept { return runs_.size(); }
  void end_run(ThreadPool& pool);
  /// Adds ascending labels that no entry refers to.
  void add_run(const LabelBlock& block);
  /// Records that `count` entries of the column have their numbers from the table of `run`. By default, they follow the
  /// entries of the last call.
  void add_entries(std::size_t run, EntryIndex count, std::optional<EntryIndex> first = {});

  /// Ends the last run, and returns the distinct labels in ascending byte order.
  [[nodiscard]] LabelFile merge();
  /// After `merge`, calls `visit(begin, end, ranks)` for ranges that cover all entries. An entry of the range whose
  /// provisional number is n has the label of rank ranks[n].
  void for_each_range(const std::function<void(EntryIndex, EntryIndex, std::span<const std::uint32_t>)>& visit);
  /// Replaces the provisional numbers in a column with those ranks.
  void renumber(Column<std::uint32_t>& column);

 private:
  struct Run {
    std::uint64_t first_label;  ///< in `labels_` and `ranks_`
    std::uint64_t end_label;
    std::uint64_t first_number;  ///< in `places_`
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
  LabelFile labels_;              ///< of all runs
  Column<std::uint32_t> places_;  ///< for each provisional number, the place of its label within the run
  Column<std::uint32_t> ranks_;   ///< for each of `labels_`, its rank among the distinct labels
};

}  // namespace concerto::spill
