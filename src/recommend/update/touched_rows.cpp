// Recomputes the rows that an update touches (see touched_rows.hpp). The touched rows of a side are gathered into a
// small matrix, with the new rows first.
//
// A popular item has interactions with most users. The contributions of the unchanged users are therefore summed once
// for each touched item (`UnloadedRowSums`) instead of keeping these users in memory, if that saves enough memory.
#include "recommend/update/touched_rows.hpp"

#include <algorithm>
#include <memory>
#include <numeric>
#include <optional>
#include <vector>

#include "concerto/base/error.hpp"

#include "compute/device.hpp"
#include "compute/row_copies.hpp"
#include "data/read_ahead.hpp"
#include "load/fitted_settings.hpp"
#include "machine/memory.hpp"
#include "model/adjustments.hpp"
#include "recommend/cold_rows.hpp"
#include "recommend/update/stored_features.hpp"
#include "recommend/update/update.hpp"
#include "train/solvers/row_solver.hpp"
#include "train/start.hpp"

namespace concerto {
namespace {

/// The interactions of the touched rows, indexed like `TouchedRows::rows`.
struct TouchedEntries {
  CompressedRows source;  ///< The matrix, by user, from which `held` and `absent` are built.
  CompressedMatrix held{};
  std::optional<UnloadedRowSums> absent{};
  mutable std::unique_ptr<Buffer> loaded{};  ///< A copy of `held` in the backend, made on first use.

  [[nodiscard]] EntryIndex count(RowIndex k) const { return held.view().count(k) + (absent ? absent->counts[k] : 0); }
};

struct TouchedRows {
  std::vector<RowIndex> rows;
  RowIndex new_rows = 0;
  /// The rare items that are solved along with their users, but whose new factors are discarded (see `UpdatePlan`).
  std::vector<RowIndex> temporary_rows;
  /// Element 0 has all interactions of the rows. If the rows are shifted (see `UpdatedSide::shift_rows`), element 1 has
  /// only those from before the update.
  std::vector<TouchedEntries> entries;
  std::optional<FactorTable> priors;
  bool stopped_early = false;  ///< Whether training stopped short of the rows' exact solutions, as SGD does.

