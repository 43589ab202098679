// Counts the work of a simulated worker, and converts it to time with fixed prices, so that runs are reproducible.
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <ctime>
#include <map>
#include <memory>
#include <string_view>
#include <utility>

#include "compute/host_table.hpp"
#include "unit/train/recording_backend.hpp"

namespace concerto::virtual_time {

enum class Work : std::uint8_t {
  kSolve,
  kGram,
  kLoss,
  kSystems,
  kProducts,
  kSoftmax,
  kNegatives,
  kSgd,
  kMove,
  kPack32,
  kPack16,
  kPack8,
  kUnpack32,
  kUnpack16,
  kUnpack8,
};

struct Price {
  std::string_view unit;
  double nanoseconds;
};

/// These are rounded from `concerto-levels --profile` of a release build at 64 factors, on MovieLens 1M and
/// CiteULike-a, and on generated data for softmax and SGD. Those of Gram matrices and of passes of sums are estimates.
/// A move costs twice what the simulation measures, whose data is in memory. Only the ratios matter.
inline constexpr std::array kPrices{
    Price{"solving, per pass and interaction (a row counts as 32)", 20.0},
    Price{"Gram matrix, per row", 165.0},
    Price{"loss, per interaction", 35.0},
    Price{"summing a system, per interaction", 170.0},
    Price{"a pass of sums, per interaction (a row counts as 8)", 20.0},
    Price{"a step of softmax, per interaction or negative", 30.0},
    Price{"drawing negatives, per candidate and anchor", 30.0},
    Price{"a step of SGD, per interaction", 100.0},
    Price{"loading after a move, per interaction", 25.0},
    Price{"packing in 32 bits, per row", 430.0},
    Price{"packing in 16 bits, per row", 550.0},
    Price{"packing in 8 bits, per row", 650.0},
    Price{"unpacking 32 bits, per row", 126.0},
    Price{"unpacking 16 bits, per row", 150.0},
    Price{"unpacking 8 bits, per row", 180.0},
};

class CostMeter {
 public:
  struct Total {
    double units = 0.0;
    double nanoseconds = 0.0;  ///< The processor time that this work has really taken.
  };

  /// Returns the processor time of an action, without that of the charges within it.
  template <class Action>
  [[nodiscard]] double time(Action action) {
    const double began = processor_time() - charged_;
    action();
    const double taken = processor_time() - charged_ - began;
    charged_ += taken;
    return taken;
  }
  void record(Work work, double units, double nanoseconds) {
    const auto kind = static_cast<std::size_t>(work);
    totals_[kind] = {totals_[kind].units + units, totals_[kind].nanoseconds + nanoseconds};
    owed_ += units * kPrices[kind].nanoseconds;
  }
  template <class Action>
  void charge(Work work, double units, Action action) {
    record(work, units, time(action));
  }
  void add(const CostMeter& other) {
    for (std::size_t k = 0; k < totals_.size(); ++k) {
      totals_[k].units += other.totals_[k].units;
      totals_[k].nanoseconds += other.totals_[k].nanoseconds;
    }
  }
  /// Returns the price of the work since the last call.
  double take() { return std::exchange(owed_, 0.0); }
  [[nodiscard]] const std::array<Total, kPrices.size()>& totals() const { return totals_; }

 private:
  static double processor_time() {
    timespec time{};
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
    return 1e9 * static_cast<double>(time.tv_sec) + static_cast<double>(time.tv_nsec);
  }

  std::array<Total, kPrices.size()> totals_{};
  double charged_ = 0.0;
  double owed_ = 0.0;
};

/// The CPU backend, which charges the operations of training to a meter.
class ChargingBackend final : public test::RecordingBackend {
 public:
  ChargingBackend(ThreadPool& pool, CostMeter& meter) : RecordingBackend(make_cpu_backend(pool)), meter_(meter) {}

