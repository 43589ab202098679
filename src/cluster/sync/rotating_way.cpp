// SGD over ranks by rotation (rotation.hpp): a rank trains on the entries of its own users, a part of the items at
// a time, and passes the part on with all that its rows are: factors, biases and adaptive rates.
//
// The entries of own users and one part are a grid of the backend, with the counts of whole rows, so that an entry's
// update is what it is in one process.
#include <fmt/format.h>

#include "base/check.hpp"
#include "base/system/pages.hpp"
#include "base/thread_pool.hpp"
#include "cluster/sync/sharded_way.hpp"
#include "data/dataset.hpp"
#include "train/solvers/sgd_step.hpp"

namespace concerto {
namespace {

/// By local row. The users of other workers count 0 and take no memory.
std::vector<EntryIndex> counts_of(TrainingRun& run, Side side) {
  const TrainedTable& table = run.table(side);
  const RowLengths lengths = run.lengths(side);
  std::vector<EntryIndex> counts(table.numbers.count(lengths.rows));
  if (!counts.empty()) clear_pages(counts.data(), counts.size() * sizeof(EntryIndex));
  for (const RowRange rows : run.is_partitioned(side) ? table.own : std::vector{table.all_rows()}) {
    for (RowIndex r = rows.begin; r < rows.end; ++r) counts[table.numbers.local(r)] = lengths.count(r);
  }
  return counts;
}

/// The steps over so many users leave megabytes of freed memory behind.
constexpr RowIndex kManyUsers = 1U << 18U;

class RotatingWay final : public ShardedWay {
 public:
  explicit RotatingWay(TrainingRun& run)
      : ShardedWay(run),
        rotation_(rotation_of(run.options, run.sharding)),
        parts_(cut_item_parts(run.lengths(Side::kItems), rotation_.parts())),
        user_counts_(counts_of(run, Side::kUsers)),
        item_counts_(counts_of(run, Side::kItems)),
        row_floats_(packed_floats(run.shape(Side::kItems), true)),
        travelling_(run, parts_.size()) {
    run.are_users_apart = true;
    ThreadPool pool(run.device != nullptr ? threads_of(run.options) : 1);
    grids_.reserve(parts_.size());
    for (const RowRange items : parts_) {
      Grid& grid = grids_.emplace_back();
      grid.by_user = keep_columns(run.users.entries, items);
      grid.by_item = transpose(grid.by_user.view(), pool);
      grid.blocks = run.backend.load_grid_of_rank(grid.by_user.view(), grid.by_item.view(),
                                                  {user_counts_, item_counts_}, run.options.rank);
      grid.entries = grid.by_user.columns.size();
      if (!run.backend.detach_grid(*grid.blocks)) continue;
      grid.by_user = {};
      grid.by_item = {};
    }
  }

  void begin_sweep(Side) override {
    stamp(kNoClock);
    std::size_t floats = 0;  // The same parts end an epoch together in every epoch.
    for (std::uint32_t round = rotation_.passes(); round < rotation_.rounds(); ++round)
      floats += layout_of(1, round).size;
    travelling_.reserve(floats);
    for (std::size_t part = 0; part < parts_.size(); ++part) travelling_.release_to_transfer({}, part);
    run_.advance(1);
  }

  void run_step(const StepId& step) override {
    epoch_ = step.epoch;
    const std::uint32_t part = rotation_.part(run_.sharding.rank, step.epoch, step.round);
    run_.backend.sgd_epoch(
        sgd_step(run_.options, run_.objective, step.epoch, part, rotation_.parts(),
                 {grids_[part].blocks.get(), &run_.users.store.buffer(), &run_.items.store.buffer()}));
    run_.items.store.note_changed(parts_[part]);
    const BufferPart place = place_of(step.epoch, part);
    run_.items.store.pack(std::vector{RowRun{parts_[part], 0}}, travelling_.floats(place).data());
    travelling_.release_to_transfer(place, part);
    run_.advance(1 + grids_[part].entries);
    constexpr double kWorkOfFactor = 16.0;  // An update is bound by memory, not by its few multiply-adds.
    run_.pace(kWorkOfFactor * run_.options.rank * static_cast<double>(grids_[part].entries));
  }

  /// Of the last stratum.
  Exchange rows(const StepId& step) override {
    GatherLayout layout = layout_of(step.epoch, step.round);
    return {travelling_.bytes({place_of(step.epoch, part_at(0, step)).first, layout.size}), std::move(layout.blocks)};
  }
  [[nodiscard]] StreamOrder rows_order(const StepId& step) const override {
    return travelling_.order(part_at(run_.sharding.rank, step));
  }

  void install(const StepId& step) override {
    for (Rank rank = 0; rank < run_.sharding.ranks; ++rank) {
      if (rank != run_.sharding.rank) take_up(step.epoch, part_at(rank, step), part_at(run_.sharding.rank, step));
    }
  }

