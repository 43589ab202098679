// The operations of a backend with memory of its own, which let training keep its factors there.
//
// Every operation only adds work to the backend's stream and returns. The host waits in finish(), and in
// Backend::finish_reads(). Pointers and spans are in device memory unless their name or comment says otherwise.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>

#include "concerto/compute/backend.hpp"

namespace concerto {

class DeviceRanking;
class DeviceRidge;
struct HeldOut;
struct RankingTask;
struct RidgeProblem;

/// Consecutive rows of a table, and the float of a buffer at which their packed form begins.
struct RowRun {
  RowRange rows;
  std::uint64_t offset = 0;
  friend bool operator==(const RowRun&, const RowRun&) = default;
};

/// Random factors: `scale` times normal_at(), or times the 16-bit numbers of rng::positive_block().
struct FirstValues {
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
  /// A cudaEvent_t.
  [[nodiscard]] virtual void* native() const noexcept = 0;
};

/// What the items are solved from, where every worker has only the entries of its own users.
struct TileProblem {
  const Buffer* ratings = nullptr;  ///< the entries of own users, by item
  const Buffer* counts = nullptr;   ///< Device::load_counts() of the items, over all users
  const Buffer* users = nullptr;
  Buffer* items = nullptr;
  std::span<const float> gram;  ///< of all users, as its upper triangle; empty for explicit ratings
  Objective objective;
  InnerSolver inner = InnerSolver::kCg;
  std::uint32_t cg_steps = 3;
  double cg_tolerance = 0.0;
  double momentum = 0.0;
  const Buffer* negatives = nullptr;  ///< of the softmax loss, among own users
  SoftmaxTerms terms = {};
  CgVariant variant = {};
};

/// The kernels behind a TileSolver (train/solvers/tile_solver.hpp), which describes the three steps and their layouts.
class DeviceTile {
 public:
  virtual ~DeviceTile() = default;
  virtual void sum(const TileProblem& problem, std::uint32_t pass, RowRange tile, std::span<float> sums) = 0;
  virtual void solve(const TileProblem& problem, std::uint32_t pass, RowRange slice, std::span<const float> totals,
                     std::span<float> results) = 0;
  virtual std::span<const float> apply(const TileProblem& problem, std::uint32_t pass,
                                       std::span<const float> results) = 0;
};

class Device {
 public:
  virtual ~Device() = default;

  // Memory and events.
  [[nodiscard]] virtual std::unique_ptr<DeviceMemory> allocate(std::size_t floats, const char* what) = 0;
  /// Host memory that the device copies to directly.
  [[nodiscard]] virtual std::unique_ptr<DeviceMemory> allocate_pinned(std::size_t floats) = 0;
  /// What can be allocated without taking memory that earlier work has needed at its peak.
  [[nodiscard]] virtual std::uint64_t spare_bytes() const = 0;
  /// Returns freed blocks and scratch memory to the driver, so that they count as free and other backends can use them.
  virtual void release_spare_memory() = 0;
  /// Whether something that could also stay on the host fits, with room left for rankings and for a larger share.
  [[nodiscard]] bool can_keep(std::uint64_t bytes) const {
    return 2 * bytes + (std::uint64_t{256} << 20U) <= spare_bytes();
  }
  [[nodiscard]] virtual std::unique_ptr<DeviceEvent> make_event() = 0;
  virtual void record(DeviceEvent& event) = 0;
  /// Later work begins when the event has been reached.
  virtual void follow(const DeviceEvent& event) = 0;
  /// `host` may be changed on return.
  virtual void upload(std::span<const float> host, float* to) = 0;
  /// `host` is filled by Backend::finish_reads() or finish(). Nothing may change `from` until then.
  virtual void begin_download(const float* from, std::span<float> host) = 0;
  /// Copies what was there at the event `ready`, and must not have changed since. It does not wait for later work.
  virtual void download_beside_work(const DeviceEvent& ready, const float* from, std::span<float> host) = 0;
  virtual void begin_read_biases(const Buffer& table, RowRange rows, std::span<float> host) = 0;
  /// Returns a table of zeros without a bf16 copy. As the fixed side, it is read in fp32.
  [[nodiscard]] virtual std::unique_ptr<Buffer> create_fp32_table(const TableShape& shape) = 0;
  /// Copies the factors and biases of a table. The copy can only be read to the host.
  [[nodiscard]] virtual std::unique_ptr<Buffer> copy_table(const Buffer& table) = 0;
  virtual void fill_factors(Buffer& table, RowRange rows, float value) = 0;
  /// The rows of a run have global numbers, and its offset is the first of them in the table.
  virtual void draw_factors(Buffer& table, std::span<const RowRun> runs, const FirstValues& values) = 0;

