// What training begins with, whoever runs the epochs.
#include "train/start.hpp"

#include <algorithm>
#include <bit>
#include <cmath>
#include <limits>
#include <string>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/random/philox.hpp"
#include "base/system/processors.hpp"
#include "data/partition.hpp"
#include "model/first_values.hpp"
#include "train/row_store.hpp"
#include "train/solvers/row_solver.hpp"
#include "train/solvers/support.hpp"

namespace concerto {

void check_options(const TrainOptions& options) {
  const auto refuse = [](std::string message, std::string where) {
    throw Error(ErrorCode::kUnsupported, std::move(message), std::move(where));
  };
  if (options.rank == 0) throw Error(ErrorCode::kBadInput, "must be at least 1", "model.rank");
  if (options.epochs == 0) throw Error(ErrorCode::kBadInput, "must be at least 1", "solver.epochs");
  if (options.objective.is_implicit() && !supports(options.solver, "model.objective", "implicit")) {
    refuse("sgd supports only explicit ratings; use als or subspace for implicit feedback", "solver.kind");
  }
  if (options.solver == SolverKind::kAls && options.inner == InnerSolver::kCholesky &&
      options.rank > kMaxCholeskyRank) {
    refuse(fmt::format("cholesky is limited to rank {}, but model.rank is {}; set solver.inner = \"cg\" or "
                       "solver.kind = \"subspace\"",
                       kMaxCholeskyRank, options.rank),
           "solver.inner");
  }
  const LossInfo& loss = loss_of(options.objective);
  if (kSolverTable.at(static_cast<std::size_t>(options.solver)).loss != loss.name) {
    refuse("a loss and its solver must be selected together", "model.loss");
  }
  if (options.rank < loss.min_factors)
    refuse(fmt::format("the {} loss needs at least {} factors", loss.name, loss.min_factors), "model.rank");
  if (options.stop_after > 0 && !options.stop_metric && options.metrics.empty()) {
    throw Error(ErrorCode::kBadInput, "early stopping needs a metric", "solver.stop_metric");
  }
  if (options.objective.nonnegative || (options.nonnegative && options.solver != SolverKind::kSgd)) {
    if (options.solver != SolverKind::kAls || !options.nonnegative || !options.objective.nonnegative) {
      refuse("non-negative factors need SGD, or ALS with `nonnegative` set in both the options and the objective",
             "model.nonnegative");
    }
    if (options.inner != InnerSolver::kCholesky || options.momentum > 0.0 || options.accelerate) {
      refuse("non-negative ALS needs the exact inner solver and no momentum", "model.nonnegative");
    }
  }
  if (options.objective.biases && options.objective.is_implicit()) {
    refuse("biases are supported only for explicit ratings", "model.biases");
  }
}

unsigned threads_of(const TrainOptions& options) {
  return options.threads > 0 ? options.threads : default_threads();
}

std::vector<Metric> stop_metrics(const TrainOptions& options) {
  if (options.stop_metric) return {*options.stop_metric};
  if (options.metrics.empty()) return {};
  return {options.metrics.front()};
}

double value_sum(const CompressedRows& ratings, RowRange rows) {
  double sum = 0.0;
  for (EntryIndex i = ratings.offsets[rows.begin]; i < ratings.offsets[rows.end]; ++i) sum += ratings.value(i);
  return sum;
}

namespace {

void require_warm_shape(const FactorTable& warm, const TableShape& shape) {
  if (warm.shape() == shape) return;
  throw Error(ErrorCode::kBadInput,
              fmt::format("the model has rank {} {} biases, but this run uses rank {} {} biases", warm.rank(),
                          warm.shape().biases ? "with" : "without", shape.rank, shape.biases ? "with" : "without"),
              "model.warm_start");
}

ThreadPool threads_to_draw(const TrainOptions& options, const TableShape& shape) {
  constexpr std::uint64_t kBytesOfAThread = std::uint64_t{1} << 20U;  // drawn in far more time than it takes to start
  const unsigned most = threads_of(options);
  return ThreadPool(
      static_cast<unsigned>(std::min<std::uint64_t>(FactorTable::bytes(shape) / kBytesOfAThread + 1, most)));
}

float positive_unit(const TrainOptions& options) {
  return static_cast<float>(options.init_stddev * std::sqrt(12.0 / options.rank) / 65'536.0);
}

/// Uniform values from 0, with the standard deviation of normal ones. A hash gives four of them.
void draw_positive(const TrainOptions& options, RowIndex row, std::span<float> values) {
  const float unit = positive_unit(options);
  const std::uint64_t seed = options.seed;
  std::uint64_t bits = 0;
  for (std::size_t c = 0; c < values.size(); ++c, bits >>= 16U) {
    if (c % 4 == 0) bits = rng::positive_init_bits(seed, row, c);
    values[c] = unit * static_cast<float>(static_cast<std::uint16_t>(bits));
  }
}

/// An exponent of ones and one more is a carry into the sign: two operations a value, that compilers make vectors of.
bool all_finite(std::span<const float> values) {
  constexpr std::uint32_t kExponent = 0x7f800000U;
  constexpr std::uint32_t kLeastExponent = 0x00800000U;
  std::uint32_t carries = 0;
  for (const float value : values) carries |= (std::bit_cast<std::uint32_t>(value) & kExponent) + kLeastExponent;
  return (carries & 0x80000000U) == 0;
}

}  // namespace

FactorTable start_values(const TrainOptions& options, Side side, const RowLengths& lengths,
                         const std::optional<WarmStart>& warm_start, const std::optional<std::vector<RowRange>>& only) {
  const TableShape shape{lengths.rows, options.rank, options.objective.biases};
  const WarmStart warm = warm_start.value_or(WarmStart{});
  const FactorTable* const given = side == Side::kUsers ? warm.users : warm.items;
  const bool is_read = warm.read != nullptr;
  FactorTable table = only ? FactorTable::partial(shape) : FactorTable(shape);
  for (const RowRange rows : only.value_or(std::vector<RowRange>{})) table.hold(rows);
  const std::unique_ptr<RowSolver> solver = make_row_solver(options);
  const bool is_positive = given == nullptr && !is_read && solver->starts_positive();
  if (is_positive && side == Side::kItems) return table;  // The first sweep computes them.
  ThreadPool pool = threads_to_draw(options, shape);
  if (given != nullptr) {
    require_warm_shape(*given, shape);
  } else if (!is_positive) {
    initialize(table, side, options.seed, options.init_stddev, pool);
    if (is_read) warm.read(side, table);
  }
  for (const RowRange rows : table.held()) {
    pool.parallel_for(rows.size(), 8192, [&](std::size_t begin, std::size_t end, unsigned) {
      const RowRange part{static_cast<RowIndex>(rows.begin + begin), static_cast<RowIndex>(rows.begin + end)};
      if (given != nullptr) table.copy_rows(*given, part, part.begin);
      for (RowIndex r = part.begin; r < part.end; ++r) {
        if (lengths.count(r) > 0 || options.keeps_empty_rows) {
          if (is_positive) draw_positive(options, r, table.row(r));
          solver->constrain(side, given != nullptr || is_read, table.row(r));
        } else {
          std::ranges::fill(table.row(r), 0.0F);
          if (shape.biases) table.biases()[r] = 0.0F;
        }
      }
    });
  }
  return table;
}

bool can_start_on_device(const TrainOptions& options) {
  // In these cases, RowSolver::constrain() does nothing.
  return !options.nonnegative && loss_of(options.objective).reserved_factors == 0;
}

void start_on_device(Backend& backend, const TrainOptions& options, Side side, const RowLengths& lengths,
                     RowStore& store) {
  const bool is_positive = make_row_solver(options)->starts_positive();
  const RandomInit first{
      options.seed, side, is_positive,
      is_positive ? positive_unit(options) : options.init_stddev / std::sqrt(static_cast<double>(options.rank))};
  const std::vector<RowRange> held = store.factors().held();
  std::vector<RowRun> runs;
  for (const RowRange rows : held) {
    if (store.has_rates())
      backend.write_state(store.buffer(), store.local_indices().local(rows),
                          store.rates().subspan(rows.begin, rows.size()));
    for (RowIndex row = rows.begin; row < rows.end; ++row) {
      if (lengths.count(row) == 0 && !options.keeps_empty_rows) continue;
      if (runs.empty() || runs.back().rows.end != row) runs.push_back({{row, row}, store.local_indices().local(row)});
      ++runs.back().rows.end;
    }
  }
  if (!is_positive || side == Side::kUsers) device_of(backend)->draw_factors(store.buffer(), runs, first);
  for (const RowRange rows : held) store.note_changed(rows);
}

bool all_finite(const FactorTable& table, RowRange rows) {
  const std::span all(table.data(), table.rows() * table.stride());
  return all_finite(all.subspan(rows.begin * table.stride(), rows.size() * table.stride())) &&
         (!table.shape().biases || all_finite(table.biases().subspan(rows.begin, rows.size())));
}

void require_meaning(const Objective& objective, const ValueRange& values) {
  if (has_meaning(values.low, objective)) return;
  throw Error(
      ErrorCode::kBadInput,
      fmt::format("an interaction has the negative weight {:g}, so training cannot converge; set "
                  "data.min_value = 0 to drop such interactions, or set model.alpha{} to treat them as dislikes",
                  values.low, loss_of(objective).accepts_dislikes ? "" : " with the squared loss"),
      "model.values");
}

double highest_loss(const Objective& objective, const ValueRange& values, EntryIndex entries) {
  constexpr double kTimesThatOfZeros = 100.0;
  const bool are_scores_bounded = loss_of(objective).reserved_factors > 0;
  if (are_scores_bounded) return std::numeric_limits<double>::infinity();
  const double worst = std::max(
      {1.0, objective.entry_loss(values.low, objective.mean), objective.entry_loss(values.high, objective.mean)});
  return kTimesThatOfZeros * worst * static_cast<double>(entries);
}

Error diverged_error(const TrainOptions& options, const ValueRange& values, std::uint32_t epoch) {
  constexpr float kLargeValue = 1e6F;  // ratings and counts are below; ids and times are not
  std::string remedy = fmt::format("raise {}", loss_of(options.objective).stabilizing_key);
  if (options.solver == SolverKind::kSgd) remedy = "lower solver.learning_rate or raise model.regularization";
  if (options.momentum > 0.0) remedy = "lower solver.momentum or raise model.regularization";
  if (const float largest = std::max(values.high, -values.low); largest > kLargeValue) {
    remedy = fmt::format(
        "the values are as large as {:g}; set model.objective = \"implicit\" if they are counts, or select another "
        "column with data.columns",
        largest);
  }
  const std::string message = fmt::format("training diverged (the loss grows without bound); {}", remedy);
  return Error(ErrorCode::kBadInput, message, fmt::format("epoch {}", epoch)).because(ErrorReason::kDiverged);
}

}  // namespace concerto
