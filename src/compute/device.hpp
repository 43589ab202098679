// The operations of a backend that has its own memory, such as a GPU. They let training keep its factors on the device.
//
// Most operations only queue work in the backend's stream and return. The host waits mainly in `finish` and in
// `Backend::finish_reads`, and may also wait when data is copied. Pointers to floats and spans of floats refer to
// device memory unless their name or comment says otherwise.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>

#include "compute/backend.hpp"

namespace concerto {

class DeviceRanking;
class DeviceRidge;
struct HeldOut;
struct RankingTask;
struct RidgeProblem;

/// A range of rows of a factor matrix, and the offset in floats at which their packed form begins in a buffer.
struct RowRun {
  RowRange rows;
  std::uint64_t offset = 0;
  friend bool operator==(const RowRun&, const RowRun&) = default;
};

/// The parameters for random initial factors. Each factor is `scale` times `normal_at`, or, if `is_positive`, `scale`
/// times a 16-bit number from `rng::positive_init_bits`.
struct RandomInit {
  std::uint64_t seed = 0;
  Side side = Side::kUsers;
  bool is_positive = false;
  double scale = 1.0;
};

class DeviceMemory {
 public:
  virtual ~DeviceMemory() = default;
  [[nodiscard]] virtual std::span<float> floats() noexcept = 0;
};

class DeviceEvent {
 public:
  virtual ~DeviceEvent() = default;
  /// Returns the underlying cudaEvent_t.
  [[nodiscard]] virtual void* native() const noexcept = 0;
};

/// The inputs for solving rows whose interactions are spread over the workers of a job. Each worker has those with its
/// own rows of the fixed matrix.
struct TileProblem {
  const Buffer* ratings = nullptr;  ///< This worker's interactions of the rows of `moved`.
  /// The numbers of interactions over all workers, from `Device::load_counts`. Only valid for the rows that it owns.
  const Buffer* counts = nullptr;
  const Buffer* fixed = nullptr;
  Buffer* moved = nullptr;
  /// The upper triangle of the Gram matrix of the whole fixed matrix. Empty if the objective needs none.
  std::span<const float> gram;
  const Buffer* prepared_gram = nullptr;  ///< On a GPU, the same from `Backend::prepare_part`.
  Objective objective;
  InnerSolver inner = InnerSolver::kCg;
  std::uint32_t cg_steps = 3;
  double cg_tolerance = 0.0;
  double momentum = 0.0;
  const Buffer* negatives = nullptr;  ///< For the softmax loss: the negatives that this worker owns.
  SoftmaxTerms terms = {};
  CgVariant variant = {};
};

/// The device kernels for a `TileSolver`. train/solvers/tile_solver.hpp describes the three steps and their data
/// layouts.
class DeviceTile {
 public:
  virtual ~DeviceTile() = default;
  virtual void sum(const TileProblem& problem, std::uint32_t pass, RowRange tile, std::span<float> sums) = 0;
  virtual void solve(const TileProblem& problem, std::uint32_t pass, RowRange slice, std::span<const float> totals,
                     std::span<float> results) = 0;
  /// Applies the results of a pass, and returns the new rows after the last pass. The default returns `results`
  /// unchanged, for solvers whose results are already the new rows.
  virtual std::span<const float> apply(const TileProblem& /*problem*/, std::uint32_t /*pass*/,
                                       std::span<const float> results) {
    return results;
  }
};

class Device {
 public:
  virtual ~Device() = default;

  // Memory and events.
  [[nodiscard]] virtual std::unique_ptr<DeviceMemory> allocate(std::size_t floats, const char* what) = 0;
  /// Returns the bytes that can be allocated while still leaving room for the highest memory usage seen so far.
  [[nodiscard]] virtual std::uint64_t spare_bytes() const = 0;
  /// Returns freed blocks and scratch memory to the driver, so that they count as free and other backends can use them.
  virtual void release_spare_memory() = 0;
  /// Returns true if there is room on the device for optional data that could also stay on the host. Leaves a margin
  /// for rankings and for a growth of this worker's share of the rows.
  [[nodiscard]] bool has_room_for(std::uint64_t bytes) const {
    return 2 * bytes + (std::uint64_t{256} << 20U) <= spare_bytes();
  }
  [[nodiscard]] virtual std::unique_ptr<DeviceEvent> make_event() = 0;
  virtual void record(DeviceEvent& event) = 0;
  /// Makes all work that is queued from now on wait for `event`.
  virtual void follow(const DeviceEvent& event) = 0;
  /// Copies `host` to the device. The caller may modify `host` as soon as this returns.
  virtual void upload(std::span<const float> host, float* to) = 0;
  /// Starts a copy to `host`, which `Backend::finish_reads` or `finish` completes. `from` must not change until then.
  virtual void begin_download(const float* from, std::span<float> host) = 0;
  /// Copies `from` to `host` once the event `ready` has been reached, and blocks until the copy is done. Does not wait
  /// for work queued after the event, so that work must not change `from`.
  virtual void download_beside_work(const DeviceEvent& ready, const float* from, std::span<float> host) = 0;
  virtual void begin_read_biases(const Buffer& table, RowRange rows, std::span<float> host) = 0;
  /// Creates a zero-filled factor matrix without a bf16 copy. It is read in fp32 when it is the fixed matrix of a step.
  [[nodiscard]] virtual std::unique_ptr<Buffer> create_fp32_table(const TableShape& shape) = 0;
  /// Copies the factors and biases of a matrix within the device. The copy can only be used for downloading to the
  /// host.
  [[nodiscard]] virtual std::unique_ptr<Buffer> copy_table(const Buffer& table) = 0;
  virtual void fill_factors(Buffer& table, RowRange rows, float value) = 0;
  /// Fills rows with random initial factors. Each run has global row indices, and its offset is the index of its first
  /// row in `table`.
  virtual void draw_factors(Buffer& table, std::span<const RowRun> runs, const RandomInit& values) = 0;