  // Rows in packed form: the factors, then the bias if the table has biases, then the rate if `has_rates`.
  virtual void pack_rows(const Buffer& table, std::span<const RowRun> runs, bool has_rates, float* to) = 0;
  virtual void unpack_rows(const float* from, std::span<const RowRun> runs, bool has_rates, Buffer& table) = 0;

  // Rows in the 16-bit form of compute/quantized_rows.hpp, one range after another.
  /// Rounds the rows in the table. finish() fills `pinned` with their 16-bit form, and `host_moves` with two numbers
  /// for each row: its squared distance from its packed form in `before`, and its squared norm.
  virtual void round_rows(Buffer& table, std::span<const RowRange> ranges, const float* before,
                          std::span<std::byte> pinned, std::span<float> host_moves) = 0;
  /// The parts of `host`, one after another, hold the rows. They may be changed on return.
  virtual void upload_rounded(std::span<const std::span<const std::byte>> host, std::span<const RowRange> ranges,
                              Buffer& table) = 0;

  // Solving. The steps cover `ranges` in as few kernel launches as they can, and ignore their own field `rows`.
  /// `priors` is from DeviceRidge::predict(), or null.
  virtual void solve_ranges(const SolveStep& step, std::span<const RowRange> ranges, const Buffer* priors) = 0;
  virtual void solve_ranges(const SubspaceStep& step, std::span<const RowRange> ranges) = 0;
  /// The step must have no sums.
  virtual void solve_ranges(const SoftmaxStep& step, std::span<const RowRange> ranges) = 0;
  virtual void sum_systems_into(const SumStep& step, float* systems) = 0;
  /// Sets `total` to the sum of `count` arrays that begin `stride` floats apart, in their order. If `adds`, the sum
  /// starts from `total`. `total` may be the first array.
  virtual void add_in_order(const float* parts, std::size_t stride, std::size_t count, std::span<float> total,
                            bool adds) = 0;
  virtual void subtract(std::span<float> values, const float* others) = 0;
  /// Stands in for ratings where only the number of entries of each row matters. `counts` is in host memory.
  [[nodiscard]] virtual std::unique_ptr<Buffer> load_counts(std::span<const EntryIndex> counts, RowIndex columns) = 0;
  [[nodiscard]] virtual std::unique_ptr<DeviceTile> make_gradient_tile() = 0;
  [[nodiscard]] virtual std::unique_ptr<DeviceTile> make_system_tile() = 0;
  [[nodiscard]] virtual std::unique_ptr<DeviceTile> make_softmax_tile() = 0;
  [[nodiscard]] virtual std::unique_ptr<DeviceRidge> make_ridge(const RidgeProblem& problem) = 0;

  // Evaluating.
  [[nodiscard]] virtual std::unique_ptr<Buffer> load_test_set(const HeldOut& part) = 0;
  /// As Backend::prediction_errors(), but it includes the entries of unknown users and items. It waits.
  [[nodiscard]] virtual ErrorSums test_errors(const Buffer& test_set, const Buffer& users, const Buffer& items,
                                              double mean, float low, float high) = 0;
  /// The test set outlives the result.
  [[nodiscard]] virtual std::unique_ptr<DeviceRanking> make_ranking(const Buffer& test_set, const RankingTask& task,
                                                                    std::span<const RowIndex> tie_order) = 0;

  // Measuring. The kernels write into one buffer, from which finish() fills the last argument, in host memory.
  /// Backend::entry_loss() and Backend::penalty() of each group of rows.
  virtual void measure_entry_loss(const Buffer& by_user, std::span<const RowRange> groups, const Buffer& users,
                                  const Buffer& items, const Objective& objective, std::span<double> sums) = 0;
  virtual void measure_penalty(const Buffer& ratings, std::span<const RowRange> groups, const Buffer& table,
                               const Objective& objective, std::span<double> sums) = 0;
  virtual void measure_inner_product(const Buffer& gram_a, const Buffer& gram_b, double& product) = 0;
  /// Clears `is_finite` if a factor or a bias is not.
  virtual void measure_finiteness(const Buffer& table, std::span<const RowRange> ranges, bool& is_finite) = 0;
  /// A checksum of each block. It is comparable only with other checksums of this function.
  virtual void measure_digests(const Buffer& table, std::span<const RowRange> blocks, bool has_rates,
                               std::span<std::uint64_t> digests) = 0;

  /// Waits for all work and delivers its results. Throws the errors of the steps since the last call.
  virtual void finish() = 0;
  /// Forgets the results and errors that finish() would deliver.
  virtual void abandon() noexcept = 0;
};

/// Null if the backend computes in host memory.
[[nodiscard]] inline Device* device_of(Backend& backend) noexcept {
  return dynamic_cast<Device*>(&backend);
}

}  // namespace concerto
