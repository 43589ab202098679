// Restores lost rows from mirrors, or solves them against fetched rows (see lost_blocks.hpp).
#include "cluster/recovery/lost_blocks.hpp"

#include <algorithm>
#include <optional>
#include <utility>

#include "cluster/sync/routes.hpp"
#include "compute/row_copies.hpp"
#include "data/partition.hpp"
#include "train/lost_rows.hpp"
#include "train/row_set.hpp"

namespace concerto {
namespace {

/// Returns a table that begins with these ascending rows of the fixed matrix.
using FetchRows = std::function<FactorTable(std::span<const RowIndex>)>;

FactorTable table_for(const TrainOptions& options, std::size_t rows) {
  return FactorTable({std::max(static_cast<RowIndex>(rows), RowIndex{1}), options.rank, options.objective.biases});
}

/// Adds the Gram matrix of `table`, times `scale`, to `gram`. That stays empty if the objective needs none.
void add_gram(const LostRowProblem& problem, FactorTable table, float scale, std::vector<float>& gram) {
  if (!problem.options.objective.needs_gram()) return;
  const RowRange all{0, table.rows()};
  const RowStore store(problem.backend, std::move(table));
  const std::vector<float> more = PackedGram(problem.backend, store.shape(), {&all, 1}).of(store.buffer());
  gram.resize(more.size());
  for (std::size_t k = 0; k < more.size(); ++k) gram[k] += scale * more[k];
}

/// Solves listed rows of one side from scratch, a batch at a time.
class FetchingSolver {
 public:
  /// This calls `fetch` once if the solver takes samples. `rows` ascend.
  FetchingSolver(const LostRowProblem& problem, Side side, std::span<const RowIndex> rows, std::span<const float> gram,
                 FetchRows fetch)
      : problem_(problem), side_(side), rest_(rows), fetch_(std::move(fetch)) {
    copy_from_host(problem.backend, gram, gram_.resize(gram.size()));
    const SampledRows sampled = solver_->sampled_rows(fixed_side(nullptr), problem.options.epochs);
    if (!sampled.draw) return;
    const RowStore pool(problem.backend, fetch_(sampled.rows));
    samples_ = problem.backend.read_negatives(*sampled.draw(problem.backend, pool.buffer()));
    for (RowIndex& column : samples_->lists.columns) column = sampled.rows[column];
  }

  [[nodiscard]] bool is_done() const noexcept { return rest_.empty(); }

  /// Solves the next rows, which have about so many interactions, into `into`. It calls `fetch` once, even if it is
  /// done.
  void solve_batch(EntryIndex most_entries, const SpreadFactors& factors, FactorTable& into) {
    const std::span<const RowIndex> all = rest_;
    CompressedMatrix entries = read_batch(most_entries);
    const std::span<const RowIndex> rows = all.first(entries.rows);
    RowSet named(entries.column_count);
    named.add(entries.columns);
    if (samples_ && !rows.empty()) named.add(samples_->lists.columns);
    const RowStore table(problem_.backend, fetch_(named.number()));
    if (rows.empty()) return;
    const auto renumber = [&](CompressedMatrix& matrix) {
      for (RowIndex& column : matrix.columns) column = named.index(column);
      matrix.column_count = table.shape().rows;
    };
    renumber(entries);
    FixedSide fixed = fixed_side(&table.buffer());
    std::unique_ptr<Buffer> negatives;
    if (std::optional<NegativeSamples> samples = samples_) {
      renumber(samples->lists);
      negatives = problem_.backend.load_negatives(*std::move(samples));
    }
    fixed.samples = negatives.get();
    const std::unique_ptr<FactorTable> prior = factors.priors_of(side_, rows);
    const auto ratings = problem_.backend.load_ratings(entries.view());
    RowStore solved(problem_.backend, table_for(problem_.options, rows.size()));
    MovedSide moved{&solved.buffer(), ratings.get(), entries.view(), prior.get()};
    moved.effort = SolveMode::kFromScratch;
    solver_->begin_sweep(problem_.backend, fixed, problem_.options.epochs)
        ->solve(moved, std::array{RowRange{0, entries.rows}});
    solved.download({0, entries.rows});
    for (RowIndex k = 0; k < entries.rows; ++k) copy_factors(solved.factors(), k, into, rows[k]);
  }

 private:
  [[nodiscard]] FixedSide fixed_side(const Buffer* table) const {
    FixedSide fixed{table, other_side(side_), problem_.data.lengths(other_side(side_)),
                    problem_.data.lengths(side_).rows};
    fixed.gram = gram_.floats();
    return fixed;
  }

