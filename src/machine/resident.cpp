// Implements the GPU self-checks for operations on data that stays in GPU memory.
#include "machine/resident.hpp"

#include <cmath>
#include <ranges>

#include "train/features/ridge.hpp"
#include "train/metrics/resident_test_set.hpp"
#include "train/row_store.hpp"
#include "train/solvers/row_solver.hpp"
#include "train/solvers/tile_solver.hpp"
#include "train/sums/packed_gram.hpp"

namespace concerto::self_check {
namespace {

BackendFloats backend_floats(Backend& backend, const std::vector<float>& values) {
  BackendFloats floats(backend, "the self-check");
  copy_from_host(backend, values, floats.resize(values.size()));
  return floats;
}
BackendFloats backend_floats(Backend& backend, std::size_t zeros) {
  return backend_floats(backend, std::vector<float>(zeros));
}

/// Returns a matrix in which row r has the columns that are congruent to r modulo `step`.
CompressedMatrix striped_matrix(RowIndex rows, RowIndex columns, RowIndex step) {
  CompressedMatrix matrix{rows, columns, {0}, {}, {}};
  for (RowIndex row = 0; row < rows; ++row) {
    for (RowIndex column = row % step; column < columns; column += step) {
      matrix.columns.push_back(column);
      matrix.values.push_back(static_cast<float>(1 + (row + column) % 3));
    }
    matrix.offsets.push_back(matrix.columns.size());
  }
  return matrix;
}

}  // namespace

void check_row_copies(Backend& backend, const FactorTable& table, Recorder& recorder) {
  const std::array all{RowRange{0, table.rows()}};
  const std::array runs{RowRun{all[0]}};
  const std::size_t floats = table.rows() * packed_floats(table.shape(), false);
  Device* const device = device_of(backend);
  recorder.begin("packed rows");
  auto rows = upload(backend, table);
  if (device != nullptr) {  // These operations together must leave the rows unchanged.
    const BackendFloats packed = backend_floats(backend, floats);
    const BackendFloats doubled = backend_floats(backend, floats);
    device->pack_rows(*rows, runs, false, packed.floats().data());
    device->add_in_order(packed.floats().data(), 0, 2, doubled.floats(), false);
    device->subtract(doubled.floats(), packed.floats().data());
    rows = backend.create_table(table.shape());
    device->unpack_rows(doubled.floats().data(), runs, false, *rows);
  }
  recorder.record(backend, *rows, table.shape());

  recorder.begin("random factors");
  FactorTable drawn(table.shape());
  if (device == nullptr) initialize(drawn, Side::kUsers, 1, std::sqrt(table.rank()));
  rows = upload(backend, drawn);
  if (device != nullptr) device->draw_factors(*rows, runs, {.seed = 1});
  recorder.record(backend, *rows, table.shape());

  recorder.begin("finiteness and checksums");
  std::array is_finite{true, device != nullptr};
  std::array<std::uint64_t, 2> digests{0, 1};
  for (std::size_t k = 0; device != nullptr && k < 2; ++k) {
    device->measure_finiteness(*rows, all, is_finite[k]);
    device->measure_digests(*rows, all, false, {&digests[k], 1});
    device->fill_factors(*rows, {1, 2}, std::numeric_limits<float>::infinity());
    device->finish();
  }
  recorder.record(std::vector{is_finite[0], is_finite[1], digests[0] != digests[1]}, 1);
}

/// Checks the evaluation of metrics. All products are exact in fp32, so the lists are the same on all backends.
void check_test_set(Backend& backend, const TableShape& shape, Recorder& recorder) {
  constexpr RowIndex kUsers = 3;
  constexpr RowIndex kItems = 60;
  const RowStore users(backend, random_table({kUsers, shape.rank, shape.biases}, 6, 1.0F, 9));
  const RowStore items(backend, random_table({kItems, shape.rank, shape.biases}, 6, 1.0F, 10));
  const HeldOut test{striped_matrix(kUsers, kItems, 2), {{0, kNoRow, 30.0F}, {kNoRow, 1, 40.0F}}};
  ResidentTestSet resident;
  Scorer scorer{&backend, &users.buffer(), &items.buffer(), &users.factors(), &items.factors()};
  recorder.begin("metrics");
  scorer.resident = resident.load(backend, test, nullptr);
  const std::vector metrics{parse_metric("mae"), parse_metric("ndcg@9"), parse_metric("coverage@5")};
  std::vector<double> values;
  for (const auto& [name, value] : evaluate(scorer, test, striped_matrix(kUsers, kItems, 5).view(), metrics).values)
    values.push_back(value);
  recorder.record(values, 1);
}

void check_features(Backend& backend, const SmallSweep& sweep, Recorder& recorder) {
  constexpr std::uint32_t kSteps = 2;
  const TableShape& shape = sweep.updated.shape();
  const std::array all{RowRange{0, shape.rows}};
  const std::array runs{RowRun{all[0]}};
  const Objective& objective = sweep.options.objective;
  Ridge ridge(std::make_shared<RowFeatures>(striped_matrix(shape.rows, 5, 3)), {all[0]}, std::vector(shape.rows, 2.0F),
              shape, 0.5, 1);
  const auto target = upload(backend, sweep.updated);
  const auto fixed = upload(backend, sweep.fixed);
  const auto ratings = backend.load_ratings(sweep.entries);
  MovedSide moved{target.get(), ratings.get(), sweep.entries};

  recorder.begin("the regression on features");
  std::unique_ptr<DeviceRidge> on_device;
  FactorTable priors(shape);
  double penalty = 0.0;
  if (Device* const device = device_of(backend)) {
    on_device = ridge.copy_to(*device, 1.0F, objective);
    on_device->fit(*target, runs, kSteps, {});
    // With an empty range of rows, this measures only the regularization penalty of the feature map.
    on_device->measure_penalty_change(*target, std::array{RowRun{}}, penalty);
    moved.device_prior = &on_device->predict(*target, runs);
    device->finish();
  } else {
    ridge.fit(sweep.updated, kSteps);
    penalty = ridge.penalty(objective.regularization, objective.bias_regularization);
    ridge.predict(all[0], priors, 0, 1.0F);
    moved.prior = &priors;
  }
  recorder.record(penalty);

  recorder.begin("solve_rows (priors)");
  make_row_solver(sweep.options)
      ->begin_sweep(backend, {fixed.get(), Side::kItems, {sweep.fixed.rows(), {}}}, 1)
      ->solve(moved, all);
  if (on_device) device_of(backend)->finish();
  recorder.record(backend, *target, shape);
}

void check_partition_kernels(Backend& backend, const SmallSweep& sweep, bool sums_products, const TileProblem& problem,
                             Recorder& recorder) {
  const TrainOptions& options = sweep.options;
  const RowRange all{0, sweep.updated.rows()};
  Device* const device = device_of(backend);
  recorder.begin(sums_products ? "partitioned conjugate gradient" : "partitioned sums");
  RowStore moved(backend, sweep.updated);
  const auto fixed = upload(backend, sweep.fixed);
  const auto ratings = backend.load_ratings(sweep.entries);
  const std::array summed{RowRange{0, std::min<RowIndex>(sweep.fixed.rows(), 40)}};
  const BackendFloats gram = backend_floats(backend, options.objective.needs_gram()
                                                         ? PackedGram(backend, sweep.fixed.shape(), summed).of(*fixed)
                                                         : std::vector<float>());
  TileInputs inputs{&backend, sweep.fixed.rows(), [&sweep]() -> const FactorTable& { return sweep.updated; }};
  for (RowIndex row = 0; row < all.end; ++row) inputs.counts.push_back(sweep.entries.count(row));
  const auto counts = device != nullptr ? device->load_counts(inputs.counts, inputs.fixed_rows) : nullptr;
  const auto prepared = gram.floats().empty() ? nullptr : backend.prepare_part(*fixed, options.rank, gram.floats());
  inputs.problem = {ratings.get(),
                    counts.get(),
                    fixed.get(),
                    &moved.buffer(),
                    gram.floats(),
                    prepared.get(),
                    options.objective,
                    options.inner,
                    options.cg_steps,
                    0.0,
                    0.0,
                    problem.negatives,
                    problem.terms,
                    problem.variant};
  const std::unique_ptr<TileSolver> solver = make_row_solver(options)->make_tile_solver(inputs, sums_products);
  const RowList reversed =
      moved.list(std::ranges::to<std::vector>(std::views::iota(0U, all.end) | std::views::reverse));
  const std::uint32_t last = sums_products ? options.cg_steps : 0;
  for (std::uint32_t pass = 0; pass <= last; ++pass) {
    const BackendFloats sums = backend_floats(backend, all.size() * solver->sum_floats(pass));
    const BackendFloats results = backend_floats(backend, all.size() * solver->result_floats(pass));
    const BackendFloats picked = backend_floats(backend, sums.floats().size());
    solver->sum(pass, all, sums.floats());
    // The sums take the detour of a job, in which they are sent and added by lists of rows.
    pick_listed(backend, sums.floats().data(), reversed.rows(), solver->sum_floats(pass), picked.floats().data());
    add_in_order(backend, {}, sums.floats());
    add_to_listed(backend, picked.floats().data(), reversed.rows(), solver->sum_floats(pass), sums.floats().data());
    solver->solve(pass, all, sums.floats(), results.floats());
    const std::span<const float> solved = solver->apply(pass, results.floats());
    if (pass == last) moved.unpack_listed(solved.data(), reversed.rows());
  }
  moved.unpack(moved.read_listed(reversed.rows()).floats().data(), std::array{RowRun{all}});
  if (device != nullptr) device->finish();
  recorder.record(backend, moved.buffer(), moved.shape(),
                  problem.negatives != nullptr ? kRoundedWeightsTolerance : kTolerance);
}

}  // namespace concerto::self_check
