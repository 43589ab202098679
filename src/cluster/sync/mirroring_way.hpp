// Sweeps of the solvers that solve rows. Every row has one owner. The owner of a narrow row solves it against its
// mirrors of the other side (mirrors.hpp), and wide rows are solved from sums (wide_rows.hpp). What a sweep needs of
// the whole fixed matrix comes from the owners in its first rounds.
//
// In the replicated layout, the mirrors are the whole matrix itself, and each worker computes the rest on its own.
#pragma once

#include <array>
#include <memory>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "cluster/sync/mirrors.hpp"
#include "cluster/sync/row_codec.hpp"
#include "cluster/sync/sharded_way.hpp"
#include "cluster/sync/wide_rows.hpp"

namespace concerto {

class MirroringWay final : public ShardedWay {
 public:
  MirroringWay(TrainingRun& run, const WorkerLink& link);

  void begin_sweep(Side side) override;
  /// Mirrors take one more sweep, through host memory, because a failed exchange in place would spoil the result.
  void solve_final_users() override;
  void visit_interactions(bool is_needed, const VisitRows& visit) override;
  [[nodiscard]] std::span<const float> item_gram() const override;
  void forget_mirrors() override { are_filled_ = false; }
  void forget_peers() override { is_connected_ = false; }
  void compare_mirrors(std::uint32_t epoch) override;
  [[nodiscard]] std::vector<Piece> make_pieces(const StepId& step, const StepOrder& order) override;
  void take_pieces(const StepId& step, std::span<const Piece> pieces) override;
  [[nodiscard]] MirrorCopy copy_mirrors(bool is_needed) override;
  [[nodiscard]] MirrorCopy release_mirrors() override;
  [[nodiscard]] std::vector<TableRows> changed_rows(const StepId& step) const override;
  [[nodiscard]] std::vector<TableRows> changed_rows_of_epoch() const override;
  [[nodiscard]] MoveFacts facts() const override;

 private:
  /// The rounds in which the rows of one side are solved.
  struct Dealt {
    TableShards shards;
    std::uint32_t rounds = 1;
    bool exchanges = true;
    std::vector<RowRoute> to_replicas;  ///< By round, in the replicated layout.
    std::vector<RowList> wide;          ///< By round, its own wide rows.
    std::uint64_t sent_floats = 0;      ///< In the last sweep.
    std::vector<Payload> totals;        ///< At a relaxed level, each worker's last part of the Gram matrix.
  };

  [[nodiscard]] bool is_fetched() const noexcept { return run_.sharding.fetch_rounds > 0; }
  [[nodiscard]] bool has_wide_rows(Side side) const noexcept { return wide_ && side != run_.sharding.home; }
  [[nodiscard]] bool changes_late(Side side) const noexcept { return is_fetched() || has_wide_rows(side); }
  /// Returns whether the Gram matrices and samples are made from the owners' rows, and not from whole matrices.
  [[nodiscard]] bool uses_owners_parts() const noexcept { return run_.has_mirrors() || run_.sharding.has_wide_rows(); }
  [[nodiscard]] bool rounds_rows() const noexcept { return run_.sharding.sends_changes && run_.sharding.ranks > 1; }
  [[nodiscard]] Dealt& dealt(Side side) { return dealt_.at(static_cast<std::size_t>(side)); }
  [[nodiscard]] const Dealt& dealt(Side side) const { return dealt_.at(static_cast<std::size_t>(side)); }
  [[nodiscard]] Mirrors& mirrors(Side side) const { return *mirrors_.at(static_cast<std::size_t>(side)); }
  /// Returns the table in which sweeps read the rows of `side`.
  [[nodiscard]] RowStore& copies_of(Side side) {
    return run_.has_mirrors() ? mirrors(side).table() : run_.table(side).store;
  }
  [[nodiscard]] std::vector<RowRange> own_rows_of(Side side, std::uint32_t round) const {
    return rows_of_round(dealt(side).shards, run_.sharding.rank, round);
  }
  /// Returns the route of a round of narrow rows.
  [[nodiscard]] const RowRoute& route_of(Side side, std::uint32_t round) const {
    if (!run_.has_mirrors()) return dealt(side).to_replicas[round];
    return mirrors(is_fetched() ? other_side(side) : side).routes()[round];
  }
  /// Returns the table of the sampled rows. At a relaxed level, each side has its own, whose old rows stand in for
  /// those that are late.
  [[nodiscard]] RowStore& pool() { return pools_.at(run_.sharding.is_relaxed ? std::to_underlying(side_) : 0); }
  /// In the first epoch, changes are relative to zero, because workers may have different initial factors.
  [[nodiscard]] static RowEncoding changes_in(std::uint32_t epoch) noexcept {
    return epoch == 1 ? RowEncoding::kInt8 : RowEncoding::kChanges;
  }
  [[nodiscard]] std::size_t gram_floats() const {
    return run_.objective.needs_gram() ? SystemLayout{run_.options.rank, false}.gram_floats() : 0;
  }

