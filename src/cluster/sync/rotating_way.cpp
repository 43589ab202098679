// SGD over ranks by rotation (rotation.hpp). A rank keeps its rows of the home side, which are normally users. It
// trains on their entries with one part of the other side at a time, and passes the part on with all that its rows are:
// factors, biases and adaptive rates. The parts of the last stratum go to all ranks.
//
// The entries of own rows and one part are a grid of the backend, with the counts of whole rows, so that an entry's
// update is what it is in one process.
#include <fmt/format.h>

#include "base/check.hpp"
#include "base/system/pages.hpp"
#include "base/thread_pool.hpp"
#include "cluster/sync/row_codec.hpp"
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
  RotatingWay(TrainingRun& run, const WorkerLink& link) : ShardedWay(run, link) {
    run.is_home_apart = true;
    ThreadPool pool(run.device != nullptr ? threads_of(run.options) : 1);
    grids_.reserve(parts_.size());
    for (const RowRange items : parts_) {
      Grid& grid = grids_.emplace_back();
      grid.by_user = keep_columns(run.home().entries, items);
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
    rotation_.alternates = is_relaxed();
    rounds_ = plan_rounds(rotation_, is_relaxed());
    for (std::uint32_t round = 0; round < rounds_.size() && is_relaxed(); ++round) {
      if (rounds_[round].kind != RoundKind::kPart) continue;
      rounds_[round].block = part_at(run_.sharding.rank, round);
      rounds_[round].pass = 0;
      rounds_[round].work = 1.0 + static_cast<double>(grids_[rounds_[round].block].entries);
    }
    run_.advance(1);
  }

  /// A worker that skips a part passes it on as it is. If any worker is absent, nobody can know who trains a part next,
  /// so it goes to all.
  [[nodiscard]] std::vector<Piece> make_pieces(const StepId& step, const StepOrder& order) override {
    if (rounds_[step.round].kind != RoundKind::kPart) return std::vector(order.absent.size(), Piece{make_payload({})});
    if (!order.skips) {
      train_part(step);
      versions_[order.block] = order.version;
    }
    const Piece piece = publish_part(order.block);
    const bool goes_to_all = std::ranges::contains(order.absent, true);
    std::vector<Piece> pieces(order.absent.size());
    for (Rank peer = 0; peer < pieces.size(); ++peer) {
      if (passes_to(run_.sharding.rank, peer, step.round) || (goes_to_all && peer != run_.sharding.rank))
        pieces[peer] = piece;
    }
    return pieces;
  }

  void take_pieces(const StepId& /*step*/, std::span<const Piece> pieces) override {
    for (const Piece& piece : pieces) {
      const std::uint32_t part = piece.slot.block;
      if (piece.slot.kind != RoundKind::kPart || piece.version < versions_.at(part)) continue;
      versions_[part] = piece.version;
      install_and_measure(
          piece, [&] { return read_part(part); }, [&] { install_part(part, piece); });
    }
  }

  void forget_peers() override { versions_.assign(parts_.size(), 0); }

  [[nodiscard]] std::vector<TableRows> changed_rows(const StepId& step) const override {
    if (rounds_[step.round].kind != RoundKind::kPart) return {};
    return {{circulating_, parts_[part_at(run_.sharding.rank, step.round)]}};
  }
  [[nodiscard]] std::vector<TableRows> changed_rows_of_epoch() const override {
    return table_rows(run_.sharding.home, run_.home().own);
  }

  void end_epoch() override {
    for (const Side side : {Side::kUsers, Side::kItems}) {
      for (const RowRange rows : run_.table(side).own) run_.note_solved(side, rows);
    }
    if (epoch_ > 0) stamp(epoch_);
    if (run_.home().shards->rows >= kManyUsers && run_.device == nullptr)
      release_freed_memory();  // The replicas are about to be made.
  }

  void solve_final_users() override { CONCERTO_CHECK(false, "sgd has no momentum to settle"); }

  [[nodiscard]] MoveFacts facts() const override {
    // Passing the parts on, and sending the last ones to all workers, each take (ranks - 1) / ranks of the side.
    const std::size_t floats = is_relaxed() && rounds_rows() ? codec_.width(RowEncoding::kInt16) + 1 : row_floats_;
    const std::uint64_t all = run_.plan.of(circulating_).rows * floats * sizeof(float);
    const Rank ranks = run_.sharding.ranks;
    return {"rotating",
            fmt::format("rotation of {0}: {1} strata of {2} parts, {3} floats a row with adaptive rate; all-gather of "
                        "{0} after an epoch{4}",
                        side_name(circulating_), ranks, rotation_.parts_per_rank, row_floats_,
                        run_.sharding.is_partitioned ? "" : ", of users at the end"),
            rotation_.rounds(), load_of({run_.home().shards}, ranks), 2 * (all * (ranks - 1) / ranks)};
  }

 private:
  /// The entries of own users and one part.
  struct Grid {
    CompressedMatrix by_user;
    CompressedMatrix by_item;
    std::unique_ptr<Buffer> blocks;
    EntryIndex entries = 0;
  };

  [[nodiscard]] bool is_relaxed() const noexcept { return run_.sharding.is_relaxed; }
  [[nodiscard]] bool rounds_rows() const noexcept { return run_.sharding.sends_halves || run_.sharding.sends_changes; }
  /// At a relaxed level, one round precedes those of the rotation.
  [[nodiscard]] std::uint32_t turn_of(std::uint32_t round) const noexcept { return is_relaxed() ? round - 1 : round; }
  [[nodiscard]] std::uint32_t part_at(Rank rank, std::uint32_t round) const {
    return rotation_.part(rank, is_relaxed() ? iteration_ : run_.epoch, turn_of(round));
  }
  [[nodiscard]] bool passes_to(Rank from, Rank to, std::uint32_t round) const {
    return from != to && (turn_of(round) >= rotation_.passes() || rotation_.next(from) == to);
  }

  [[nodiscard]] RoundShape shape_of(std::uint32_t round) const override {
    const Rank self = run_.sharding.rank;
    std::vector<RowRange> to;
    std::vector<RowIndex> from;
    for (Rank peer = 0; peer < run_.sharding.ranks; ++peer) {
      to.push_back({0, passes_to(self, peer, round) ? parts_[part_at(self, round)].size() : 0});
      from.push_back(passes_to(peer, self, round) ? parts_[part_at(peer, round)].size() : 0);
    }
    return {std::move(to), back_to_back(from), row_floats_};
  }

  [[nodiscard]] std::vector<float> read_part(std::uint32_t part) {
    const std::span<float> packed = scratch_.resize(parts_[part].size() * row_floats_);
    if (!packed.empty()) run_.table(circulating_).store.pack(std::array{RowRun{parts_[part], 0}}, packed.data());
    return copy_to_host(run_.backend, packed);
  }

  /// The holder keeps the rounded rows, so all copies of a version are bit-identical. Rounding them again, as the
  /// holder of a skipped part does, changes nothing. There are no 8-bit changes, because the next holder lacks the
  /// base.
  [[nodiscard]] Piece publish_part(std::uint32_t part) {
    const std::vector<float> packed = read_part(part);
    if (!rounds_rows()) return {make_payload(packed), RowEncoding::kExact, versions_[part]};
    Piece piece{make_payload(codec_.encode_with_rates(packed)), RowEncoding::kInt16, versions_[part]};
    install_part(part, piece);
    return piece;
  }

  void install_part(std::uint32_t part, const Piece& piece) {
    std::span<const float> packed = floats_of(piece.payload);
    std::vector<float> decoded;
    if (piece.encoding == RowEncoding::kInt16) packed = decoded = codec_.decode_with_rates(packed);
    CONCERTO_CHECK(packed.size() == parts_[part].size() * row_floats_, "a part has the wrong size");
    if (packed.empty()) return;
    run_.table(circulating_).store.unpack(scratch_.view_of_host(packed).data(), std::array{RowRun{parts_[part], 0}});
  }

  void compute(const StepId& step, std::span<float> outgoing) override {
    train_part(step);
    const RowRun run{parts_[part_at(run_.sharding.rank, step.round)], 0};
    if (!outgoing.empty()) run_.table(circulating_).store.pack({&run, 1}, outgoing.data());
  }

  void train_part(const StepId& step) {
    epoch_ = step.epoch;
    const std::uint32_t part = part_at(run_.sharding.rank, step.round);
    RowStore& store = run_.table(circulating_).store;
    run_.backend.sgd_epoch(sgd_step(run_.options, run_.objective, step.epoch, part, rotation_.parts(),
                                    {grids_[part].blocks.get(), &run_.home().store.buffer(), &store.buffer()}));
    store.note_changed(parts_[part]);
    run_.advance(grids_[part].entries);
    constexpr double kWorkOfFactor = 16.0;  // An update is bound by memory, not by its few multiply-adds.
    run_.pace(kWorkOfFactor * run_.options.rank * static_cast<double>(grids_[part].entries));
  }

  void take_up(const StepId& step, std::span<float> incoming) override {
    std::vector<RowRange> parts;
    for (Rank peer = 0; peer < run_.sharding.ranks; ++peer) {
      if (passes_to(peer, run_.sharding.rank, step.round)) parts.push_back(parts_[part_at(peer, step.round)]);
    }
    RowStore& store = run_.table(circulating_).store;
    std::vector<RowRun> runs;
    store.add_runs(parts, 0, runs);
    store.unpack(incoming.data(), runs);
  }

  /// All that an epoch changes here.
  void stamp(std::uint32_t clock) {
    run_.table(circulating_).stamp(run_.table(circulating_).all_rows(), clock);
    for (const RowRange rows : run_.home().own) run_.home().stamp(rows, clock);
  }

  Side circulating_ = other_side(run_.sharding.home);
  Rotation rotation_{run_.sharding.ranks, kPartsPerRank, run_.options.seed};
  std::uint32_t epoch_ = 0;  ///< of the last step
  std::vector<RowRange> parts_ = cut_item_parts(run_.lengths(circulating_), rotation_.parts());
  std::vector<EntryIndex> user_counts_ = counts_of(run_, run_.sharding.home);
  std::vector<EntryIndex> item_counts_ = counts_of(run_, circulating_);
  std::size_t row_floats_ = packed_floats(run_.shape(circulating_), true);
  std::vector<Grid> grids_;
  RowCodec codec_{run_};
  /// At a relaxed level, by part, the `StepOrder::version` of the last step that has gone into this worker's copy.
  std::vector<std::uint64_t> versions_ = std::vector<std::uint64_t>(parts_.size());
};

}  // namespace

std::unique_ptr<ShardedWay> make_rotating_way(TrainingRun& run, const WorkerLink& link) {
  return std::make_unique<RotatingWay>(run, link);
}

}  // namespace concerto
