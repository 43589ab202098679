// ALS over workers that keep their users to themselves. A worker solves its users against its copy of the items, and
// nothing of them travels during training. Items are solved from sums over all workers, a tile at a time
// (tile_solver.hpp).
//
// Round 0 of the items' sweep adds up the Gram matrices of the users, and the sums to which the map of their features
// is fitted. Each later round is one pass over one tile.
// kRoundsInFlight tiles take turns, so that one is computed while the sums and results of the others travel.
// Sums are added in the order of the workers, so they depend on the number of workers and on nothing else.
#include <algorithm>
#include <vector>

#include <fmt/format.h>

#include "base/thread_pool.hpp"
#include "cluster/sync/sharded_way.hpp"
#include "data/dataset.hpp"
#include "train/features/row_priors.hpp"
#include "train/metrics/item_penalty.hpp"
#include "train/solvers/support.hpp"
#include "train/solvers/tile_solver.hpp"

namespace concerto {
namespace {

std::uint32_t passes_of(const TrainOptions& options, const ShardedOptions& sharding) {
  return sharding.collective == Collective::kProducts ? options.cg_steps + 1 : 1;
}

std::uint32_t whole_turns(std::uint64_t tiles) {
  return static_cast<std::uint32_t>((tiles + kRoundsInFlight - 1) / kRoundsInFlight * kRoundsInFlight);
}

std::uint32_t tiles_of(const ShardedOptions& sharding) {
  return whole_turns(sharding.item_tiles > 0 ? sharding.item_tiles : sharding.rounds);
}

RowRange even_part(RowRange rows, std::uint32_t part, std::uint32_t parts) {
  const auto border = [&](std::uint64_t k) { return static_cast<RowIndex>(rows.begin + rows.size() * k / parts); };
  return {border(part), border(part + 1)};
}

class SummingWay final : public ShardedWay {
 public:
  explicit SummingWay(TrainingRun& run)
      : ShardedWay(run),
        passes_(passes_of(run.options, run.sharding)),
        inputs_{&run.backend, run.sharding.ranks, run.sharding.rank, run.plan.users.rows,
                [&run]() -> const FactorTable& { return run.items.store.factors(); }},
        gram_(run) {
    ThreadPool own_threads(run.backend.host_threads() != nullptr ? 1 : threads_of(run.options));
    own_users_by_item_ =
        transpose(run.users.entries, run.backend.host_threads() != nullptr ? *run.backend.host_threads() : own_threads);
    ratings_ = run.backend.load_ratings(own_users_by_item_.view());
    cut_tiles();
    run.are_users_apart = true;
    if (!run.objective.needs_gram()) return;
    const RowRange all_items = run.items.all_rows();
    std::vector<RowRange> own;
    for (const RowRange rows : run.users.own) add_rows(own, run.users.numbers.local(rows));
    run.own_users_gram.emplace(run.backend, TableShape{run.users.entries.rows, run.options.rank, false}, own);
    run.items_gram.emplace(run.backend, run.shape(Side::kItems), std::span(&all_items, 1));
  }

  void fit_schedule(NodeOptions& node) override {
    if (is_in_place_ != run_.is_in_place()) cut_tiles();
    node.rounds = rounds_of(Side::kUsers);
    node.item_rounds = 1 + tiles_ * passes_;
  }

  void begin_sweep(Side side) override {
    if (side == Side::kUsers) {
      deal(side);
      run_.measured_gram.clear();
      sweep_.reset();  // The next one may reuse its memory.
      sweep_ = run_.begin_sweep(side);
    } else {
      run_.fit_priors(side);
      run_.solver()->begin_tiles(
          {&run_.users.store.buffer(), Side::kUsers, run_.users.entries, run_.plan.items.rows, 0, &ahead_}, run_.epoch,
          inputs_);
    }
    run_.advance(1);
  }

