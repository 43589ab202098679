// Measures the true loss of implicit ALS, which no worker knows while others skip rows.
#pragma once

#include <array>
#include <memory>
#include <span>
#include <utility>

#include "base/thread_pool.hpp"
#include "train/row_store.hpp"
#include "virtual_time/job.hpp"

namespace concerto::virtual_time {

/// Collects the rows that the owners publish, and computes their loss without charge.
class Judge {
 public:
  explicit Judge(const JobSetup& setup) : objective_(setup.options.objective) {
    for (const Side side : {Side::kUsers, Side::kItems}) {
      Matrix& matrix = matrices_[static_cast<std::size_t>(side)];
      matrix.rows = {0, setup.data.lengths(side).rows};
      matrix.entries = setup.data.rows(side, std::span(&matrix.rows, 1));
      matrix.ratings = backend_->load_ratings(matrix.entries.view());
      matrix.store = RowStore(*backend_, FactorTable({matrix.rows.end, setup.options.rank, false}));
    }
  }

  void take(const ShardedTrainer& owner, Side side) {
    FactorTable& all = matrices_[std::to_underlying(side)].store.factors();
    for (const TableRows& own : owner.own_rows()) {
      if (own.side == side) all.copy_rows(owner.own_host_rows(side), own.rows, own.rows.begin);
    }
  }

  [[nodiscard]] double loss() const {
    const auto& [users, items] = matrices_;
    const Buffer& x = users.store.buffer();
    const Buffer& y = items.store.buffer();
    return backend_->entry_loss(*users.ratings, users.rows, x, y, objective_) +
           backend_->penalty(*users.ratings, users.rows, x, objective_) +
           backend_->penalty(*items.ratings, items.rows, y, objective_) +
           objective_.base_weight() * backend_->inner_product(*backend_->gram(x), *backend_->gram(y));
  }

 private:
  struct Matrix {
    RowRange rows;
    CompressedMatrix entries;
    std::unique_ptr<Buffer> ratings;
    RowStore store;
  };
  Objective objective_;
  ThreadPool pool_{1};
  std::unique_ptr<Backend> backend_ = make_cpu_backend(pool_);
  std::array<Matrix, 2> matrices_;
};

}  // namespace concerto::virtual_time
