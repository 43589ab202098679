// Turns the selected interactions into a prepared directory.
//
// First the ids are mapped to rows, and the interactions are distributed to buckets of user rows. Each bucket is
// sorted, has its duplicates merged, and is written. Its interactions then go to buckets of item rows, where they
// arrive already sorted by user. With several workers, each worker receives the interactions of its own rows and writes
// them as one part of the directory.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "data/build/grouping.hpp"
#include "data/prepared/prepared_writer.hpp"
#include "data/spill/job_preparation.hpp"
#include "data/spill/row_mapping.hpp"
#include "data/spill/row_owners.hpp"
#include "data/spill/selection.hpp"

namespace concerto::spill {

class Assembly {
 public:
  /// `training` must have been selected from `file`. `validation` may be null. The results are stored in `job`. All
  /// arguments except `training` and `options` must outlive this object.
  Assembly(prepared::Writer& writer, const SpilledRatings& file, Selection training, SpilledRatings* validation,
           const DatasetOptions& options, JobPreparation& job, const Workspace& space);

  /// Adds a test set, either from a separate file or built in memory by `make`.
  void add_test(SpilledRatings file);
  void add_test(const SpilledPreparation::MakeTest& make);

  /// Writes the matrices and completes the results. With `stops_at_repeat`, stops and returns false if a user-item pair
  /// occurs more than once. Call this only once.
  [[nodiscard]] bool write(bool stops_at_repeat);

 private:
  /// A set that is not trained on: the test set, the validation set, or the pairs that were left out of training.
  /// Unless noted otherwise, its counts cover only this worker until `combine_team_results` is called.
  struct NonTrainingSet {
    std::string name;
    const char* key;  ///< The configuration key of the split that created the set, or null.
    Duplicates duplicates;
    bool use_values;
    bool drops_trained;
    EntryFile known;  ///< The interactions with a known user and item, with rows in place of ids.
    std::unique_ptr<Buckets> buckets{};
    bool gains_values = false;
    PreparedTestFacts facts{};
    EntryIndex unknown = 0;  ///< The number of interactions with an unknown user or item, on all workers.
    /// For a set that was supplied separately, the number of interactions on all workers before merging. Otherwise 0.
    EntryIndex lines = 0;
    EntryIndex dropped = 0;
    [[nodiscard]] MergeRule rule() const { return {duplicates, use_values, {}}; }
  };

  [[nodiscard]] bool is_single_worker() const noexcept { return space_->team().size() == 1; }
  void write_ids();
  NonTrainingSet& add_held_out_set(const char* name, const char* key, EntryFile entries, const FileRows& rows);
  void add_held_out_file(const char* name, SpilledRatings& file, const FoundIds& users, const FoundIds& items);
  /// Collects the pairs that were dropped or held out from training but still count as items that the user has seen.
  /// These may include all lines of a separate validation file. `validation.file` is null if there is no such file.
  void add_left_out_pairs(const Selection& selection, const FileRows& rows, const FileRows& validation);
  /// Sends all interactions to the owners of their user rows, distributes them to buckets, and returns the training
  /// buckets. Afterwards, user rows and bucket keys are relative to this worker's first row.
  [[nodiscard]] Buckets group_users();
  [[nodiscard]] GroupedEntries merge_user_bucket(const Buckets& users, std::size_t bucket, MergeRule rule,
                                                 bool needs_values, ThreadPool& pool) const;
  /// Returns whether interactions without values will get values because repeated pairs are summed.
  [[nodiscard]] bool gains_values(const Buckets& users, const MergeRule& rule) const;
  /// Makes an extra pass over all users that sums the weights of repeated pairs, to find sums that need capping. Resets
  /// `saturation_` if there are none.
  void find_extreme_sums(const Buckets& users, const MergeRule& rule, EntryIndex most);
  [[nodiscard]] Workspace::OrderedStep merge_non_training_bucket(NonTrainingSet& part, std::size_t bucket,
                                                                 const CompressedRows& train, ThreadPool& pool);
  void append_users(RowIndex first, GroupedEntries& users);
  [[nodiscard]] bool write_users(Buckets& items, EntryFile& for_other_items, bool stops_at_repeat);
  void write_merged_entries();
  void write_items(const Buckets& items);
  void combine_team_results();

  const Workspace* space_;
  DatasetOptions options_;
  prepared::BuildResults* results_;
  bool is_home_;
  prepared::Writer* writer_;
  EntryFile train_;
  SpilledIds users_;
  SpilledIds items_;
  KeyCounts item_counts_;  ///< The number of interactions of each item on all workers, before duplicates are merged.
  RowOwners user_owners_;
  std::optional<RowOwners> item_owners_;
  std::vector<NonTrainingSet> others_;
  CompressedMatrix made_test_;  ///< This worker's rows of a test set that was built in memory.
  BuildCounts repeats_;         ///< The counts of repeated pairs that this worker has found.
  /// With several workers, `first_values_` buffers the first interaction values for the summary, and `merged_` buffers
  /// the records of merged duplicates. Both can be used only once the number of interactions on the preceding workers
  /// is known.
  std::vector<float> first_values_;
  Column<MergedEntry> merged_;
  EntryIndex merged_count_ = 0;
  std::optional<data::PairWeightCapping> saturation_;
};

}  // namespace concerto::spill
