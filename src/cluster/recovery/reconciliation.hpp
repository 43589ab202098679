// The exchange that the members of a view perform before training resumes. They tell each other which block versions
// they hold, and carry out the resulting plan (recovery.hpp).
#pragma once

#include <cstdint>
#include <functional>
#include <optional>

#include "cluster/recovery/recovery.hpp"
#include "cluster/sync/sharded.hpp"
#include "comm/communicator.hpp"
#include "train/state.hpp"

namespace concerto {

/// The work that was needed to resume training under a membership view, counted in blocks.
struct RecoveryFacts {
  std::uint32_t epoch = 0;              ///< The number of completed epochs.
  std::uint32_t blocks = 0;             ///< The number of blocks in both matrices.
  std::uint32_t blocks_moved = 0;       ///< The blocks that changed owner in the last change that moved any.
  std::uint32_t blocks_recomputed = 0;  ///< The user blocks that no worker held and that were solved from the items.
  std::uint32_t blocks_restored = 0;  ///< The user blocks that no worker held and that were restored from a checkpoint.
};

struct ReconcileOptions {
  std::uint32_t membership = 1;  ///< The `Roster::formed` of the view, for the tags of the exchanges.
  RecoveryLayout layout;
  ShardedOptions sharding;  ///< The sharding with which this worker continues, if it stays.
  /// Called on the coordinator if SGD has lost all copies of some users. May be empty.
  ReadState read_snapshot;
};

/// Brings all members to a common state. All members must call this. `has_standing` tells whether the trainer has a
/// state of this run, and is set when it gets one. The trainers of leaving workers stay suspended. Recomputed and
/// restored blocks are added to `facts`, even if the call fails later.
///
/// Throws Error{kIo} if an exchange fails. The state is then still consistent, and the call may be repeated with other
/// members. Also throws Error{kIo} if no member has a state, and the errors of `ShardedTrainer::restore`.
void reconcile(ShardedTrainer& trainer, bool& has_standing, Communicator& communicator, const ReconcileOptions& options,
               RecoveryFacts& facts);

}  // namespace concerto
