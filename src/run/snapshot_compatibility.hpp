// Checks whether the checkpoints in a folder belong to this training. The data must be the same, and so must the
// settings that affect the training state. Paths, machines, workers and the consistency level may differ.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "concerto/config/config.hpp"

#include "base/thread_pool.hpp"
#include "data/dataset.hpp"
#include "data/held_out.hpp"
#include "model/snapshot/snapshot.hpp"

namespace concerto {

/// Throws Error{kBadInput} if the run resumes but no checkpoint folder is set, or if a new run would displace the
/// checkpoints of another run.
void check_snapshot_folder_use(const OutputConfig& output, bool resumes);

/// Returns a digest of the users that have interactions here. The digests of all workers add up to that of a single
/// process. `validation` may be null. Makes one pass over the interactions.
[[nodiscard]] std::uint64_t digest_of_users(const CompressedRows& train, const HeldOut* validation,
                                            const LocalRows& numbers, ThreadPool& pool);

/// Returns the description of the data that is stored in `SnapshotHead::data`.
[[nodiscard]] std::string describe_training_data(const Dataset& train, EntryIndex validation_entries,
                                                 std::uint64_t digest);

/// Returns the description for `SnapshotHead::data`, and computes the digest by reading all the data in batches.
[[nodiscard]] std::string describe_training_data(const Dataset& train, const SharedHeldOut& validation,
                                                 ThreadPool& pool);

/// Returns a sentence for each setting that affects the training state and differs from the checkpoint. The number of
/// epochs is not compared.
[[nodiscard]] std::vector<std::string> differing_settings(const Snapshot& snapshot, const Config& config);

/// Throws Error{kBadInput}, naming all differences, if the checkpoint does not match this run's data and settings. Also
/// throws it if the checkpoint's epoch exceeds `solver.epochs`.
void require_compatible_snapshot(const Snapshot& snapshot, const std::string& data, const Config& config);

}  // namespace concerto
