// Whether the snapshots in a folder are of this training: the same data, and the same settings of model and solver.
// Paths, machines, ranks, level and what is measured may differ.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "concerto/base/thread_pool.hpp"
#include "concerto/config/config.hpp"
#include "concerto/data/dataset.hpp"
#include "concerto/data/held_out.hpp"
#include "concerto/model/snapshot.hpp"

namespace concerto {

/// Error{kBadInput} where there is no folder to resume from, or where a run that begins anew would push out the
/// snapshots of another.
void require_own_snapshots(const OutputConfig& output, bool resumes);

/// Of the users that have entries here; those of ranks add up to that of one process. `validation` may be null. One
/// pass over the entries.
[[nodiscard]] std::uint64_t digest_of_users(const CompressedRows& train, const HeldOut* validation,
                                            const LocalRows& numbers, ThreadPool& pool);

/// SnapshotHead::data.
[[nodiscard]] std::string data_line(const Dataset& train, EntryIndex validation_entries, std::uint64_t digest);

/// The same from a pass over all of the data, a part at a time.
[[nodiscard]] std::string data_line(const Dataset& train, const SharedHeldOut& validation, ThreadPool& pool);

/// A sentence for each setting that shapes the state and differs. The number of epochs is not among them.
[[nodiscard]] std::vector<std::string> differing_settings(const Snapshot& snapshot, const Config& config);

/// Error{kBadInput} that names all that differs.
void require_fit(const Snapshot& snapshot, const std::string& data, const Config& config);

}  // namespace concerto