  void run_step(const StepId& step) override {
    if (step.side == Side::kUsers) return solve_round(step, *sweep_);
    Slot& slot = slot_of(step);
    slot.is_awaited = true;
    run_.advance(1);
    step.round == 0 ? sum_gram(step, slot) : sum_tile(step, slot);
    slot.buffer.release_to_transfer(slot.sums, kPartials);
  }

  std::vector<PartialGather> partials(const StepId& step) override {
    Slot& slot = slot_of(step);
    std::vector<PartialGather> gathers;
    for (Rank owner = 0; owner < run_.sharding.ranks; ++owner) {
      const std::span<const std::byte> mine = slot.buffer.bytes(given_to(owner, step));
      gathers.push_back({mine, slot.buffer.bytes(owner == run_.sharding.rank ? slot.received : BufferPart{}),
                         std::vector(run_.sharding.ranks, mine.size())});
    }
    return gathers;
  }
  [[nodiscard]] StreamOrder partials_order(const StepId& step) const override {
    return slots_[step.round % kRoundsInFlight].buffer.order(kPartials);
  }

  void solve_systems(const StepId& step) override {
    Slot& slot = slot_of(step);
    const Rank ranks = run_.sharding.ranks;
    slot.buffer.acquire_from_transfer(slot.received, kPartials);
    const std::span<float> parts = slot.buffer.floats(ranks == 1 ? slot.sums : slot.received);
    std::span<float> totals = parts.first(parts.size() / ranks);
    if (step.round == 0) {
      gram_.reserve(totals.size());
      totals = gram_.floats({0, totals.size()});
      inputs_.problem.gram = totals.first(gram_floats());
      add_in_worker_order(inputs_, parts, totals);
      run_.priors(Side::kUsers).set_right_side(totals.subspan(gram_floats()));
    } else {
      add_in_worker_order(inputs_, parts, totals);
    }

    const RowRange slice = slice_of(slot.tile, run_.sharding.rank);
    if (slice.size() > 0 && slot.pass == 0) add_item_priors(slice, totals);
    const BufferPart own = results_of(slot, run_.sharding.rank);
    if (slice.size() > 0) slot.solver->solve(slot.pass, slice, totals, slot.buffer.floats(own));
    slot.buffer.release_to_transfer(own, kResults);
    run_.advance(1);
    if (ranks == 1) install(step);
  }

  Exchange rows(const StepId& step) override {
    Slot& slot = slot_of(step);
    Exchange exchange{slot.buffer.bytes(slot.results), {}};
    for (Rank rank = 0; rank < run_.sharding.ranks; ++rank) {
      const BufferPart part = results_of(slot, rank);
      exchange.blocks.push_back({rank, (part.first - slot.results.first) * sizeof(float), part.size * sizeof(float)});
    }
    return exchange;
  }
  [[nodiscard]] StreamOrder rows_order(const StepId& step) const override {
    return slots_[step.round % kRoundsInFlight].buffer.order(kResults);
  }

  void install(const StepId& step) override {
    Slot& slot = slot_of(step);
    if (!std::exchange(slot.is_awaited, false) || slot.tile.size() == 0) return;
    slot.buffer.acquire_from_transfer(slot.results, kResults);
    const std::span<const float> solved = slot.solver->apply(slot.pass, slot.buffer.floats(slot.results));
    if (slot.pass + 1 == passes_) write_items(slot.tile, solved, step.epoch);
    run_.advance(slot.tile.size());
  }

  [[nodiscard]] std::vector<TableRows> changed_rows(const StepId& step) const override {
    return step.side == Side::kUsers ? own_rows_of_round(step) : std::vector<TableRows>{};
  }
  [[nodiscard]] std::vector<TableRows> changed_rows_of_epoch() const override {
    std::vector<TableRows> own;
    own.reserve(run_.items.own.size());
    for (const RowRange rows : run_.items.own) own.push_back({Side::kItems, rows});
    return own;
  }

  void solve_final_users() override {
    if (run_.sharding.is_transposed) return settle_summed_side();
    begin_sweep(Side::kUsers);
    settle_users(*sweep_);
  }

