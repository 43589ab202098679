// What the parts of a training share, in one process or on a rank of several: its tables, its entries, what it was
// asked for. The parts are the way in which factors move (training_way.hpp), measuring (epoch_measures.hpp), and what
// is decided and kept (training.hpp).
#pragma once

#include <atomic>
#include <cstdint>
#include <limits>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "concerto/compute/backend.hpp"
#include "concerto/data/dataset.hpp"
#include "concerto/train/shards.hpp"

#include "train/packed_gram.hpp"
#include "train/packed_rows.hpp"
#include "train/start.hpp"

namespace concerto {

class Holdings;

/// The clock of a block that is no epoch's version.
inline constexpr std::uint32_t kNoClock = std::numeric_limits<std::uint32_t>::max();

/// A table: in the backend, on the host, and its rows on their way; with the entries of the rows that this rank owns.
struct TrainedTable {
  const TableShards* shards = nullptr;
  std::vector<RowRange> own;
  CompressedRows entries;           ///< of own rows; the others are empty
  CompressedMatrix taken;           ///< what `entries` shows, where it is not the data's own arrays
  std::unique_ptr<Buffer> ratings;  ///< `entries`, unless they are in the run's grid
  std::unique_ptr<Buffer> table;
  HostRows host;
  PackedRows packed;                       ///< where rows travel
  bool is_finite = true;                   ///< all own rows that were solved so far
  std::vector<std::uint32_t> clocks;       ///< on ranks, by block: the epoch that left it as it is in the backend
  std::vector<std::uint32_t> kept_clocks;  ///< the same of the kept table; empty: there is none

  /// Sets the clocks of the blocks within `rows`.
  void stamp(RowRange rows, std::uint32_t clock);
  [[nodiscard]] bool has_state() const noexcept { return !host.state.empty(); }
  [[nodiscard]] RowRange all_rows() const noexcept { return {0, shards->rows}; }
  /// Rows with all that they are, from the backend to the host, and back.
  void read(const Backend& backend, RowRange rows) {
    backend.read_rows(*table, rows, host.factors);
    if (has_state()) backend.read_state(*table, rows, std::span(host.state).subspan(rows.begin, rows.size()));
  }
  /// Own rows that were solved.
  void read_solved(const Backend& backend, RowRange rows) {
    read(backend, rows);
    is_finite = is_finite && all_finite(host.factors, rows);
  }
  void write(Backend& backend, RowRange rows) {
    backend.write_rows(*table, rows, host.factors);
    if (has_state()) backend.write_state(*table, rows, std::span(host.state).subspan(rows.begin, rows.size()));
  }
  /// Of all rows, after write(); none unless the solver is sgd.
  void write_rates(Backend& backend, std::span<const float> rates) {
    if (!rates.empty()) backend.write_state(*table, all_rows(), rates);
    if (has_state()) host.state.assign(rates.begin(), rates.end());
  }
};

/// A held-out part: what is true of all of it, and the entries that this rank measures.
struct MeasuredPart {
  HeldOutFacts whole;
  const HeldOut* own = nullptr;  ///< none: there is no such part
  HeldOut taken;                 ///< what `own` shows, where ranks share the part
};

struct TrainingRun {
  /// The plan, the tables and the entries are still to come. `data` outlives the run. Error for options that
  /// contradict each other, and where a part has nothing to measure on.
  TrainingRun(Backend& its_backend, const Dataset& its_data, const SharedHeldOut& test_part,
              const SharedHeldOut& validation_part, const TrainOptions& its_options, ShardedOptions its_sharding);

  /// Must be called first. `its_plan` says which worker owns which block.
  void take_plan(ShardPlan its_plan);

  /// Makes both tables, with their start values.
  void create_tables(const std::optional<WarmStart>& warm_start);

  /// Of all rows, from the backend; none unless the solver is sgd.
  [[nodiscard]] std::vector<float> rates(Side side);
  /// Puts these versions, by block, into the host's table and the backend's, as far as they are held. Only the workers
  /// of a job call it, and it is defined with the cluster code.
  void load_held(Side side, std::span<const std::uint32_t> clocks);

  TrainedTable& table(Side side) noexcept { return side == Side::kUsers ? users : items; }
  TrainedTable& other(Side side) noexcept { return table(side == Side::kUsers ? Side::kItems : Side::kUsers); }
  /// Work was done, for those who watch whether this rank is stalled.
  void advance(std::uint64_t by) noexcept { progress.fetch_add(by, std::memory_order_relaxed); }

  Backend& backend;
  const Dataset& data;
  TrainOptions options;
  ShardedOptions sharding;
  Objective objective;  ///< with the mean, once facts are taken up
  float low = std::numeric_limits<float>::lowest();
  float high = std::numeric_limits<float>::max();
  ShardPlan plan;
  std::shared_ptr<Holdings> holdings;  ///< Only the workers of a job have them.
  TrainedTable users;
  TrainedTable items;
  std::unique_ptr<Buffer> grid;  ///< of sgd in one process: all entries, and no ratings beside it
  MeasuredPart test;
  MeasuredPart validation;
  double momentum = 0.0;         ///< of the present epoch
  bool are_users_apart = false;  ///< users' rows are current on their owners only
  /// Where users are apart and the objective is implicit: the Gram matrices of own users, and of all items.
  std::optional<PackedGram> own_users_gram;
  std::optional<PackedGram> items_gram;
  std::atomic<std::uint64_t> progress{0};
};

}  // namespace concerto