  [[nodiscard]] const RowStore* all_items() override;
  [[nodiscard]] bool has_plain_user_entries() const override {
    return run_.sharding.home == Side::kUsers && mirrors(Side::kItems).is_complete();
  }

  [[nodiscard]] bool measure_mirrored_ratings(const Scorer& given, const MeasuredPart& part, MetricSums& sums) override;

  void deal(Side side, const std::vector<bool>& is_solved);
  void take_part_in_wide_rows(RowSet& named);
  void add_mirrors(Side side, RowSet named);
  void connect();
  /// With `kInt8`, the owners round the narrow rows that they send.
  void fill_mirrors(RowEncoding encoding = RowEncoding::kExact);
  void fill_rounded(const RowRoute& route, Side side);
  void open_sweep(Side side, bool is_relaxed);
  void weigh_rounds();
  [[nodiscard]] RowEncoding encoding_of(const StepId& step, const StepOrder& order) const;
  [[nodiscard]] std::vector<Piece> make_rows(const StepId& step, const StepOrder& order);
  void draw_small_items(const RowList& rows);
  void take_rows(const Piece& piece);
  void take_totals();
  void take_pass(const SweepRound& round, std::span<const Piece> pieces);
  void begin_solving();
  [[nodiscard]] std::unique_ptr<RowSweep> begin_rows(std::uint32_t round);
  void solve_rows(const StepId& step);
  [[nodiscard]] std::pair<RowStore*, std::shared_ptr<const std::vector<RowIndex>>> lasting_mirrors();

  [[nodiscard]] RoundShape shape_of(std::uint32_t index) const override;
  void compute(const StepId& step, std::span<float> outgoing) override;
  void take_up(const StepId& step, std::span<float> incoming) override;

  std::array<Dealt, 2> dealt_;
  std::array<std::unique_ptr<Mirrors>, 2> mirrors_;
  std::optional<WideRows> wide_;
  MeasuredPart mirrored_test_;
  MeasuredPart mirrored_validation_;
  RowCodec codec_{run_};
  bool is_connected_ = false;
  bool are_filled_ = false;  ///< Whether the mirrors and the wide rows equal their owners' rows between sweeps.
  bool has_everyone_all_items_ = false;

  // The present sweep.
  Side side_ = Side::kItems;
  bool is_solving_ = false;
  BackendFloats totals_{run_.backend, "Gram matrices"};
  SampledRows sampled_;
  std::array<RowStore, 2> pools_;
  RowRoute to_pool_;
  BackendFloats packed_candidates_{run_.backend, "negatives of the softmax loss"};
  std::unique_ptr<Buffer> samples_;         ///< They refer to `pool()`.
  std::unique_ptr<Buffer> wide_samples_;    ///< Those that this worker owns. They refer to its own rows.
  std::unique_ptr<Buffer> narrow_samples_;  ///< They refer to the mirrors.
  std::unique_ptr<RowSweep> sweep_;
};

}  // namespace concerto