  [[nodiscard]] MoveFacts facts() const override {
    const CollectiveBytes bytes =
        collective_bytes(run_.plan.users.rows, run_.plan.items.rows, run_.options, run_.sharding.ranks);
    const std::uint64_t sent = passes_ > 1 ? bytes.products_epoch : bytes.grams_epoch;
    const char* const sums = passes_ > 1                                     ? "products"
                             : supports(run_.options.solver, "solver.inner") ? "Gram partials"
                                                                             : "gradients";
    const char* const summed = side_name(run_.model_side(Side::kItems));
    const std::string what = fmt::format("{} to the owners of {}, and an all-gather of {}", sums, summed,
                                         passes_ > 1 ? "their directions" : summed);
    const std::string end =
        run_.sharding.is_partitioned ? "" : fmt::format(", and {} of users at the end", bytes.grams_end);
    return {"summing",
            fmt::format("{}: {} bytes an epoch{}; an all-gather of factors would be {} an epoch", what, sent, end,
                        bytes.factors_epoch),
            rounds_of(Side::kUsers), load_of({&run_.plan.users, &run_.plan.items}, run_.sharding.ranks), sent};
  }

 private:
  /// The two transfers of a slot's buffer.
  static constexpr std::size_t kPartials = 0;
  static constexpr std::size_t kResults = 1;

  /// A round from its step until it is installed. All passes over a tile use the same slot.
  struct Slot {
    explicit Slot(TrainingRun& run) : buffer(run, 2) {}

    std::unique_ptr<TileSolver> solver;
    RowRange tile;  ///< empty in round 0, and if the tile was solved before a recovery
    std::uint32_t pass = 0;
    bool is_awaited = false;  ///< After a failure, a round may be handed in twice.
    ExchangeBuffer buffer;
    BufferPart sums;
    BufferPart received;  ///< of the own slice, by worker
    BufferPart results;
  };

  /// In place, tiles are as large as their buffers allow, so that their kernels fill the GPU.
  void cut_tiles() {
    is_in_place_ = run_.is_in_place();
    const RowRange all_items = run_.items.all_rows();
    tiles_ = is_in_place_ ? tiles_in_place(all_items.size(), run_.options, run_.sharding.collective)
                          : tiles_of(run_.sharding);
    std::vector<RowRange> slices;
    for (std::uint32_t t = 0; t < tiles_; ++t)
      add_rows(slices, slice_of(even_part(all_items, t, tiles_), run_.sharding.rank));
    inputs_.counts = counted_entries(run_.data, run_.objective, slices, run_.model_side(Side::kItems));
    if (run_.device != nullptr) counts_on_device_ = run_.device->load_counts(inputs_.counts, run_.plan.users.rows);
    slots_.clear();
    while (slots_.size() < kRoundsInFlight)
      slots_.emplace_back(run_).solver = run_.solver()->make_tile_solver(inputs_, passes_ > 1);
  }

  /// Takes one more sweep without momentum, a round at a time and through host memory. Its rows belong to no epoch.
  void settle_summed_side() {
    if (std::exchange(run_.has_link_failed, nullptr)) cut_tiles();
    run_.momentum = 0.0;
    run_.measured_gram.clear();
    begin_sweep(Side::kItems);
    for (StepId step{0, Side::kItems, 0}; step.round <= tiles_ * passes_; ++step.round) {
      run_step(step);
      if (run_.sharding.ranks > 1) exchange_partials_now(step);
      solve_systems(step);
      const Exchange results = rows(step);
      const GatherBlock& own = results.blocks[run_.sharding.rank];
      const auto mine = results.buffer.subspan(own.offset, own.bytes);
      auto next = results.buffer.begin();
      for (const auto& part : run_.team.gather(data::Message(mine.begin(), mine.end())))
        next = std::ranges::copy(part, next).out;
      install(step);
    }
    if (run_.device != nullptr) run_.end_on_device();
  }

