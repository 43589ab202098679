// The sets of interactions that the builder turns into matrices by user: the training set and those beside it. Their
// ids are replaced by rows, and the interactions that lack one are set aside.
#pragma once

#include <functional>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "data/build/buckets.hpp"
#include "data/build/grouping.hpp"
#include "data/build/lines.hpp"
#include "data/outliers/saturation.hpp"
#include "data/prepared/summary.hpp"

namespace concerto::builder {

/// A file and the training rows of its ids. A worker passes the rows of the ids that it owns.
struct FileRows {
  const Lines* file;
  const RowLookup* users;
  const RowLookup* items;
};

/// A set of interactions on its way to a matrix. Its counts cover only this worker, unless noted otherwise. All workers
/// must call `add` and `add_unknown` together.
struct RowSet {
  RowSet(const char* set_name, const MergeRule& merging, const Workspace& space)
      : name(set_name), rule(merging), known(space) {}

  /// Adds the `entries` whose user and item have rows to `known`, and returns the others with their ids and times.
  [[nodiscard]] EntryColumns add(EntryColumns entries, const FileRows& own, const Workspace& space);
  /// Merges the duplicates among interactions that `add` has returned, and completes the counts and the visits of
  /// `result`. The interactions go to `files`, or to `result` if that is null.
  void add_unknown(EntryColumns entries, const FileRows& own, bool keeps_names, prepared::HeldOutWriter* files,
                   const Workspace& space);
  [[nodiscard]] bool is_held_out() const { return name == prepared::kTestPart || name == prepared::kValidationPart; }
  /// Appends the next rows to `result.known`.
  void keep(CompressedMatrix rows, std::vector<std::int64_t> more_times = {});

  std::string name;
  MergeRule rule;
  EntryColumns known;               ///< The interactions that have a user row and an item row, until they are grouped.
  HeldOut result;                   ///< It has interactions only if they are not written to files.
  std::vector<std::int64_t> times;  ///< Those of `result.known`. Only the input lines have any.
  EntryIndex unknown = 0;           ///< The merged interactions with an unknown user or item, on all workers.
  std::optional<Buckets> buckets;
  std::optional<GroupedEntries> surveyed;  ///< The only bucket, if it has already been merged for a survey.
  bool gains_values = false;  ///< Whether interactions without values get some, because repeated pairs are summed.

  // The remaining fields are for the sets beside a training set.
  const char* key = nullptr;  ///< The configuration key of the split that created the set, or null.
  bool drops_trained = false;
  EntryIndex dropped = 0;
  PreparedTestFacts facts;
};

/// Returns the `entries` of all workers with their ids, sorted by user and item. Of lines that have neither values nor
/// times, one of each pair is kept unless `keeps_repeats` is set. The result is empty on a worker that passes false for
/// `wants_them`.
[[nodiscard]] RawRatings collect_lines(EntryColumns entries, const Lines& file, bool keeps_repeats, bool wants_them,
                                       const Workspace& space);

/// Sorts sets by user and merges their duplicates. All workers must call each function together, except for `merge`.
class UserSorter {
 public:
  /// `row_text` returns the id of a row for messages. The users are in random order, so all chunks of their rows are
  /// assumed to be the same amount of work.
  UserSorter(RowIndex users, RowIndex items, data::IdFormatter row_text, const Workspace& space)
      : items_(items), row_text_(std::move(row_text)), space_(&space), owners_(users, nullptr, space.team()) {}

  [[nodiscard]] const RowOwners& owners() const noexcept { return owners_; }

  /// Sends the interactions to the owners of their rows, and distributes them to buckets that have the same users in
  /// all `sets`. Also shows the summed weights of the first set to `saturation`, unless that is null.
  void group(std::span<RowSet> sets, data::PairWeightCapping* saturation = nullptr) const;
  /// Runs `work` for each bucket of a grouped set like `Workspace::run_ordered`, and names the ids of a refused pair.
  void for_each_bucket(const RowSet& set,
                       const std::function<Workspace::OrderedStep(std::size_t, ThreadPool&)>& work) const;
  /// Returns the sorted and merged rows of a bucket.
  [[nodiscard]] GroupedEntries merge(RowSet& set, std::size_t bucket, ThreadPool& pool) const;

 private:
  /// Makes an extra pass that sums the repeated pairs, if a later step must know about them before its first bucket.
  void survey(RowSet& set, data::PairWeightCapping* saturation) const;

  RowIndex items_;
  data::IdFormatter row_text_;
  const Workspace* space_;
  RowOwners owners_;
};

}  // namespace concerto::builder
