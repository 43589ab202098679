// Loss and metrics of an asynchronous training, by shares of the users (node/epoch_ledger.hpp). What is measured in
// which epoch, and how, is as under strong. A share's loss has the penalties of an equal part of the items, so that
// shares which have every user once add up to the objective.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "concerto/node/epoch_ledger.hpp"
#include "concerto/train/adopted_course.hpp"
#include "concerto/train/asynchronous.hpp"

namespace concerto {

class SweepMeasures {
 public:
  /// What is referred to outlives the measures.
  struct Setup {
    AsynchronousTrainer& trainer;
    const BlockPlan& plan;
    const Dataset& data;
    const TrainOptions& options;
    SharedHeldOut test;
    SharedHeldOut validation;
  };

  /// `data_facts`: of ShardedTrainer::encode_progress(); Error{kCorrupt} for other bytes. Reads no entries yet.
  SweepMeasures(Setup setup, std::string_view data_facts);
  ~SweepMeasures();

  [[nodiscard]] std::span<const BlockId> user_blocks() const noexcept { return user_blocks_; }
  /// What early stopping watches, where it does.
  [[nodiscard]] const std::optional<Metric>& stop_metric() const noexcept { return stop_metric_; }
  /// Has the epoch a loss and all metrics?
  [[nodiscard]] bool is_evaluated(std::uint32_t epoch) const;

  /// On the thread of steps, before the next: a share's sums; unless `evaluates`, of the validation part alone. One
  /// pass over the users' entries, of which the held-out ones are read where the share is new. `copy`, unless null,
  /// gets the users and all items. Error{kCorrupt} where they are damaged.
  [[nodiscard]] std::vector<std::byte> measure(std::span<const BlockId> users, bool evaluates, EpochFactors* copy);
  /// The same after this epoch, whose temperature the softmax loss has.
  [[nodiscard]] std::vector<std::byte> measure(std::span<const BlockId> users, bool evaluates, EpochFactors* copy,
                                               std::uint32_t epoch);
  /// Gives up all entries.
  void release();

  /// The length of all sums.
  [[nodiscard]] std::size_t bytes() const noexcept;
  /// The record, but for `seconds`, of shares that have every user once. Nothing: training has diverged.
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
  std::vector<BlockId> hot_users_;  ///< their rows are measured with their home blocks
  std::optional<Metric> stop_metric_;
  std::unique_ptr<Rules> rules_;
  std::unique_ptr<Entries> entries_;  ///< of the last share
};

}  // namespace concerto