  void exchange_partials_now(const StepId& step) {
    const std::vector<PartialGather> gathers = partials(step);
    std::vector<data::Message> messages;
    messages.reserve(gathers.size());
    for (const PartialGather& to : gathers) messages.emplace_back(to.mine.begin(), to.mine.end());
    auto next = gathers[run_.sharding.rank].received.begin();
    for (const data::Message& part : run_.team.exchange(std::move(messages))) next = std::ranges::copy(part, next).out;
  }

  void pose_problem() {
    TileProblem& problem = inputs_.problem;
    problem.ratings = ratings_.get();
    problem.counts = counts_on_device_.get();
    problem.users = &run_.users.store.buffer();
    problem.items = &run_.items.store.buffer();
    problem.objective = run_.objective;
    problem.inner = run_.options.inner;
    problem.cg_steps = run_.options.cg_steps;
    problem.cg_tolerance = run_.options.cg_tolerance;
    problem.momentum = run_.momentum;
  }

  [[nodiscard]] Slot& slot_of(const StepId& step) { return slots_[step.round % kRoundsInFlight]; }
  /// In place, all slices take the same room, and the last ones are padded.
  [[nodiscard]] std::size_t padded_slice(RowRange tile) const {
    return aligned_floats((std::size_t{tile.size()} + run_.sharding.ranks - 1) / run_.sharding.ranks);
  }
  [[nodiscard]] RowRange slice_of(RowRange tile, Rank rank) const {
    if (!is_in_place_) return even_part(tile, rank, run_.sharding.ranks);
    const auto border = [&](std::size_t k) {
      return tile.begin + static_cast<RowIndex>(std::min<std::size_t>(k * padded_slice(tile), tile.size()));
    };
    return {border(rank), border(std::size_t{rank} + 1)};
  }
  /// Of values that have `floats` for each item of the slot's tile, those of the slice of `rank`.
  [[nodiscard]] BufferPart part_of(const Slot& slot, BufferPart values, std::size_t floats, Rank rank) const {
    const RowRange slice = slice_of(slot.tile, rank);
    return {values.first + (slice.begin - slot.tile.begin) * floats, slice.size() * floats};
  }
  [[nodiscard]] BufferPart results_of(const Slot& slot, Rank rank) const {
    return part_of(slot, slot.results, slot.solver->result_floats(slot.pass), rank);
  }
  [[nodiscard]] BufferPart given_to(Rank owner, const StepId& step) {
    const Slot& slot = slot_of(step);
    return step.round == 0 ? slot.sums : part_of(slot, slot.sums, slot.solver->sum_floats(slot.pass), owner);
  }

  void lay_out(const StepId& step, Slot& slot, std::size_t sums) {
    const Rank ranks = run_.sharding.ranks;
    const std::size_t items = is_in_place_ ? ranks * padded_slice(slot.tile) : slot.tile.size();
    slot.sums = {0, sums};
    // The results replace the sums, which have been sent by then. A single worker solves from the sums themselves.
    slot.results = {ranks == 1 ? aligned_floats(sums) : 0, items * slot.solver->result_floats(slot.pass)};
    slot.received = {aligned_floats(std::max(sums, slot.results.end())),
                     ranks == 1 ? 0 : ranks * given_to(run_.sharding.rank, step).size};
    slot.buffer.reserve(slot.received.end());
  }

  void sum_gram(const StepId& step, Slot& slot) {
    pose_problem();
    unsolved_.clear();
    for (std::size_t b = 0; b < run_.items.clocks.size(); ++b) {
      if (run_.items.clocks[b] != step.epoch) add_rows(unsolved_, run_.plan.items.blocks[b]);
    }
    run_.forget_start(Side::kItems, unsolved_);
    slot.tile = {};
    RowPriors& priors = run_.priors(Side::kUsers);
    lay_out(step, slot, gram_floats() + priors.sum_floats());
    priors.compute_right_side(run_.users.own, slot.buffer.floats({gram_floats(), priors.sum_floats()}));
    if (!run_.own_users_gram) return;
    const Buffer& users = run_.users.store.buffer();
    if (run_.device != nullptr)
      return run_.own_users_gram->sum_on_device(users, slot.buffer.floats({0, gram_floats()}));
    const std::vector<float> measured = std::exchange(run_.measured_gram, {});
    std::ranges::copy(measured.empty() ? run_.own_users_gram->of(users) : measured,
                      slot.buffer.floats(slot.sums).begin());
  }