  // Packing. A packed row consists of the factors, then the bias if the matrix has biases, and then the adaptive
  // learning rate state if `has_rates` is true.
  virtual void pack_rows(const Buffer& table, std::span<const RowRun> runs, bool has_rates, float* to) = 0;
  virtual void unpack_rows(const float* from, std::span<const RowRun> runs, bool has_rates, Buffer& table) = 0;
  /// The same for the rows in a list, which is in device memory. They have no learning rate state.
  virtual void pack_listed(const Buffer& table, std::span<const RowIndex> rows, float* to) = 0;
  virtual void unpack_listed(const float* from, std::span<const RowIndex> rows, Buffer& table) = 0;
  /// These two work on arrays with `width` floats in a row. The first sets row k of `to` to row `rows[k]` of `from`.
  /// The second adds row k of `from` to row `rows[k]` of `to`, and no row may be listed twice.
  virtual void pick_listed(const float* from, std::span<const RowIndex> rows, std::size_t width, float* to) = 0;
  virtual void add_to_listed(const float* from, std::span<const RowIndex> rows, std::size_t width, float* to) = 0;

  // Solving. Each `solve_ranges` processes `ranges` instead of `step.rows`, in as few kernel launches as possible.
  /// `priors` is the result of `DeviceRidge::predict`, or null.
  virtual void solve_ranges(const SolveStep& step, std::span<const RowRange> ranges, const Buffer* priors) = 0;
  virtual void solve_ranges(const SubspaceStep& step, std::span<const RowRange> ranges) = 0;
  /// `step.sums` must be empty.
  virtual void solve_ranges(const SoftmaxStep& step, std::span<const RowRange> ranges) = 0;
  virtual void sum_systems_into(const SumStep& step, float* systems) = 0;
  /// Sets `total` to the sum of `count` arrays that begin `stride` floats apart, added in order. If `adds` is true, the
  /// sum starts from the current `total`. `total` may be the first array.
  virtual void add_in_order(const float* parts, std::size_t stride, std::size_t count, std::span<float> total,
                            bool adds) = 0;
  virtual void subtract(std::span<float> values, const float* others) = 0;
  /// Creates a ratings buffer that has only the number of interactions of each row. `counts` is in host memory.
  [[nodiscard]] virtual std::unique_ptr<Buffer> load_counts(std::span<const EntryIndex> counts, RowIndex columns) = 0;
  [[nodiscard]] virtual std::unique_ptr<DeviceTile> make_gradient_tile() = 0;
  [[nodiscard]] virtual std::unique_ptr<DeviceTile> make_system_tile() = 0;
  [[nodiscard]] virtual std::unique_ptr<DeviceTile> make_softmax_tile() = 0;
  [[nodiscard]] virtual std::unique_ptr<DeviceRidge> make_ridge(const RidgeProblem& problem) = 0;

  // Evaluation.
  [[nodiscard]] virtual std::unique_ptr<Buffer> load_test_set(const HeldOut& part) = 0;
  /// Works like `Backend::prediction_errors`, but includes the interactions of unknown users and items. Blocks until
  /// the result is available.
  [[nodiscard]] virtual ErrorSums test_errors(const Buffer& test_set, const Buffer& users, const Buffer& items,
                                              double mean, float low, float high) = 0;
  /// Creates an evaluator for ranking metrics. `test_set` must outlive it.
  [[nodiscard]] virtual std::unique_ptr<DeviceRanking> make_ranking(const Buffer& test_set, const RankingTask& task,
                                                                    std::span<const RowIndex> tie_order) = 0;

  // Measurements. The last argument of each function is in host memory, and receives its result during `finish`.
  /// These two compute `Backend::entry_loss` and `Backend::penalty` for each group of rows.
  virtual void measure_entry_loss(const Buffer& by_user, std::span<const RowRange> groups, const Buffer& users,
                                  const Buffer& items, const Objective& objective, std::span<double> sums) = 0;
  virtual void measure_penalty(const Buffer& ratings, std::span<const RowRange> groups, const Buffer& table,
                               const Objective& objective, std::span<double> sums) = 0;
  virtual void measure_inner_product(const Buffer& gram_a, const Buffer& gram_b, double& product) = 0;
  /// Sets `is_finite` to false if any factor or bias is not finite.
  virtual void measure_finiteness(const Buffer& table, std::span<const RowRange> ranges, bool& is_finite) = 0;
  /// Computes a checksum of each block. It can be compared only with other checksums from this function.
  virtual void measure_digests(const Buffer& table, std::span<const RowRange> blocks, bool has_rates,
                               std::span<std::uint64_t> digests) = 0;

  /// Waits for all queued work and delivers its results. Throws if a step since the last call has failed.
  virtual void finish() = 0;
  /// Discards the pending results and errors that `finish` would deliver.
  virtual void abandon() noexcept = 0;
};

/// Returns the backend's `Device` interface, or null if the backend computes in host memory.
[[nodiscard]] inline Device* device_of(Backend& backend) noexcept {
  return dynamic_cast<Device*>(&backend);
}

}  // namespace concerto
