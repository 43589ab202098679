// Alternating sweeps over ranks: a rank solves its own rows against its copy of the other side, and all rows of a round
// go to all.
#include <algorithm>
#include <span>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "cluster/sync/sharded_way.hpp"

namespace concerto {
namespace {

class AlternatingWay final : public ShardedWay {
 public:
  explicit AlternatingWay(TrainingRun& run)
      : ShardedWay(run), slots_(std::max(run.sharding.rounds, kMostRoundsInPlace)) {}

  void fit_schedule(NodeOptions& node) override {
    node.rounds = rounds_of(Side::kUsers);
    node.item_rounds = rounds_of(Side::kItems);
  }

  void begin_sweep(Side side) override {
    deal(side);
    sweep_.reset();  // The next one may reuse its memory.
    sweep_ = run_.begin_sweep(side);
    run_.advance(1);
  }

  void run_step(const StepId& step) override {
    solve_round(step, *sweep_);
    if (run_.sharding.ranks == 1) return;
    const RowStore& store = run_.table(step.side).store;
    std::vector<std::vector<RowRange>> rows;
    std::vector<std::size_t> floats;
    for (Rank rank = 0; rank < run_.sharding.ranks; ++rank) {
      floats.push_back(0);
      for (const RowRange range : rows.emplace_back(rows_of_round(shards(step.side), rank, step.round)))
        floats.back() += range.size() * store.row_floats();
    }
    const GatherLayout layout(floats, run_.is_in_place());
    Slot& slot = slots_[step.round];
    if (slot.buffer == nullptr && !spare_.empty()) {
      slot.buffer = std::move(spare_.back());
      spare_.pop_back();
    }
    if (slot.buffer == nullptr) slot.buffer = std::make_unique<ExchangeBuffer>(run_);
    slot.buffer->reserve(slot.size = layout.size);
    slot.blocks = layout.blocks;
    slot.others.clear();
    std::vector<RowRun> own;
    for (Rank rank = 0; rank < run_.sharding.ranks; ++rank) {
      store.add_runs(rows[rank], layout.part_of(rank).first, rank == run_.sharding.rank ? own : slot.others);
    }
    store.pack(own, slot.buffer->floats({0, slot.size}).data());
    slot.buffer->give(layout.part_of(run_.sharding.rank));
  }

  Exchange rows(const StepId& step) override {
    Slot& slot = slots_[step.round];
    if (slot.buffer == nullptr) return {};
    return {slot.buffer->bytes({0, slot.size}), slot.blocks};
  }
  [[nodiscard]] StreamOrder rows_order(const StepId& step) const override { return slots_[step.round].buffer->order(); }

  void install(const StepId& step) override {
    Slot& slot = slots_[step.round];
    if (slot.buffer == nullptr) return;  // After a failure, a round may come twice.
    TrainedTable& mine = run_.table(step.side);
    ExchangeBuffer& buffer = *spare_.emplace_back(std::move(slot.buffer));
    buffer.take({0, slot.size});
    mine.store.unpack(buffer.floats({0, slot.size}).data(), slot.others);
    for (const RowRun& run : slot.others) {
      mine.stamp(run.rows, step.epoch);
      run_.advance(run.rows.size());
    }
  }

  [[nodiscard]] std::vector<TableRows> changed_rows(const StepId& step) const override {
    return own_rows_of_round(step);
  }

  void settle() override {
    begin_sweep(Side::kUsers);
    settle_users(*sweep_);
  }

  [[nodiscard]] MoveFacts facts() const override {
    const CollectiveBytes bytes =
        collective_bytes(run_.plan.users.rows, run_.plan.items.rows, run_.options, run_.sharding.ranks);
    return {"alternating",
            run_.options.solver == SolverKind::kAls
                ? fmt::format("all-gather of factors: {} bytes an epoch; Gram partials would be {}",
                              bytes.factors_epoch, bytes.grams_epoch)
                : fmt::format("all-gather of factors: {} bytes an epoch", bytes.factors_epoch),
            rounds_of(Side::kUsers), load_of({&run_.plan.users, &run_.plan.items}, run_.sharding.ranks),
            bytes.factors_epoch};
  }

 private:
  /// A round, from its step until it is installed.
  struct Slot {
    std::unique_ptr<ExchangeBuffer> buffer;
    std::vector<GatherBlock> blocks;
    std::vector<RowRun> others;
    std::size_t size = 0;
  };

  std::vector<Slot> slots_;  ///< by round
  std::vector<std::unique_ptr<ExchangeBuffer>> spare_;
  std::unique_ptr<RowSweep> sweep_;
};

}  // namespace

std::unique_ptr<ShardedWay> make_alternating_way(TrainingRun& run) {
  return std::make_unique<AlternatingWay>(run);
}

}  // namespace concerto
