// From selected entries to a prepared directory. Ids get rows; entries are dealt to buckets of users' rows; each bucket
// is sorted, merged and written, and dealt on to buckets of items' rows, in which users then ascend by themselves. In a
// team, each member is sent the entries of its own rows, and writes these as a part of the directory.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "data/dataset/grouping.hpp"
#include "data/prepared/prepared_writer.hpp"
#include "data/spill/assembly/row_owners.hpp"
#include "data/spill/assembly/unknown_entries.hpp"
#include "data/spill/job_preparation.hpp"
#include "data/spill/selection.hpp"

namespace concerto::spill {

class Assembly {
 public:
  /// `training` was selected from `file`. `validation` may be null. The results go to `job`. The arguments that are not
  /// copied must outlive this.
  Assembly(prepared::Writer& writer, const SpilledRatings& file, Selection training, SpilledRatings* validation,
           const DatasetOptions& options, JobPreparation& job, const Workspace& space);

  /// A test part of another file, or one that is made in memory.
  void add_test(SpilledRatings file);
  void add_test(const SpilledPreparation::MakeTest& make);

  /// Writes the matrices and completes the results. Returns false if it stopped at a repeated pair. Call it once.
  [[nodiscard]] bool write(bool stops_at_repeat);

 private:
  /// A part that is not trained on. Its counts are this member's until `add_up`.
  struct OtherPart {
    std::string name;
    const char* key;  ///< of the split that has made it, if any
    Duplicates duplicates;
    bool use_values;
    bool drops_trained;
    EntryFile known;  ///< in rows
    std::unique_ptr<Buckets> buckets{};
    bool gains_values = false;
    PreparedTestFacts facts{};
    EntryIndex unknown = 0;  ///< of the team
    EntryIndex lines = 0;    ///< The team's interactions before merging, if the part is a file of its own.
    EntryIndex dropped = 0;
    [[nodiscard]] MergeRule rule() const { return {duplicates, use_values, {}}; }
  };

  [[nodiscard]] bool is_alone() const noexcept { return space_->team().size() == 1; }
  void write_ids();
  OtherPart& take_held_out(const char* name, const char* key, EntryFile entries, const FileRows& rows);
  void take_file(const char* name, SpilledRatings& file, const FoundIds& users, const FoundIds& items);
  /// All lines of a `validation` file are left out too, unless its `file` is null.
  void take_left_out(const Selection& selection, const FileRows& rows, const FileRows& validation);
  /// From here on, the rows of users and the keys of buckets are counted from the member's first row.
  [[nodiscard]] Buckets group_users();
  [[nodiscard]] GroupedEntries merge(const Buckets& users, std::size_t bucket, MergeRule rule, bool needs_values,
                                     ThreadPool& pool) const;
  /// Returns whether entries without values get some, because repeated pairs are summed.
  [[nodiscard]] bool gains_values(const Buckets& users, const MergeRule& rule) const;
  /// Merges all users once to find the extreme sums. If there are none, `saturation_` is reset.
  void survey_sums(const Buckets& users, const MergeRule& rule, EntryIndex most);
  [[nodiscard]] Workspace::InTurn merge_other(OtherPart& part, std::size_t bucket, const CompressedRows& train,
                                              ThreadPool& pool);
  void append_users(RowIndex first, GroupedEntries& users);
  [[nodiscard]] bool write_users(Buckets& items, EntryFile& for_other_items, bool stops_at_repeat);
  void write_repeats();
  void write_items(const Buckets& items);
  void add_up();

  const Workspace* space_;
  DatasetOptions options_;
  prepared::BuildResults* results_;
  bool is_home_;
  prepared::Writer* writer_;
  EntryFile train_;
  SpilledIds users_;
  SpilledIds items_;
  KeyCounts item_counts_;  ///< of all members, before duplicates are merged
  RowOwners user_owners_;
  std::optional<RowOwners> item_owners_;
  std::vector<OtherPart> others_;
  CompressedMatrix made_test_;  ///< The own rows of a test part that was made in memory.
  BuildCounts repeats_;         ///< that this member has met
  /// In a team, these two wait until it is known how many entries the earlier members have.
  std::vector<float> first_values_;
  Column<MergedEntry> merged_;
  EntryIndex merged_count_ = 0;
  std::optional<data::Saturation> saturation_;
};

}  // namespace concerto::spill
