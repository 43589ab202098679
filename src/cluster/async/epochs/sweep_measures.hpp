// Computes the loss and metrics of an asynchronous run in shares, each of which covers some of the users
// (epoch_ledger.hpp). Which epochs are evaluated, and how, is the same as in synchronous training. A share's loss
// includes the penalties of a proportional part of the items, so shares that cover every user once add up to the
// objective.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "cluster/async/epochs/epoch_ledger.hpp"
#include "cluster/async/trainer/asynchronous.hpp"
#include "train/adopted_course.hpp"

namespace concerto {

class SweepMeasures {
 public:
  /// The referenced objects must outlive the `SweepMeasures`.
  struct Setup {
    AsynchronousTrainer& trainer;
    const BlockPlan& plan;
    const Dataset& data;
    const TrainOptions& options;
    SharedHeldOut test;
    SharedHeldOut validation;
  };

  /// `data_facts` is the output of `ShardedTrainer::encode_progress`. Throws Error{kCorrupt} if it is malformed. Does
  /// not read any interactions yet.
  SweepMeasures(Setup setup, std::string_view data_facts);
  ~SweepMeasures();

  [[nodiscard]] std::span<const BlockId> user_blocks() const noexcept { return user_blocks_; }
  /// Returns the metric for early stopping, or nullopt if early stopping is off.
  [[nodiscard]] const std::optional<Metric>& stop_metric() const noexcept { return stop_metric_; }
  /// Returns true if the loss and all metrics are computed for `epoch`.
  [[nodiscard]] bool is_evaluated(std::uint32_t epoch) const;

  /// Measures the share that consists of the blocks `users`, and returns its serialized sums. Call this between steps,
  /// on the thread that runs them. If `evaluates` is false, the test set is skipped, and so is the loss unless the
  /// convergence test needs it. If `copy` is not null, it receives these users and all items.
  ///
  /// Takes one pass over the users' interactions. Their held-out interactions are loaded if the share differs from the
  /// previous one. Throws Error{kCorrupt} if the stored interactions are damaged.
  /// The softmax loss is computed with the temperature of `epoch`.
  [[nodiscard]] std::vector<std::byte> measure(std::span<const BlockId> users, bool evaluates, EpochFactors* copy,
                                               std::uint32_t epoch);
  /// Frees the cached interactions.
  void release();

  /// Returns the size in bytes of the sums that `measure` returns.
  [[nodiscard]] std::size_t bytes() const noexcept;
  /// Builds the epoch's record from the results of `measure`, which together must cover every user exactly once. Leaves
  /// `seconds` unset. Returns nullopt if training has diverged.
  [[nodiscard]] std::optional<EpochRecord> add_up(std::uint32_t epoch, std::span<const MeasuredShare> shares,
                                                  std::optional<double> last_loss) const;
  [[nodiscard]] bool has_hot_users() const noexcept { return !hot_users_.empty(); }

 private:
  struct Rules;
  struct Entries;

  [[nodiscard]] std::vector<BlockId> items_with(std::span<const BlockId> users) const;
  [[nodiscard]] std::vector<RowRange> rows_of(std::span<const BlockId> blocks) const;
  void load(std::span<const BlockId> users, Backend& backend);
  [[nodiscard]] double penalty_of_items(const FactorTable& items) const;
  [[nodiscard]] double loss_of_users(const InspectedTables& tables, std::uint32_t epoch) const;
  void copy_factors(const InspectedTables& tables, EpochFactors& to) const;

  Setup setup_;
  std::vector<BlockId> user_blocks_;
  std::vector<BlockId> item_blocks_;
  /// The blocks of hot users (see `HotRows`). Their rows are measured with the blocks whose ranges contain them.
  std::vector<BlockId> hot_users_;
  std::optional<Metric> stop_metric_;
  std::unique_ptr<Rules> rules_;
  /// The data that is cached for the users that were measured last, such as their held-out interactions.
  std::unique_ptr<Entries> entries_;
};

}  // namespace concerto