  [[nodiscard]] bool is_shifted() const noexcept { return entries.size() > 1; }
};

CompressedMatrix entries_of_users(const CompressedRows& by_user, std::span<const RowIndex> users, RowIndex columns) {
  CompressedMatrix some{0, columns, {0}, {}, {}};
  for (RowIndex k = 0; k < users.size(); ++k) {
    if (k > 0 && users[k] / kRowsBetweenDrops != users[k - 1] / kRowsBetweenDrops) drop_pages(by_user);
    append_row(by_user, users[k], some);
  }
  return some;
}

/// Returns the interactions of `count` items, with one row per item. `places` maps each item to its row or to `kNoRow`.
/// Only the `users` for which `column_of` returns a column other than `kNoRow` are included.
template <class ColumnOf>
CompressedMatrix entries_of_items(const CompressedRows& by_user, std::span<const RowIndex> places, RowIndex count,
                                  RowRange users, RowIndex columns, const ColumnOf& column_of) {
  CompressedMatrix some{count, columns, std::vector<EntryIndex>(count + std::size_t{1}), {}, {}};
  const auto for_each_entry = [&](const auto& visit) {
    for (RowIndex user = users.begin; user < std::min(users.end, by_user.rows); ++user) {
      if (user % kRowsBetweenDrops == 0) drop_pages(by_user);
      const RowIndex column = column_of(user);
      if (column == kNoRow) continue;
      for (EntryIndex e = by_user.offsets[user]; e < by_user.offsets[user + 1]; ++e) {
        if (const RowIndex place = places[by_user.columns[e]]; place != kNoRow) visit(place, column, e);
      }
    }
  };
  for_each_entry([&](RowIndex place, RowIndex, EntryIndex) { ++some.offsets[place + std::size_t{1}]; });
  std::partial_sum(some.offsets.begin(), some.offsets.end(), some.offsets.begin());
  some.columns.resize(some.offsets.back());
  if (!by_user.values.empty()) some.values.resize(some.offsets.back());
  std::vector<EntryIndex> next = some.offsets;
  for_each_entry([&](RowIndex place, RowIndex column, EntryIndex e) {
    if (!some.values.empty()) some.values[next[place]] = by_user.values[e];
    some.columns[next[place]++] = column;
  });
  drop_pages(by_user);
  return some;
}

TouchedRows touched_rows(const Model& old, const UpdateMatrices& data, Side side, SolverKind solver,
                         EntryIndex rare_entries) {
  const bool of_users = side == Side::kUsers;
  const CompressedRows& added = data.added;
  std::vector<bool> is_touched(of_users ? added.rows : added.column_count);
  for (RowIndex user = 0; user < added.rows; ++user) {
    for (const RowIndex item : added.row_columns(user)) is_touched[of_users ? user : item] = true;
  }
  TouchedRows touched;
  for (RowIndex user = 0; rare_entries > 0 && user < added.rows; ++user) {
    if (added.count(user) == 0) continue;
    for (const RowIndex item : data.all.row_columns(user)) {
      if (is_touched[item] || data.item_lengths.count(item) > rare_entries || !is_warm(old, side, item)) continue;
      is_touched[touched.temporary_rows.emplace_back(item)] = true;
    }
  }
  for (RowIndex row = 0; row < is_touched.size(); ++row) {
    if (is_touched[row]) touched.rows.push_back(row);
  }
  const auto is_new = [&](RowIndex row) { return !is_warm(old, side, row); };
  touched.new_rows =
      static_cast<RowIndex>(std::ranges::stable_partition(touched.rows, is_new).begin() - touched.rows.begin());
  touched.priors = stored_priors(old, side, touched.rows);
  touched.stopped_early = !traits_of(solver).solves_rows;
  touched.entries.push_back({data.all});
  if (touched.stopped_early || lacks_priors(old, side)) touched.entries.push_back({data.before});
  return touched;
}

/// The rows of a factor matrix that are in memory. Cold rows are zero.
struct InMemoryRows {
  FactorTable factors;
  std::vector<RowIndex> places{};  ///< See FixedSide::row_slots.

