// From selected entries to a prepared directory. Ids get rows; entries are dealt to buckets of users' rows; each bucket
// is sorted, merged and written, and dealt on to buckets of items' rows, in which users then ascend by themselves. In a
// team, the owner of a bucket does this, and sends the finished rows to the members that write.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "data/dataset/grouping.hpp"
#include "data/prepared/prepared_writer.hpp"
#include "data/spill/assembly/unknown_entries.hpp"
#include "data/spill/buckets.hpp"
#include "data/spill/job_preparation.hpp"
#include "data/spill/selection.hpp"
#include "data/spill/spilled_ids.hpp"

namespace concerto::spill {

class Assembly {
 public:
  /// `training` was selected from `file`. `writer` is null on a member that does not write. The arguments that are not
  /// copied must outlive this.
  Assembly(prepared::Writer* writer, const SpilledRatings& file, Selection training, const DatasetOptions& options,
           prepared::BuildResults& results, const Workspace& space);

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
  struct RowPiece;

  OtherPart& take_held_out(const char* name, const char* key, EntryFile entries, const FileRows& rows);
  void take_left_out(const Selection& selection, const FileRows& rows);
  [[nodiscard]] RowPiece merge(const Buckets& users, std::size_t bucket, MergeRule rule, bool needs_values,
                               ThreadPool& pool) const;
  /// Returns whether entries without values get some, because repeated pairs are summed.
  [[nodiscard]] bool gains_values(const Buckets& users, const MergeRule& rule) const;
  [[nodiscard]] bool write_users(Buckets& items, bool stops_at_repeat);
  [[nodiscard]] Workspace::InTurn merge_other(OtherPart& part, std::size_t bucket, const CompressedRows& train,
                                              ThreadPool& pool);
  void write_items(const Buckets& items);
  void add_up();

  const Workspace* space_;
  DatasetOptions options_;
  prepared::BuildResults* results_;
  EntryFile train_;  ///< in the ids of the file
  SpilledIds users_;
  SpilledIds items_;
  prepared::Writer* writer_;
  std::vector<OtherPart> others_;
  KeyCounts other_counts_;      ///< of the known entries of all other parts, by user
  CompressedMatrix made_test_;  ///< the known entries of a test part that was made in memory
  BuildCounts repeats_;         ///< that this member has met
};

}  // namespace concerto::spill
