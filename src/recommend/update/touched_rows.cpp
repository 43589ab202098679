// See touched_rows.hpp. The touched rows of a side are gathered into a small matrix, with the new rows first.
#include "recommend/update/touched_rows.hpp"

#include <algorithm>
#include <memory>
#include <vector>

#include "concerto/base/error.hpp"
#include "concerto/compute/backends.hpp"
#include "concerto/data/dataset.hpp"

#include "train/softmax/fold_in.hpp"
#include "train/softmax/schedule.hpp"
#include "train/softmax/sweep.hpp"
#include "train/start.hpp"

namespace concerto {
namespace {

constexpr std::uint32_t kUpdateCgSteps = 3;
// The constants of the softmax loss were chosen on a validation set of Gowalla.
constexpr std::uint32_t kUpdateNegatives = 512;
constexpr float kUpdateRate = 0.3F;
constexpr std::array kRatesOfNewRows{2.0F, 0.7F};

struct TouchedRows {
  std::vector<RowIndex> rows;
  RowIndex new_rows = 0;
  CompressedMatrix entries;  ///< by place in `rows`
};

TouchedRows list_touched(const std::vector<bool>& is_touched, const IdMap& before) {
  TouchedRows touched;
  for (RowIndex row = 0; row < is_touched.size(); ++row) {
    if (is_touched[row]) touched.rows.push_back(row);
  }
  const auto is_new = [&before](RowIndex row) { return row >= before.size() || !before.is_used(row); };
  touched.new_rows =
      static_cast<RowIndex>(std::ranges::stable_partition(touched.rows, is_new).begin() - touched.rows.begin());
  return touched;
}

TouchedRows touched_users(const CompressedRows& added, const CompressedRows& all, const IdMap& before) {
  std::vector<bool> is_touched(added.rows);
  for (RowIndex row = 0; row < added.rows; ++row) is_touched[row] = added.count(row) > 0;
  TouchedRows users = list_touched(is_touched, before);
  users.entries = copy_rows(all, users.rows);
  return users;
}

TouchedRows touched_items(const CompressedRows& added, const CompressedRows& all, const RowLengths& lengths,
                          const IdMap& before) {
  std::vector<bool> is_touched(added.column_count);
  for (const RowIndex item : added.columns) is_touched[item] = true;
  TouchedRows items = list_touched(is_touched, before);
  CompressedMatrix& entries = items.entries = {static_cast<RowIndex>(items.rows.size()), all.rows, {0}, {}, {}};
  std::vector<EntryIndex> next(all.column_count);
  for (const RowIndex item : items.rows) {
    next[item] = entries.offsets.back();
    entries.offsets.push_back(next[item] + lengths.count(item));
  }
  entries.columns.resize(entries.offsets.back());
  if (!all.values.empty()) entries.values.resize(entries.offsets.back());
  for (RowIndex user = 0; user < all.rows; ++user) {
    for (EntryIndex e = all.offsets[user]; e < all.offsets[user + 1]; ++e) {
      if (!is_touched[all.columns[e]]) continue;
      const EntryIndex place = next[all.columns[e]]++;
      entries.columns[place] = user;
      if (!all.values.empty()) entries.values[place] = all.values[e];
    }
  }
  return items;
}

/// One matrix of the model, on the host and in the backend, and its touched rows.
class UpdatedSide {
 public:
  UpdatedSide(Backend& backend, const Objective& objective, Side side, const RowLengths& lengths, TouchedRows touched,
              FactorTable& factors)
      : backend_(backend),
        objective_(objective),
        side_(side),
        lengths_(lengths),
        touched_(std::move(touched)),
        factors_(factors),
        gathered_({touched_.entries.rows, factors.rank(), factors.shape().biases}),
        whole_(backend.create_table(factors.shape())),
        target_(backend.create_table(gathered_.shape())),
        ratings_(backend.load_ratings(touched_.entries.view())) {
    // Zero is a fixed point for new users and new items that have only each other.
    initialize(gathered_, side, 1, 0.01);
    for (RowIndex k = 0; k < gathered_.rows(); ++k) {
      const RowIndex row = touched_.rows[k];
      if (k >= touched_.new_rows) {
        gathered_.copy_rows(factors_, {row, row + 1}, k);
      } else {
        factors_.copy_rows(gathered_, {k, k + 1}, row);
      }
    }
    backend_.write_rows(*whole_, {0, factors_.rows()}, factors_);
    backend_.write_rows(*target_, {touched_.new_rows, gathered_.rows()}, gathered_);
  }

  [[nodiscard]] RowIndex touched() const noexcept { return gathered_.rows(); }

  /// Computes the new rows from nothing.
  void start(const UpdatedSide& fixed) {
    const RowRange rows{0, touched_.new_rows};
    if (rows.size() == 0) return;
    if (objective_.is_softmax()) {
      step_from_zero(backend_, softmax_step(fixed, *draw(fixed), rows, 0.0F));
    } else {
      solve(fixed, gram_of(fixed).get(), rows, true);
    }
    publish(rows);
  }