  [[nodiscard]] RowIndex slot_of(RowIndex row) const { return places.empty() ? row : places[row]; }
};

/// Makes `table` available to the backend. A CPU reads it in place, and a GPU gets a copy.
std::unique_ptr<Buffer> as_backend_buffer(Backend& backend, FactorTable& table) {
  if (device_of(backend) != nullptr) return upload_table(table, backend);
  auto shown = std::make_unique<HostTable>(TableShape{0, table.rank()});
  shown->factors = table.window({0, table.rows()});
  return shown;
}

/// Chooses the users to keep in memory. Their factors are still zero in the result.
InMemoryRows choose_users_to_load(const RowSolver& solver, const TrainOptions& options, const UpdateMatrices& data,
                                  std::span<const RowIndex> touched, std::uint64_t sum_bytes) {
  constexpr std::uint64_t kSmallBytes = std::uint64_t{32} << 20U;
  TableShape shape{data.all.rows, options.rank, options.objective.biases};
  std::vector<RowIndex> places;
  if (FactorTable::bytes(shape) > std::max(kSmallBytes, 8 * sum_bytes)) {
    places.assign(std::exchange(shape.rows, 0), kNoRow);
    for (const RowIndex user : touched) places[user] = 0;
    for (std::uint32_t epoch = 1; epoch <= options.epochs; ++epoch) {
      for (const RowIndex user :
           solver.sampled_rows({nullptr, Side::kUsers, data.all, data.item_lengths.rows}, epoch).rows)
        places[user] = 0;
    }
    for (RowIndex& place : places) place = place == kNoRow ? kNoRow : shape.rows++;
  }
  require_memory(FactorTable::bytes(shape) + (places.empty() ? 0 : sum_bytes), {}, "updating the factors", "");
  return {FactorTable(shape), std::move(places)};
}

/// Reads the factors of the users that are kept in memory, and collects the interactions and `UnloadedRowSums` of the
/// touched items.
void read_users(const Model& old, Backend& backend, const RowSolver& solver, std::uint64_t sum_bytes,
                InMemoryRows& users, TouchedRows& items) {
  const CompressedRows all = items.entries.front().source;
  const auto count = static_cast<RowIndex>(items.rows.size());
  std::vector<RowIndex> places(all.column_count, kNoRow);
  for (RowIndex k = 0; k < count; ++k) places[items.rows[k]] = k;
  for (TouchedEntries& entries : items.entries) {
    entries.held = entries_of_items(entries.source, places, count, {0, all.rows}, users.factors.rows(),
                                    [&](RowIndex user) { return users.slot_of(user); });
    if (!users.places.empty()) entries.absent.emplace();
  }
  // Each batch of users makes a pass over all `UnloadedRowSums`, so a batch should not be much smaller than these sums.
  const std::uint64_t batch_bytes = std::max(std::uint64_t{8} << 20U, users.places.empty() ? 0 : sum_bytes / 2);
  for (const RowRange rows : cut_batches(old.users.rows(), old.users.stride() * sizeof(float), batch_bytes)) {
    FactorTable batch = trained_users(old, rows);
    zero_cold_rows(old, Side::kUsers, batch, rows.begin);
    for (RowIndex k = 0; k < rows.size(); ++k) {
      if (users.slot_of(rows.begin + k) == kNoRow) continue;
      copy_factors(batch, k, users.factors, users.slot_of(rows.begin + k));
      std::ranges::fill(batch.row(k), 0.0F);
    }
    if (users.places.empty()) continue;
    const std::unique_ptr<Buffer> shown = as_backend_buffer(backend, batch);
    const auto if_absent = [&](RowIndex user) { return users.places[user] == kNoRow ? user - rows.begin : kNoRow; };
    for (TouchedEntries& entries : items.entries) {
      const CompressedMatrix absent = entries_of_items(entries.source, places, count, rows, rows.size(), if_absent);
      solver.add_unloaded_rows(backend, *shown, batch.shape(), absent.view(), *entries.absent);
    }
  }
}

/// One factor matrix of the model during an update, and its touched rows.
class UpdatedSide {
 public:
  UpdatedSide(Backend& backend, const RowSolver& solver, Side side, const RowLengths& lengths, TouchedRows touched,
              InMemoryRows held, RowIndex cold_rows)
      : backend_(backend),
        solver_(solver),
        side_(side),
        lengths_(lengths),
        touched_(std::move(touched)),
        held_(std::move(held)),
        cold_rows_(cold_rows),
        gathered_({static_cast<RowIndex>(touched_.rows.size()), held_.factors.rank(), held_.factors.shape().biases}),
        target_(backend.create_table(gathered_.shape())) {
    // New rows start at random, because zero is a fixed point for new users and items that interact only with each
    // other.
    initialize(gathered_, side, 1, 0.01);
    for (RowIndex k = 0; k < gathered_.rows(); ++k) {
      const RowIndex place = held_.slot_of(touched_.rows[k]);
      if (k >= touched_.new_rows) {
        copy_factors(held_.factors, place, gathered_, k);
      } else {
        solver.constrain(side, false, gathered_.row(k));
        copy_factors(gathered_, k, held_.factors, place);
      }
    }
    backend_.write_rows(*target_, {touched_.new_rows, gathered_.rows()}, gathered_);
  }

  [[nodiscard]] ChangedRows result() && {
    std::ranges::sort(touched_.temporary_rows);
    for (RowIndex& row : touched_.rows) row = std::ranges::binary_search(touched_.temporary_rows, row) ? kNoRow : row;
    return {std::move(touched_.rows), std::move(gathered_)};
  }

  [[nodiscard]] RowIndex touched_count() const noexcept { return gathered_.rows(); }