  [[nodiscard]] std::size_t gram_floats() const {
    return run_.own_users_gram ? SystemLayout{run_.options.rank, false}.gram_floats() : 0;
  }

  /// A prior is one more term of an item's right side, and so of its first residual.
  void add_item_priors(RowRange slice, std::span<float> totals) {
    const std::size_t floats = totals.size() / slice.size();
    const std::size_t right = passes_ > 1 ? 0 : SystemLayout{run_.options.rank}.right();
    run_.priors(Side::kItems).add_to_sums(slice, totals, floats, right);
  }

  void sum_tile(const StepId& step, Slot& slot) {
    const std::uint32_t turn = (step.round - 1) / kRoundsInFlight;
    slot.pass = turn % passes_;
    slot.tile =
        even_part(run_.items.all_rows(), turn / passes_ * kRoundsInFlight + (step.round - 1) % kRoundsInFlight, tiles_);
    if (rows_within(unsolved_, slot.tile).empty()) slot.tile = {};
    lay_out(step, slot, slot.tile.size() * slot.solver->sum_floats(slot.pass));
    if (slot.tile.size() == 0) return;
    slot.solver->sum(slot.pass, slot.tile, slot.buffer.floats(slot.sums));
    const auto& offsets = own_users_by_item_.offsets;
    run_.pace(run_.solver()->work_model().per_entry / passes_ *
              static_cast<double>(offsets[slot.tile.end] - offsets[slot.tile.begin]));
  }

  /// Tiles end in order. A block that reaches into the next tile belongs to no epoch until then.
  void write_items(RowRange tile, std::span<const float> solved, std::uint32_t epoch) {
    TrainedTable& items = run_.items;
    const std::vector<RowRange>& blocks = run_.plan.items.blocks;
    for (const RowRange rows : rows_within(unsolved_, tile)) {
      items.store.unpack(solved.data(),
                         std::vector{RowRun{rows, (rows.begin - tile.begin) * items.store.row_floats()}});
      run_.note_solved(Side::kItems, rows);
      auto b =
          static_cast<std::size_t>(std::ranges::upper_bound(blocks, rows.begin, {}, &RowRange::end) - blocks.begin());
      for (; b < blocks.size() && blocks[b].begin < rows.end; ++b)
        items.clocks[b] = blocks[b].end <= rows.end ? epoch : kNoClock;
    }
  }

  std::uint32_t passes_;
  std::uint32_t tiles_ = 0;
  bool is_in_place_ = false;  ///< when the tiles were cut
  CompressedMatrix own_users_by_item_;
  std::unique_ptr<Buffer> ratings_;
  TileInputs inputs_;
  std::vector<Slot> slots_;
  ExchangeBuffer gram_;              ///< of all users; it is never sent
  std::vector<RowRange> unsolved_;   ///< the items of this sweep
  std::unique_ptr<RowSweep> sweep_;  ///< of the users
  std::unique_ptr<Buffer> counts_on_device_;
  std::any ahead_;
};

}  // namespace

std::uint32_t tiles_in_place(RowIndex items, const TrainOptions& options, Collective collective) {
  constexpr std::uint64_t kTileFloats = std::uint64_t{2} << 20U;
  const std::uint64_t floats = collective == Collective::kProducts ? options.rank : summed_floats(options);
  return whole_turns(items * floats / kTileFloats + 1);
}

std::uint32_t summing_rounds(const TrainOptions& options, const ShardedOptions& sharding) {
  return 1 + tiles_of(sharding) * passes_of(options, sharding);
}

std::unique_ptr<ShardedWay> make_summing_way(TrainingRun& run) {
  return std::make_unique<SummingWay>(run);
}

}  // namespace concerto