  CompressedMatrix read_batch(EntryIndex most_entries) {
    const RowIndex all = problem_.data.lengths(side_).rows;
    CompressedMatrix entries{0, problem_.data.lengths(other_side(side_)).rows, {0}, {}, {}};
    while (!rest_.empty() && entries.columns.size() + entries.rows < most_entries) {
      const RowRange chunk = chunk_range(all, rest_.front() / chunk_rows(all));
      const CompressedMatrix read = problem_.data.local_rows(side_, {&chunk, 1});
      for (; !rest_.empty() && rest_.front() < chunk.end; rest_ = rest_.subspan(1), ++entries.rows) {
        entries.columns.append_range(read.view().row_columns(rest_.front() - chunk.begin));
        entries.values.append_range(read.view().row_values(rest_.front() - chunk.begin));
        entries.offsets.push_back(entries.columns.size());
      }
    }
    return entries;
  }

  const LostRowProblem& problem_;
  Side side_;
  std::span<const RowIndex> rest_;
  FetchRows fetch_;
  std::unique_ptr<RowSolver> solver_ = make_row_solver(problem_.options);
  BackendFloats gram_{problem_.backend, "Gram matrices"};
  std::optional<NegativeSamples> samples_;
};

class TeamRepair {
 public:
  TeamRepair(const LostRowProblem& problem, const SpreadFactors& factors, const data::Team& team)
      : problem_(problem), factors_(factors), team_(team) {
    for (const Side side : {Side::kUsers, Side::kItems}) {
      made(side) =
          FactorTable::partial({factors.plan.of(side).rows, problem.options.rank, problem.options.objective.biases});
      for (const RowRange rows : lost(side)) made(side).hold(rows);
    }
  }

  std::array<FactorTable, 2> run() && {
    constexpr int kTurns = 2;
    const Side home = problem_.home;
    const std::vector<RowIndex> unmirrored = take_from_mirrors(other_side(home));
    const std::vector<RowIndex> of_home = list_rows(lost(home));
    solve(home, of_home);
    for (int turn = team_.any(!unmirrored.empty()) ? 0 : kTurns; turn < kTurns; ++turn) {
      solve(other_side(home), unmirrored);
      solve(home, of_home);
    }
    return std::move(made_);
  }

 private:
  [[nodiscard]] FactorTable& made(Side side) { return made_.at(static_cast<std::size_t>(side)); }
  [[nodiscard]] const std::vector<RowRange>& lost(Side side) const {
    return factors_.lost.at(static_cast<std::size_t>(side));
  }
  [[nodiscard]] FactorTable own_block(Side side, std::size_t block) {
    const RowRange rows = factors_.plan.of(side).blocks[block];
    return made(side).holds(rows) ? copy_held_rows(made(side), rows)
                                  : factors_.read_block(side, static_cast<std::uint32_t>(block));
  }

  /// Returns the lost rows with interactions of which no member has a mirror.
  std::vector<RowIndex> take_from_mirrors(Side side) {
    const std::vector<std::vector<RowRange>> all_lost = team_.gather(lost(side));
    const TableShards& shards = factors_.plan.of(side);
    RowsByPeer rows(team_.size());
    std::vector<data::Message> values(team_.size());
    if (factors_.mirrors.rows != nullptr) {
      const std::shared_ptr<const FactorTable> table = factors_.mirrors.read();
      for (RowIndex k = 0; k < factors_.mirrors.rows->size(); ++k) {
        const RowIndex row = (*factors_.mirrors.rows)[k];
        const Rank owner = shards.owners[block_of(shards, row)];
        if (!has_rows(all_lost[owner], {row, row + 1})) continue;
        rows[owner].push_back(row);
        append_factors(*table, k, values[owner]);
      }
    }
    rows = exchange_lists(team_, rows);
    values = team_.exchange(std::move(values));
    RowSet restored(shards.rows);
    const std::vector<std::uint8_t> are_exact = team_.gather<std::uint8_t>(factors_.mirrors.is_exact ? 1 : 0);
    for (const int is_exact : {0, 1}) {  // The exact rows overwrite the others.
      for (std::size_t member = 0; member < team_.size(); ++member) {
        if (are_exact[member] != is_exact) continue;
        restored.add(rows[member]);
        read_appended_rows(values[member], rows[member], made(side));
      }
    }
    const RowLengths lengths = problem_.data.lengths(side);
    return rows_where(lost(side), [&](RowIndex row) { return !restored.contains(row) && lengths.count(row) > 0; });
  }

