// Drives an asynchronous node with real components: a mesh for messages, a thread for steps, heartbeats and the clock.
// The node decides, the driver performs.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>
#include <vector>

#include "concerto/comm/communicator.hpp"
#include "concerto/comm/mesh.hpp"
#include "concerto/node/effects.hpp"
#include "concerto/train/asynchronous.hpp"

#include "runtime/cluster/heartbeats.hpp"
#include "runtime/metrics/consistency_index.hpp"
#include "runtime/metrics/propagation_delay.hpp"
#include "runtime/step_watch.hpp"

namespace concerto {

/// What a rank's part took, and how far its steps read behind.
struct AsynchronousOutcome {
  std::optional<FailRun> failure;  ///< nothing: finished
  SweepClock sweeps = 0;           ///< that every block is in; the same on all ranks
  bool was_stopped = false;
  std::vector<double> sweep_seconds;  ///< of this rank's own blocks
  std::vector<std::uint64_t> lags;    ///< at the start of steps: how many blocks were read with each lag
  double seconds = 0.0;
  double compute_seconds = 0.0;               ///< in steps, paced where they are
  double blocked_seconds = 0.0;               ///< in which the next step was not allowed yet
  std::array<std::uint64_t, 6> bytes_sent{};  ///< by ReplicaMessageKind
  DurationHistogram propagation;              ///< of what this rank owns
  std::vector<ConsistencySample> samples;     ///< of this rank's replica
};

/// Copies of rows for the consistency index. Rank 0 says when: a marker to all, over the mesh.
struct ConsistencySampling {
  double every_seconds = 0.0;
  std::vector<SampledRow> rows;  ///< the same on all ranks; none: never
};

class BlockSnapshots;

struct AsynchronousRun {
  AsynchronousOptions node;
  Membership record;
  ConsistencySampling sampling;
  std::stop_token stop;
  StepWatch watch;
  std::function<void(SweepClock sweep, double seconds)> on_sweep;
  Heartbeats* heartbeats = nullptr;  ///< nullptr: nobody listens
  std::function<std::unique_ptr<Mesh>(MeshEvents)> make_mesh;
  std::string reached_at;                ///< where others connect to the mesh; empty: where it listens
  Communicator* communicator = nullptr;  ///< in which ranks meet at the end of training
  BlockSnapshots* snapshots = nullptr;   ///< nullptr: none are taken
};

/// Runs this rank's part to the end, or to the first failure of any rank. Blocks. The node decides about failures too;
/// heartbeats go on afterwards.
[[nodiscard]] AsynchronousOutcome drive_asynchronous(AsynchronousTrainer& trainer, const BlockPlan& plan,
                                                     const AsynchronousRun& run);

}  // namespace concerto