  /// Computes the new rows from scratch.
  void solve_new_rows(UpdatedSide& fixed) {
    const RowRange rows{0, touched_.new_rows};
    if (rows.size() == 0) return;
    solve(*begin_sweep(fixed, 1), rows, SolveMode::kFromScratch);
    store_solved_rows(rows);
  }

  /// Updates all touched rows. The new rows started farthest from their solutions, so the last epoch solves them from
  /// scratch again.
  void sweep(UpdatedSide& fixed, std::uint32_t epoch, bool is_last) {
    const std::unique_ptr<RowSweep> sweep = begin_sweep(fixed, epoch);
    solve(*sweep, {0, touched_.new_rows}, is_last ? SolveMode::kFromScratch : SolveMode::kRefine);
    const RowRange known{touched_.new_rows, touched_count()};
    touched_.is_shifted() ? shift_rows(*sweep, known) : solve(*sweep, known, SolveMode::kRefine);
    store_solved_rows({0, touched_count()});
  }

 private:
  [[nodiscard]] std::unique_ptr<RowSweep> begin_sweep(UpdatedSide& fixed, std::uint32_t epoch) const {
    fixed.whole_.reset();  // Free the old copy before making a new one.
    fixed.whole_ = as_backend_buffer(backend_, fixed.held_.factors);
    FixedSide rows{fixed.whole_.get(), fixed.side_, fixed.lengths_, lengths_.rows, fixed.cold_rows_};
    rows.row_slots = fixed.held_.places;
    return solver_.begin_sweep(backend_, rows, epoch);
  }

  void solve(RowSweep& sweep, RowRange rows, SolveMode effort, const TouchedEntries& entries) {
    if (!entries.loaded) entries.loaded = backend_.load_ratings(entries.held.view());
    MovedSide moved{target_.get(), entries.loaded.get(), entries.held.view(),
                    touched_.priors ? &*touched_.priors : nullptr};
    moved.effort = effort;
    moved.absent = entries.absent ? &*entries.absent : nullptr;
    if (rows.size() > 0) sweep.solve(moved, {&rows, 1});
  }
  void solve(RowSweep& sweep, RowRange rows, SolveMode effort) { solve(sweep, rows, effort, touched_.entries.front()); }

  /// Adds to each row the difference between its exact solutions with and without the new interactions. Unlike
  /// replacing the row by its exact solution, this keeps the effect of SGD's early stopping, which avoids overfitting,
  /// and of a prior that the model has not stored.
  void shift_rows(RowSweep& sweep, RowRange rows) {
    const TouchedEntries& all = touched_.entries.front();
    const TouchedEntries& before = touched_.entries.back();
    FactorTable solved(gathered_.shape());
    const auto add_solution = [&](float sign, const TouchedEntries& entries) {
      solve(sweep, rows, SolveMode::kFromScratch, entries);
      backend_.read_rows(*target_, rows, solved);
      for (RowIndex k = rows.begin; k < rows.end; ++k) {
        for (std::uint32_t c = 0; c < solved.rank(); ++c) gathered_.row(k)[c] += sign * solved.row(k)[c];
        if (solved.shape().biases) gathered_.biases()[k] += sign * solved.bias(k);
      }
    };
    add_solution(-1.0F, before);
    // The difference between SGD's row and the exact solution must fade as the row gains interactions. The exponent was
    // chosen on validation sets of MovieLens.
    for (RowIndex k = rows.begin; touched_.stopped_early && k < rows.end; ++k) {
      const float earlier =
          static_cast<float>(before.count(k)) / static_cast<float>(std::max<EntryIndex>(all.count(k), 1));
      for (float& value : gathered_.row(k)) value *= earlier * earlier;
      if (solved.shape().biases) gathered_.biases()[k] *= earlier * earlier;
    }
    add_solution(1.0F, all);
    for (RowIndex k = rows.begin; k < rows.end; ++k) solver_.constrain(side_, true, gathered_.row(k));
    backend_.write_rows(*target_, rows, gathered_);
  }

