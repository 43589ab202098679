// Alternating sweeps over ranks: a rank solves its own rows against its copy of the other side, and all rows of a round
// go to all.
#include <algorithm>
#include <span>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "cluster/sync/sharded_way.hpp"
#include "compute/row_changes.hpp"

namespace concerto {
namespace {

class AlternatingWay : public ShardedWay {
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
    slot.buffer->release_to_transfer(layout.part_of(run_.sharding.rank));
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
    buffer.acquire_from_transfer({0, slot.size});
    mine.store.unpack(buffer.floats({0, slot.size}).data(), slot.others);
    for (const RowRun& run : slot.others) {
      mine.stamp(run.rows, step.epoch);
      run_.advance(run.rows.size());
    }
  }

  [[nodiscard]] std::vector<TableRows> changed_rows(const StepId& step) const override {
    return own_rows_of_round(step);
  }

  void solve_final_users() override {
    begin_sweep(Side::kUsers);
    settle_users(*sweep_);
  }

  [[nodiscard]] MoveFacts facts() const override {
    const CollectiveBytes bytes = collective_bytes(run_.plan.users.rows, run_.plan.items.rows, run_.options,
                                                   run_.sharding.ranks, run_.sharding.sends_changes);
    const char* const what = run_.sharding.sends_changes ? "8-bit changes" : "factors";
    return {"alternating",
            run_.options.solver == SolverKind::kAls
                ? fmt::format("all-gather of {}: {} bytes an epoch; Gram partials would be {}", what,
                              bytes.factors_epoch, bytes.grams_epoch)
                : fmt::format("all-gather of {}: {} bytes an epoch", what, bytes.factors_epoch),
            rounds_of(Side::kUsers), load_of({&run_.plan.users, &run_.plan.items}, run_.sharding.ranks),
            bytes.factors_epoch};
  }

 protected:
  std::unique_ptr<RowSweep> sweep_;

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
};

/// Sends 8-bit changes, which are encoded and applied on the host. In the first epoch they are relative to zero,
/// because workers may have different initial factors. README.md explains why all workers share the base of later
/// epochs.
class RoundingWay final : public AlternatingWay {
 public:
  using AlternatingWay::AlternatingWay;

  void fit_schedule(NodeOptions& node) override {
    run_.has_link_failed = nullptr;  // This declines an exchange in place.
    AlternatingWay::fit_schedule(node);
    std::ranges::fill(rounds_, Round());
  }

  void run_step(const StepId& step) override {
    if (run_.sharding.ranks == 1) return solve_round(step, *sweep_);
    RowStore& store = run_.table(step.side).store;
    Round round;
    std::vector<RowRun> own;
    std::size_t size = 0;
    for (Rank rank = 0; rank < run_.sharding.ranks; ++rank) {
      const std::size_t first = size;
      for (const RowRange rows : rows_of_round(shards(step.side), rank, step.round)) {
        (rank == run_.sharding.rank ? own : round.others).push_back({rows, size});
        size += rows.size() * codec_.row_bytes();
      }
      round.blocks.push_back({rank, first, size - first});
    }
    round.changes.resize(size);
    std::vector<std::vector<float>> bases;
    for (const RowRun& run : own) {
      bases.emplace_back(run.rows.size() * store.row_floats());
      if (step.epoch > 1) pack_rows(store.factors(), {}, run.rows, bases.back().data());
    }
    solve_round(step, *sweep_);
    for (std::size_t k = 0; k < own.size(); ++k) {
      rewrite(store, own[k], round, [&](std::size_t index, std::span<float> row, std::span<std::byte> change) {
        const auto base = std::span(bases[k]).subspan(index * row.size(), row.size());
        codec_.encode(base, row, change);
        std::ranges::copy(base, row.begin());
      });
    }
    rounds_[step.round] = std::move(round);
  }

  Exchange rows(const StepId& step) override { return {rounds_[step.round].changes, rounds_[step.round].blocks}; }

  void install(const StepId& step) override {
    Round round = std::exchange(rounds_[step.round], {});  // After a failure, a round may come twice.
    TrainedTable& mine = run_.table(step.side);
    for (const RowRun& run : round.others) {
      rewrite(mine.store, run, round, [&](std::size_t, std::span<float> row, std::span<std::byte>) {
        if (step.epoch == 1) std::ranges::fill(row, 0.0F);
      });
      mine.stamp(run.rows, step.epoch);
      run_.advance(run.rows.size());
    }
  }

 private:
  struct Round {
    std::vector<std::byte> changes;
    std::vector<GatherBlock> blocks;
    std::vector<RowRun> others;  ///< Their offsets count bytes of `changes`.
  };

  /// Lets `to_base` turn each row of the run into its base, and then adds the row's change.
  void rewrite(RowStore& store, const RowRun& run, Round& round, const auto& to_base) const {
    FactorTable& table = store.factors();
    store.for_each_part(run.rows, [&](RowRange part) {
      std::vector<float> row(store.row_floats());
      for (RowIndex r = part.begin; r < part.end; ++r) {
        const std::size_t index = r - run.rows.begin;
        const auto change =
            std::span(round.changes).subspan(run.offset + index * codec_.row_bytes(), codec_.row_bytes());
        pack_rows(table, {}, {r, r + 1}, row.data());
        to_base(index, row, change);
        codec_.apply(change, row);
        unpack_rows(row.data(), {r, r + 1}, table, {});
      }
    });
    store.upload(run.rows);
  }

  RowDeltaCodec codec_{run_.options.rank, run_.options.objective, run_.options.nonnegative};
  std::vector<Round> rounds_{run_.sharding.rounds};
};

}  // namespace

std::unique_ptr<ShardedWay> make_alternating_way(TrainingRun& run) {
  if (run.sharding.sends_changes) return std::make_unique<RoundingWay>(run);
  return std::make_unique<AlternatingWay>(run);
}

}  // namespace concerto