  FactorTable fetch(Side side, std::span<const RowIndex> rows) {
    const TableShards& shards = factors_.plan.of(side);
    std::vector<RowRange> own;
    for (std::size_t b = 0; b < shards.blocks.size(); ++b) {
      if (shards.owners[b] == team_.index()) own.push_back(shards.blocks[b]);
    }
    const auto read = [&](RowRange block) { return own_block(side, block_of(shards, block.begin)); };
    return fetch_rows(team_, own, read, made(side).shape(), rows);
  }

  void solve(Side side, std::span<const RowIndex> rows) {
    constexpr EntryIndex kLeastEntries = EntryIndex{1} << 15U;
    constexpr EntryIndex kBatchesOfShare = 32;
    const Side fixed = other_side(side);
    const TableShards& shards = factors_.plan.of(fixed);
    const bool needs_gram = problem_.options.objective.needs_gram();
    std::vector<float> gram(needs_gram ? SystemLayout{problem_.options.rank, false}.gram_floats() : 0);
    for (std::size_t b = 0; b < shards.blocks.size() && needs_gram; ++b) {
      if (shards.owners[b] == team_.index()) add_gram(problem_, own_block(fixed, b), 1.0F, gram);
    }
    team_.reduce(std::span(gram));
    FetchingSolver solver(problem_, side, rows, gram, std::bind_front(&TeamRepair::fetch, this, fixed));
    const EntryIndex most = std::max(kLeastEntries, problem_.data.entries() / team_.size() / kBatchesOfShare);
    while (team_.any(!solver.is_done())) solver.solve_batch(most, factors_, made(side));
  }

  const LostRowProblem& problem_;
  const SpreadFactors& factors_;
  const data::Team& team_;
  std::array<FactorTable, 2> made_;
};

}  // namespace

std::array<FactorTable, 2> recompute_lost_blocks(const LostRowProblem& problem, const SpreadFactors& factors,
                                                 const data::Team& team) {
  return TeamRepair(problem, factors, team).run();
}

/// The Gram matrix of the home side is estimated from its first rows, which are a random sample.
FactorTable complete_alone(const LostRowProblem& problem, const FactorTable& home, const FactorTable& other,
                           const MirrorCopy& mirrors) {
  constexpr int kTurns = 2;
  constexpr RowIndex kSampledRows = RowIndex{1} << 16U;
  constexpr EntryIndex kLeastEntries = EntryIndex{1} << 18U;
  const Side side = other_side(problem.home);
  FactorTable whole(other.shape());
  for (const RowRange rows : other.held()) whole.copy_rows(other, rows, rows.begin);
  RowSet known(other.rows());
  if (mirrors.rows != nullptr) {
    const std::shared_ptr<const FactorTable> table = mirrors.read();
    for (RowIndex k = 0; k < mirrors.rows->size(); ++k) copy_factors(*table, k, whole, (*mirrors.rows)[k]);
    known.add(*mirrors.rows);
  }
  const RowLengths lengths = problem.data.lengths(side);
  const std::vector<RowIndex> missing = rows_where(rows_without(whole.held(), other.held()), [&](RowIndex row) {
    return !known.contains(row) && lengths.count(row) > 0;
  });
  for (int turn = 0; turn < kTurns && !missing.empty(); ++turn) {
    const RowReader read =
        make_completing_reader(problem.backend, problem.data, problem.options, problem.home, home, whole);
    const RowRange sample{0, std::min(home.rows(), kSampledRows)};
    std::vector<float> gram;
    add_gram(problem, read(sample), static_cast<float>(home.rows()) / static_cast<float>(sample.end), gram);
    FetchingSolver solver(problem, side, missing, gram, [&](std::span<const RowIndex> rows) {
      FactorTable table = table_for(problem.options, rows.size());
      for (RowIndex k = 0; k < rows.size();) {
        const RowRange chunk = chunk_range(home.rows(), rows[k] / chunk_rows(home.rows()));
        for (const FactorTable values = read(chunk); k < rows.size() && rows[k] < chunk.end; ++k)
          copy_factors(values, rows[k] - chunk.begin, table, k);
      }
      return table;
    });
    while (!solver.is_done()) solver.solve_batch(std::max<EntryIndex>(kLeastEntries, other.rows()), {}, whole);
  }
  return whole;
}

}  // namespace concerto
