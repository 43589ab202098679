// Implements implicit_als.hpp. The engine solves for the items first, whereas the `implicit` library solves for the
// users first. To match that library, the matrix is trained transposed, so the engine's users are the caller's items.
#include "implicit_als.hpp"

#include <algorithm>
#include <array>
#include <optional>
#include <span>

#include "concerto/base/error.hpp"

#include "base/system/large_array.hpp"
#include "compute/backends.hpp"
#include "config/train_options.hpp"
#include "data/dataset.hpp"
#include "interpreter.hpp"
#include "machine/engine.hpp"
#include "train/solvers/fold_in.hpp"
#include "train/state.hpp"

namespace concerto::python {
namespace {

Objective make_als_objective(const Settings& settings) {
  Objective objective;
  objective.kind = ObjectiveKind::kImplicitAlpha;
  objective.confidence = Confidence::kProduct;
  objective.alpha = settings.alpha;
  objective.regularization = settings.regularization;
  objective.regularization_exponent = 0.0;
  return objective;
}

/// Throws if Ctrl-C was pressed or the interpreter is shutting down, which aborts the computation.
void throw_if_interrupted() {
  if (python_shutdown_token().stop_requested())
    throw Error(ErrorCode::kCancelled, "the Python interpreter is shutting down");
  const nb::gil_scoped_acquire lock;
  if (PyErr_CheckSignals() != 0) throw nb::python_error();
}

TrainOptions make_train_options(const Settings& settings, std::uint32_t rank, std::uint32_t iterations,
                                bool with_loss) {
  TrainOptions options;
  options.objective = make_als_objective(settings);
  options.rank = rank;
  options.inner = settings.cg_steps == 0 ? InnerSolver::kCholesky : InnerSolver::kCg;
  options.cg_steps = settings.cg_steps;
  options.epochs = iterations;
  options.evaluate_every = with_loss ? 1 : 0;
  options.keeps_empty_rows = true;
  return options;
}

double sum_of_confidences(const CompressedRows& entries, const Objective& objective) {
  double sum = static_cast<double>(entries.rows) * entries.column_count - static_cast<double>(entries.entries());
  for (EntryIndex e = 0; e < entries.entries(); ++e) sum += objective.observed_confidence(entries.value(e));
  return sum;
}

/// Copies the factors after each epoch.
class FactorCopier final : public StateTaker {
 public:
  explicit FactorCopier(ThreadPool& pool) : pool_(&pool) {}
  [[nodiscard]] StateWish wish(std::uint32_t /*epoch*/) override { return {.is_due = true}; }
  void take(const StateView& state) override {
    for (const StateArray& array : state.arrays) {
      float* const copy = copies_.at(array.side == Side::kItems ? 0 : 1).emplace(array.rows, array.width).data();
      prefer_large_pages(copy, sizeof(float) * array.rows * array.width);
      pool_->parallel_for(array.rows, (std::size_t{1} << 19U) / array.width + 1,
                          [&](std::size_t begin, std::size_t end, unsigned) {
                            for (std::size_t row = begin; row < end; ++row)
                              std::copy_n(array.data + row * array.stride, array.width, copy + row * array.width);
                          });
    }
  }
  [[nodiscard]] nb::object release() {
    return nb::make_tuple(copies_[0].value().release(), copies_[1].value().release());
  }

 private:
  ThreadPool* pool_;
  std::array<std::optional<Output<float, 2>>, 2> copies_;
};

}  // namespace

nb::tuple train_als(const SparseRows& by_user, const FactorArray& users, const FactorArray& items,
                    const Settings& settings, std::uint32_t iterations, bool with_loss, bool with_factors,
                    const nb::callable& on_iteration) {
  const TrainResult result = without_gil([&] {
    const TrainOptions options =
        make_train_options(settings, static_cast<std::uint32_t>(users.shape(1)), iterations, with_loss);
    ComputeConfig compute;
    compute.backend = settings.use_gpu ? "cuda" : "cpu";
    compute.threads = settings.threads;
    const Log silent;
    Engine engine(compute, silent);  // Each call starts new threads, because the process may have forked.
    CompressedRows entries = by_user.view();
    if (std::ranges::all_of(entries.values, [](float value) { return value == 1.0F; })) entries.values = {};
    const CompressedMatrix by_item = transpose(entries, engine.pool());
    const Dataset data(by_item.view(), entries);
    if (settings.use_gpu) engine.settle_for(memory_shape(options, data, engine.pool().size()), "training");
    const double confidences = with_loss ? sum_of_confidences(by_user.view(), options.objective) : 1.0;
    std::array<FactorTable, 2> initial = {to_factor_table(items), to_factor_table(users)};
    FactorCopier copier(engine.pool());
    TrainObserver observer;
    observer.on_step = [&initial](std::uint32_t, double) {
      initial = {};  // The engine has its own copy by now.
      throw_if_interrupted();
    };
    observer.on_epoch = [&](const EpochRecord& record) {
      const nb::gil_scoped_acquire lock;
      on_iteration(with_loss ? nb::cast(record.loss.value() / confidences) : nb::none(),
                   with_factors ? copier.release() : nb::none());
    };
    return train(engine.backend(), data, nullptr, nullptr, options, WarmStart{&initial.front(), &initial.back()},
                 observer, {}, {std::nullopt, with_factors ? &copier : nullptr});
  });
  return nb::make_tuple(to_output_array(result.items).release(), to_output_array(result.users).release());
}

double mean_loss(const SparseRows& by_user, const FactorArray& users, const FactorArray& items,
                 const Settings& settings) {
  ThreadPool pool(settings.threads);
  const auto backend = make_cpu_backend(pool);
  const Objective objective = make_als_objective(settings);
  const CompressedRows entries = by_user.view();
  const auto user_table = upload(users, *backend);
  const auto item_table = upload(items, *backend);
  double sum =
      backend->entry_loss(*backend->load_ratings(entries), {0, entries.rows}, *user_table, *item_table, objective);
  sum += backend->inner_product(*backend->gram(*user_table), *backend->gram(*item_table));
  for (const FactorArray* factors : {&users, &items}) {
    for (const double value : std::span(factors->data(), factors->size()))
      sum += settings.regularization * value * value;
  }
  return sum / sum_of_confidences(entries, objective);
}

Output<float, 2> solve_rows(const SparseRows& rows, const FactorArray& fixed, const Settings& settings) {
  ThreadPool pool(rows.view().rows == 1 ? 1 : settings.threads);
  const auto backend = make_cpu_backend(pool);
  return to_output_array(fold_in_users(*backend, to_factor_table(fixed), rows.view(), make_als_objective(settings)));
}

}  // namespace concerto::python