  void store_solved_rows(RowRange rows) {
    backend_.read_rows(*target_, rows, gathered_);
    if (!all_finite(gathered_, rows)) {
      throw Error(ErrorCode::kBadInput, "the updated factors are not finite; check the new values for huge numbers");
    }
    for (RowIndex k = rows.begin; k < rows.end; ++k)
      copy_factors(gathered_, k, held_.factors, held_.slot_of(touched_.rows[k]));
  }

  Backend& backend_;
  const RowSolver& solver_;
  Side side_;
  RowLengths lengths_;
  TouchedRows touched_;
  InMemoryRows held_;
  RowIndex cold_rows_;
  FactorTable gathered_;
  std::unique_ptr<Buffer> whole_;  ///< The rows that are in memory, as a buffer of the backend.
  std::unique_ptr<Buffer> target_;
};

}  // namespace

std::array<ChangedRows, 2> compute_touched_rows(const Model& old, const UpdateMatrices& data,
                                                const BackendForUpdate& backend_for) {
  const ChangedRows none{{}, gather_factors(old.items, {})};
  if (data.added.entries() == 0) return {none, none};
  TrainOptions options = train_options_of(old);
  options.is_warm = true;
  options.seed = data.all.entries();  // Successive updates draw different samples.
  const UpdatePlan plan = make_row_solver(options)->update_plan();
  TouchedRows of_users = touched_rows(old, data, Side::kUsers, options.solver, 0);
  TouchedRows of_items = touched_rows(old, data, Side::kItems, options.solver, plan.rare_item_entries);
  // Shifting (see `UpdatedSide::shift_rows`) adds a correction to each row, so it must run for only one epoch.
  options.epochs = of_users.is_shifted() || of_items.is_shifted() ? 1 : plan.epochs;
  const std::unique_ptr<RowSolver> solver = make_row_solver(options);
  for (TouchedEntries& entries : of_users.entries)
    entries.held = entries_of_users(entries.source, of_users.rows, data.all.column_count);
  const std::uint64_t sum_bytes =
      of_items.entries.size() * of_items.rows.size() * solver->sum_floats_per_item() * sizeof(float);
  InMemoryRows some_users = choose_users_to_load(*solver, options, data, of_users.rows, sum_bytes);
  EntryIndex entries = of_users.entries.front().held.view().entries();
  for (const RowIndex item : of_items.rows) entries += data.item_lengths.count(item);
  const auto touched_users = static_cast<RowIndex>(of_users.rows.size());
  const auto touched_items = static_cast<RowIndex>(of_items.rows.size());
  const WorkModel work = solver->work_model();
  // The backend holds a copy of the touched rows in addition to the others. A shift also needs the earlier
  // interactions.
  Backend& backend = backend_for({.users = some_users.factors.rows() + touched_users,
                                  .items = data.item_lengths.rows + touched_items,
                                  .entries = entries,
                                  .rank = options.rank,
                                  .negatives = options.negatives},
                                 options.epochs * (work.per_entry * static_cast<double>(entries) +
                                                   work.per_row * (touched_users + touched_items)));
  read_users(old, backend, *solver, sum_bytes, some_users, of_items);
  InMemoryRows all_items{with_more_rows(trained_items(old), data.item_lengths.rows)};
  zero_cold_rows(old, Side::kItems, all_items.factors, 0);
  UpdatedSide users(backend, *solver, Side::kUsers, data.all, std::move(of_users), std::move(some_users),
                    appended_cold_rows(old, Side::kUsers));
  UpdatedSide items(backend, *solver, Side::kItems, data.item_lengths, std::move(of_items), std::move(all_items),
                    appended_cold_rows(old, Side::kItems));
  users.solve_new_rows(items);
  items.solve_new_rows(users);
  for (std::uint32_t epoch = 1; epoch <= options.epochs; ++epoch) {
    items.sweep(users, epoch, epoch == options.epochs);
    users.sweep(items, epoch, epoch == options.epochs);
  }
  return {std::move(users).result(), std::move(items).result()};
}

}  // namespace concerto