  std::unique_ptr<Buffer> load_ratings(const CompressedRows& ratings) override {
    std::unique_ptr<Buffer> buffer = inner().load_ratings(ratings);
    ratings_[buffer.get()] = ratings;
    return buffer;
  }
  std::unique_ptr<Buffer> gram(const Buffer& table) override {
    std::unique_ptr<Buffer> gram;
    meter_.charge(Work::kGram, factors(table).rows(), [&] { gram = inner().gram(table); });
    return gram;
  }
  std::unique_ptr<Buffer> load_gram(std::uint32_t rank, std::span<const float> packed) override {
    return inner().load_gram(rank, packed);
  }
  void solve_rows(const SolveStep& step) override {
    const CompressedRows& entries = ratings_.at(step.ratings);
    const double of_row = factors(*step.target).rank() / 2.0;
    double units = 0.0;
    for (RowIndex row = step.rows.begin; row < step.rows.end; ++row) {
      const auto count = static_cast<double>(entries.count(row));
      units += (count + of_row) * (step.variant.steps(count, step.cg_steps) + 1);
    }
    meter_.charge(Work::kSolve, units, [&] { inner().solve_rows(step); });
  }
  double entry_loss(const Buffer& by_user, RowRange rows, const Buffer& users, const Buffer& items,
                    const Objective& objective) override {
    double loss = 0.0;
    meter_.charge(Work::kLoss, entries(by_user, rows),
                  [&] { loss = inner().entry_loss(by_user, rows, users, items, objective); });
    return loss;
  }
  void sum_systems(const SumStep& step, std::span<float> systems) override {
    meter_.charge(Work::kSystems, entries(*step.ratings, step.rows), [&] { inner().sum_systems(step, systems); });
  }
  void sum_products(const ProductStep& step, std::span<float> sums) override {
    meter_.charge(Work::kProducts, entries(*step.ratings, step.rows) + 8.0 * step.rows.size(),
                  [&] { inner().sum_products(step, sums); });
  }
  /// This is a part of the work on a row in a pass of sums.
  void multiply_vectors(std::span<const float> matrix, std::uint32_t rank, std::span<const float> vectors,
                        std::span<float> products) override {
    meter_.charge(Work::kSolve, static_cast<double>(products.size()) / 2,
                  [&] { inner().multiply_vectors(matrix, rank, vectors, products); });
  }

  std::unique_ptr<Buffer> draw_negatives(const NegativeDraw& draw) override {
    std::unique_ptr<Buffer> negatives;
    meter_.charge(Work::kNegatives, static_cast<double>(draw.pool.size() * draw.offsets.size()),
                  [&] { negatives = inner().draw_negatives(draw); });
    return negatives;
  }
  std::unique_ptr<Buffer> load_negatives(NegativeSamples samples) override {
    return inner().load_negatives(std::move(samples));
  }
  [[nodiscard]] NegativeSamples read_negatives(const Buffer& negatives) const override {
    return inner().read_negatives(negatives);
  }
  std::unique_ptr<Buffer> renumber_negatives(const Buffer& negatives, std::span<const RowIndex> places,
                                             RowIndex rows) override {
    return inner().renumber_negatives(negatives, places, rows);
  }
  void softmax_step(const SoftmaxStep& step) override {
    const CompressedMatrix& lists = dynamic_cast<const HostNegatives&>(*step.negatives).samples.lists;
    const double of_row = static_cast<double>(lists.columns.size()) / std::max<RowIndex>(lists.rows, 1);
    meter_.charge(Work::kSoftmax, entries(*step.ratings, step.rows) + of_row * step.rows.size(),
                  [&] { inner().softmax_step(step); });
  }

  std::unique_ptr<Buffer> load_grid_of_rank(const CompressedRows& by_user, const CompressedRows& by_item,
                                            const RowCounts& counts, std::uint32_t rank) override {
    std::unique_ptr<Buffer> grid = inner().load_grid_of_rank(by_user, by_item, counts, rank);
    entries_of_grids_[grid.get()] = static_cast<double>(by_user.columns.size());
    return grid;
  }
  void sgd_epoch(const SgdStep& step) override {
    meter_.charge(Work::kSgd, entries_of_grids_.at(step.grid), [&] { inner().sgd_epoch(step); });
  }

 private:
  static const FactorTable& factors(const Buffer& table) { return dynamic_cast<const HostTable&>(table).factors; }
  [[nodiscard]] double entries(const Buffer& ratings, RowRange rows) const {
    const CompressedRows& matrix = ratings_.at(&ratings);
    return static_cast<double>(matrix.offsets[rows.end] - matrix.offsets[rows.begin]);
  }

  CostMeter& meter_;
  std::map<const Buffer*, CompressedRows> ratings_;
  std::map<const Buffer*, double> entries_of_grids_;
};

}  // namespace concerto::virtual_time
