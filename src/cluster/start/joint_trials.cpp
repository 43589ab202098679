// Implements `train_jointly` (see joint_trials.hpp). If a worker is lost, the others start over, so no recovery logic
// is needed.
#include "cluster/start/joint_trials.hpp"

#include "base/progress/activity.hpp"
#include "cluster/sync/sharded.hpp"

namespace concerto {

TrainResult train_jointly(RankSteps& steps, const data::Team& team, Backend& backend, const std::stop_token& stop,
                          const Dataset& sample, const TrainOptions& options, const std::optional<WarmStart>& start) {
  // Each worker runs SGD alone, because distributed SGD visits the ratings in a different order than one process does.
  if (team.size() == 1 || !options.traits().solves_rows)
    return train(backend, sample, nullptr, nullptr, options, start, {}, stop);
  const SharedHeldOut none;
  ShardedTrainer trainer(backend, sample, none, none, options, start,
                         {.rank = steps.rank(), .ranks = steps.ranks(), .rounds = 1, .digest_every = 0});
  const auto exchange = [&](const Exchange& parts) {
    (void)team.any(false);  // This throws if the work of another worker has failed.
    const PeerWait waiting;
    steps.all_gather(parts.buffer, parts.blocks);
  };
  exchange(trainer.facts());
  trainer.take_facts();
  for (std::uint32_t epoch = trainer.tie({});; ++epoch) {
    for (const Side side : {Side::kItems, Side::kUsers}) {
      const StepId step{epoch, side, 0};
      trainer.begin_sweep(epoch, side);
      trainer.run_step(step);
      exchange(trainer.rows(step));
      trainer.install(step);
    }
    trainer.measure(epoch, stop.stop_requested());
    exchange(trainer.sums());
    if (!trainer.decide(epoch) || epoch == options.epochs) break;
  }
  trainer.prepare_result();
  exchange(trainer.result());
  trainer.measure_result();
  exchange(trainer.sums());
  trainer.take_result();
  return trainer.finish();
}

}  // namespace concerto
