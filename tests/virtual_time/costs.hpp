// Counts the work of a simulated worker, and converts it to time with fixed prices, so that runs are reproducible.
#pragma once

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
  kGramPart,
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

/// These are the means of `concerto-levels --profile` on MovieLens 1M, CiteULike-a and Gowalla, at 64 factors and on
/// one core of a 2 GHz Xeon. Only their ratios matter.
inline constexpr std::array kPrices{
    Price{"solving, per pass and interaction (a row counts as 32)", 12.6},
    Price{"Gram matrix, per row", 105.0},
    Price{"loss, per interaction", 25.0},
    Price{"part of a Gram matrix, per row", 120.0},
    Price{"loading after a move, per interaction", 35.0},
    Price{"packing in 32 bits, per row", 220.0},
    Price{"packing in 16 bits, per row", 440.0},
    Price{"packing in 8 bits, per row", 400.0},
    Price{"unpacking 32 bits, per row", 70.0},
    Price{"unpacking 16 bits, per row", 65.0},
    Price{"unpacking 8 bits, per row", 95.0},
};

class CostMeter {
 public:
  struct Total {
    double units = 0.0;
    double nanoseconds = 0.0;  ///< The processor time that this work has really taken.
  };

  template <class Action>
  void charge(Work work, double units, Action action) {
    const double began = processor_time() - charged_;
    action();
    const double taken = processor_time() - charged_ - began;  // This leaves out the charges within the action.
    charged_ += taken;
    const auto kind = static_cast<std::size_t>(work);
    totals_[kind] = {totals_[kind].units + units, totals_[kind].nanoseconds + taken};
    owe(work, units);
  }
  void owe(Work work, double units) { owed_ += units * kPrices[static_cast<std::size_t>(work)].nanoseconds; }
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

/// The CPU backend, which charges the operations of ALS to a meter.
class ChargingBackend final : public test::RecordingBackend {
 public:
  ChargingBackend(ThreadPool& pool, CostMeter& meter) : RecordingBackend(make_cpu_backend(pool)), meter_(meter) {}

  std::unique_ptr<Buffer> load_ratings(const CompressedRows& ratings) override {
    std::unique_ptr<Buffer> buffer = inner().load_ratings(ratings);
    ++orientations_loaded;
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
  bool update_gram(Buffer& prepared, const Buffer& table, RowRange rows, float sign) override {
    bool is_done = false;
    meter_.charge(Work::kGram, rows.size(), [&] { is_done = inner().update_gram(prepared, table, rows, sign); });
    return is_done;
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
    meter_.charge(Work::kGramPart, entries(*step.ratings, step.rows), [&] { inner().sum_systems(step, systems); });
  }

 private:
  static const FactorTable& factors(const Buffer& table) { return dynamic_cast<const HostTable&>(table).factors; }
  [[nodiscard]] double entries(const Buffer& ratings, RowRange rows) const {
    const CompressedRows& matrix = ratings_.at(&ratings);
    return static_cast<double>(matrix.offsets[rows.end] - matrix.offsets[rows.begin]);
  }

  CostMeter& meter_;
  std::map<const Buffer*, CompressedRows> ratings_;
};

}  // namespace concerto::virtual_time