  /// Moves the new rows of the softmax loss further, because they began farthest from their places.
  void refine(const UpdatedSide& fixed) {
    const RowRange rows{0, touched_.new_rows};
    if (rows.size() == 0 || !objective_.is_softmax()) return;
    for (const float rate : kRatesOfNewRows) {
      const std::unique_ptr<Buffer> negatives = draw(fixed, 2 * kUpdateNegatives);
      for (int step = 0; step < 3; ++step) backend_.softmax_step(softmax_step(fixed, *negatives, rows, rate));
    }
    publish(rows);
  }

  /// Moves all touched rows.
  void sweep(const UpdatedSide& fixed) {
    const RowRange rows{0, touched()};
    if (objective_.is_softmax()) {
      backend_.softmax_step(softmax_step(fixed, *draw(fixed), rows, kUpdateRate));
    } else {
      const std::unique_ptr<Buffer> gram = gram_of(fixed);
      solve(fixed, gram.get(), {0, touched_.new_rows}, true);
      solve(fixed, gram.get(), {touched_.new_rows, rows.end}, false);
    }
    publish(rows);
  }

 private:
  [[nodiscard]] std::unique_ptr<Buffer> gram_of(const UpdatedSide& fixed) const {
    return objective_.needs_gram() ? backend_.gram(*fixed.whole_) : nullptr;
  }

  void solve(const UpdatedSide& fixed, const Buffer* gram, RowRange rows, bool is_exact) {
    if (rows.size() == 0) return;
    const bool is_direct = is_exact && factors_.rank() <= kMaxCholeskyRank;
    backend_.solve_rows({.ratings = ratings_.get(),
                         .fixed = fixed.whole_.get(),
                         .gram = gram,
                         .target = target_.get(),
                         .rows = rows,
                         .objective = objective_,
                         .inner = is_direct ? InnerSolver::kCholesky : InnerSolver::kCg,
                         .cg_steps = is_exact ? 64 : kUpdateCgSteps,
                         .is_of_half_sweep = false});
  }

  [[nodiscard]] std::unique_ptr<Buffer> draw(const UpdatedSide& fixed, std::uint32_t negatives = kUpdateNegatives) {
    const DrawPlan plan = plan_draw(fixed.lengths_, fixed.side_, factors_.rows(), negatives, 1,
                                    2 * draws_++ + static_cast<std::uint64_t>(side_));
    return backend_.draw_negatives(
        plan.draw(*fixed.whole_, fixed.side_, negatives, static_cast<float>(objective_.temperature)));
  }

  [[nodiscard]] SoftmaxStep softmax_step(const UpdatedSide& fixed, const Buffer& negatives, RowRange rows,
                                         float rate) const {
    return {ratings_.get(),
            fixed.whole_.get(),
            &negatives,
            target_.get(),
            rows,
            {side_, static_cast<float>(objective_.temperature), static_cast<float>(objective_.balance),
             static_cast<float>(objective_.popularity), rate}};
  }

  void publish(RowRange rows) {
    backend_.read_rows(*target_, rows, gathered_);
    if (!all_finite(gathered_, rows)) {
      throw Error(ErrorCode::kBadInput, "the updated factors are not finite; check the new values for huge numbers");
    }
    for (RowIndex k = rows.begin; k < rows.end; ++k) {
      const RowIndex row = touched_.rows[k];
      factors_.copy_rows(gathered_, {k, k + 1}, row);
      backend_.write_rows(*whole_, {row, row + 1}, factors_);
    }
  }

  Backend& backend_;
  const Objective& objective_;
  Side side_;
  RowLengths lengths_;
  TouchedRows touched_;
  FactorTable& factors_;
  FactorTable gathered_;
  std::unique_ptr<Buffer> whole_;
  std::unique_ptr<Buffer> target_;
  std::unique_ptr<Buffer> ratings_;
  std::uint64_t draws_ = 0;
};

FactorTable with_more_rows(const FactorTable& table, RowIndex rows) {
  FactorTable longer({rows, table.rank(), table.shape().biases});
  longer.copy_rows(table, {0, table.rows()}, 0);
  return longer;
}

}  // namespace

std::array<RowIndex, 2> compute_touched_rows(const Model& old, const CompressedRows& added, const CompressedRows& all,
                                             const RowLengths& item_lengths, ThreadPool& pool, Model& model) {
  model.users = with_more_rows(old.users, model.user_ids.size());
  model.items = with_more_rows(old.items, model.item_ids.size());
  if (added.entries() == 0) return {};
  const std::unique_ptr<Backend> backend = make_cpu_backend(pool);
  UpdatedSide users(*backend, model.objective, Side::kUsers, all, touched_users(added, all, old.user_ids), model.users);
  UpdatedSide items(*backend, model.objective, Side::kItems, item_lengths,
                    touched_items(added, all, item_lengths, old.item_ids), model.items);
  users.start(items);
  items.start(users);
  items.sweep(users);
  users.sweep(items);
  users.refine(items);
  return {users.touched(), items.touched()};
}

}  // namespace concerto