  std::span<std::byte> block(const BlockPass& pass) override {
    return travelling_.bytes(place_of(pass.epoch, pass.part));
  }
  [[nodiscard]] StreamOrder block_order(const BlockPass& pass) const override { return travelling_.order(pass.part); }
  void install_block(const BlockPass& pass) override { take_up(pass.epoch, pass.part, pass.part); }

  [[nodiscard]] std::vector<TableRows> changed_rows(const StepId& step) const override {
    return {{Side::kItems, parts_[rotation_.part(run_.sharding.rank, step.epoch, step.round)]}};
  }
  [[nodiscard]] std::vector<TableRows> changed_rows_of_epoch() const override {
    std::vector<TableRows> own;
    for (const RowRange rows : run_.users.own) own.push_back({Side::kUsers, rows});
    return own;
  }

  void end_epoch() override {
    for (const RowRange rows : run_.users.own) run_.note_solved(Side::kUsers, rows);
    for (const RowRange rows : run_.items.own) run_.note_solved(Side::kItems, rows);
    if (epoch_ > 0) stamp(epoch_);
    if (run_.plan.users.rows >= kManyUsers && run_.device == nullptr)
      release_freed_memory();  // The replicas are about to be made.
  }

  void solve_final_users() override { CONCERTO_CHECK(false, "sgd has no momentum to settle"); }

  [[nodiscard]] MoveFacts facts() const override {
    // Passing on all but the last stratum's parts, and a ring all-gather: each (ranks - 1) / ranks of the items for
    // equal parts.
    const std::uint64_t all = run_.plan.items.rows * row_floats_ * sizeof(float);
    const Rank ranks = run_.sharding.ranks;
    return {"rotating",
            fmt::format("rotation of {0}: {1} strata of {2} parts, {3} floats a row with adaptive rate; all-gather of "
                        "{0} after an epoch{4}",
                        side_name(run_.model_side(Side::kItems)), ranks, rotation_.parts_per_rank, row_floats_,
                        run_.sharding.is_partitioned ? "" : ", of users at the end"),
            rotation_.rounds(), load_of({&run_.plan.users}, ranks), 2 * (all * (ranks - 1) / ranks)};
  }

 private:
  /// The entries of own users and one part.
  struct Grid {
    CompressedMatrix by_user;
    CompressedMatrix by_item;
    std::unique_ptr<Buffer> blocks;
    EntryIndex entries = 0;
  };

  [[nodiscard]] std::uint32_t part_at(Rank rank, const StepId& step) const {
    return rotation_.part(rank, step.epoch, step.round);
  }

  /// The all-gather of a round of the last stratum.
  [[nodiscard]] GatherLayout layout_of(std::uint32_t epoch, std::uint32_t round) const {
    std::vector<std::size_t> floats(run_.sharding.ranks);
    for (Rank rank = 0; rank < floats.size(); ++rank)
      floats[rank] = parts_[rotation_.part(rank, epoch, round)].size() * row_floats_;
    return {floats, run_.is_in_place()};
  }

  /// Throughout an epoch, a part lies where the all-gather at its end needs it.
  [[nodiscard]] BufferPart place_of(std::uint32_t epoch, std::uint32_t part) const {
    std::size_t first = 0;
    for (std::uint32_t round = rotation_.passes();; ++round) {
      const GatherLayout layout = layout_of(epoch, round);
      for (Rank rank = 0; rank < run_.sharding.ranks; ++rank) {
        if (rotation_.part(rank, epoch, round) == part)
          return {first + layout.part_of(rank).first, layout.part_of(rank).size};
      }
      first += layout.size;
    }
  }

  /// All that an epoch changes here.
  void stamp(std::uint32_t clock) {
    run_.items.stamp(run_.items.all_rows(), clock);
    for (const RowRange rows : run_.users.own) run_.users.stamp(rows, clock);
  }

  void take_up(std::uint32_t epoch, std::uint32_t part, std::size_t transfer) {
    const BufferPart place = place_of(epoch, part);
    travelling_.acquire_from_transfer(place, transfer);
    run_.items.store.unpack(travelling_.floats(place).data(), std::vector{RowRun{parts_[part], 0}});
    run_.advance(1 + parts_[part].size());
  }

  Rotation rotation_;
  std::uint32_t epoch_ = 0;  ///< of the last step
  std::vector<RowRange> parts_;
  std::vector<EntryIndex> user_counts_;
  std::vector<EntryIndex> item_counts_;
  std::size_t row_floats_;
  ExchangeBuffer travelling_;  ///< all items, since every part is in flight
  std::vector<Grid> grids_;
};

}  // namespace

std::unique_ptr<ShardedWay> make_rotating_way(TrainingRun& run) {
  return std::make_unique<RotatingWay>(run);
}

}  // namespace concerto
