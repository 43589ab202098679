// The cuda backend's class and what it keeps in its Buffers. Private to kernels/cuda: everyone else sees
// make_cuda_backend (compute/backends.hpp).
//
// Layout rules that every operation relies on: a table's rows are `stride` floats, the rank rounded up to 16, with zero
// padding; with gather = bf16 the same rows stand once more as bf16 (the shadow), rounded from the master whenever the
// master changes. Whatever reads the fixed side of a step reads the shadow where there is one: Gram matrices, right
// sides and V^T V see the same rounded rows. A Gram matrix is stride x stride floats, both triangles, zero padding.
// All work goes into one stream, in order; only downloads and the transfers of NCCL run beside it.
#pragma once

#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "concerto/data/ratings.hpp"
#include "concerto/model/factors.hpp"

#include "base/check.hpp"
#include "compute/backend.hpp"
#include "compute/backends.hpp"
#include "compute/device.hpp"
#include "compute/row_errors.hpp"
#include "core/row_plan.hpp"
#include "core/sgd_row_state.hpp"
#include "runtime/dense.hpp"
#include "runtime/results.hpp"
#include "runtime/runtime.hpp"
#include "runtime/transfers.hpp"

namespace concerto::cuda {

/// A factor table on the device.
struct TableBuffer final : Buffer {
  [[nodiscard]] std::uint64_t bytes() const noexcept override {
    return master.bytes() + shadow.bytes() + biases.bytes() + accumulators.bytes() + sgd_states.bytes();
  }
  /// What the fixed side of a step is read from.
  [[nodiscard]] MatrixView gathered() const noexcept {
    if (shadow.empty()) return {master.data(), Element::kFp32, stride};
    return {shadow.data(), Element::kBf16, stride};
  }
  TableShape shape;
  std::size_t stride = 0;
  DeviceArray<float> master;          ///< rows x stride
  DeviceArray<std::uint16_t> shadow;  ///< rows x stride of bf16; empty with gather = fp32
  DeviceArray<float> biases;          ///< rows; empty without biases
  DeviceArray<float> accumulators;    ///< of SGD (SgdStep), rows; empty until SGD needs them: then 1
  Scratch<SgdRowState> sgd_states;    ///< during a pass over any grid
};

/// What a row's penalties are under one objective; kept because they need a power a row.
struct RowTerms {
  [[nodiscard]] std::uint64_t bytes() const noexcept {
    return counts.bytes() + penalties.bytes() + bias_divisors.bytes() + bias_penalties.bytes();
  }
  Objective objective;
  RowIndex column_count = 0;
  DeviceArray<float> counts;          ///< rows: n
  DeviceArray<float> penalties;       ///< rows: lambda n^nu
  DeviceArray<float> bias_divisors;   ///< rows: n + lambda_b n^nu; empty without biases
  DeviceArray<float> bias_penalties;  ///< rows: lambda_b n^nu; empty without biases
};

/// One orientation of the ratings on the device, and what was worked out about its rows. Offsets stay on the host too:
/// plans are made there.
struct RatingsBuffer final : Buffer {
  [[nodiscard]] std::uint64_t bytes() const noexcept override {
    return offsets.bytes() + columns.bytes() + values.bytes();
  }
  RowIndex rows = 0;
  RowIndex column_count = 0;
  std::vector<EntryIndex> host_offsets;
  std::vector<EntryIndex> positive_counts;  ///< entries with a value above 0, a row; empty without values
  DeviceArray<EntryIndex> offsets;
  DeviceArray<RowIndex> columns;
  DeviceArray<float> values;  ///< empty when every entry counts as 1

  // Caches, filled by the operations that need them; a step does not change the ratings.
  mutable std::list<RowTerms> terms;
  mutable std::map<RowPlanKey, DeviceRowPlan> plans;
  mutable std::uint64_t planned_rows = 0;
};

/// The fixed side of a sweep in the eigenbasis of its Gram matrix (rotated_rows.hpp).
struct TurnedSide {
  const Buffer* table = nullptr;  ///< It is null until the rest has been computed.
  double base_weight = 0.0;
  DeviceArray<float> diagonals;  ///< Those of the dense part and of M^-1, with kMostSystemWidth values each.
  DeviceArray<float> basis;      ///< Each row is an eigenvector.
  DeviceArray<float> rows;
};

/// Y^T Y on the device.
struct GramBuffer final : Buffer {
  [[nodiscard]] std::uint64_t bytes() const noexcept override { return values.bytes(); }
  std::uint32_t rank = 0;
  std::size_t stride = 0;
  DeviceArray<float> values;           ///< stride x stride
  mutable DeviceArray<float> inverse;  ///< See cached_preconditioner().
  mutable double inverted_weight = 0.0;
  mutable TurnedSide turned;
};

/// What a softmax step keeps for a batch of rows.
struct SoftmaxScratch {
  Scratch<float> pulls;
  Scratch<float> pushes;
  Scratch<float> exponents;
  Scratch<std::uint32_t> groups;
  Scratch<std::uint32_t> masks;
};

/// The concrete buffer behind a reference or pointer that a caller passed; anything else is the caller's bug.
template <class T>
[[nodiscard]] const T& buffer_as(const Buffer* buffer) {
  const auto* typed = dynamic_cast<const T*>(buffer);
  CONCERTO_CHECK(typed != nullptr, "a buffer of another kind or backend, or none, was passed to the cuda backend");
  return *typed;
}
template <class T>
[[nodiscard]] T& buffer_as(Buffer* buffer) {
  auto* typed = dynamic_cast<T*>(buffer);
  CONCERTO_CHECK(typed != nullptr, "a buffer of another kind or backend, or none, was passed to the cuda backend");
  return *typed;
}

struct ErrorMeasure;
struct ResidentQuery;
struct SystemArguments;
struct SystemRows;

class CudaBackend final : public Backend, public Device {
 public:
  CudaBackend(const CudaOptions& options, DeviceFacts facts);

  // backend.cpp
  [[nodiscard]] std::string_view name() const noexcept override { return "cuda"; }
  [[nodiscard]] std::string description() const override;
  [[nodiscard]] std::uint64_t peak_device_bytes() const noexcept override { return pool_.peak_bytes(); }
  /// A half-sweep takes milliseconds, and one launch over all rows, longest first, balances best.
  [[nodiscard]] std::uint32_t steps_per_half_sweep() const noexcept override { return 1; }
  [[nodiscard]] double work_per_second() const noexcept override { return 2e12; }  // cautious, not measured

  /// For benchmarks: what all of the work goes into, and where all of the memory comes from.
  [[nodiscard]] const Stream& stream() const noexcept { return stream_; }
  [[nodiscard]] MemoryPool& pool() noexcept { return pool_; }
  [[nodiscard]] KernelResults& results() noexcept { return results_; }

  // storage.cu
  [[nodiscard]] std::unique_ptr<Buffer> create_table(const TableShape& shape) override;
  void write_rows(Buffer& table, RowRange rows, const FactorTable& host) override;
  void read_rows(const Buffer& table, RowRange rows, FactorTable& host) const override;
  void begin_read(const Buffer& table, RowRange rows, FactorTable& host, std::span<float> state) override;
  void finish_reads() override { downloads_.finish(); }
  void write_state(Buffer& table, RowRange rows, std::span<const float> state) override;
  void read_state(const Buffer& table, RowRange rows, std::span<float> state) const override;
  [[nodiscard]] std::unique_ptr<Buffer> load_ratings(const CompressedRows& ratings) override;
  [[nodiscard]] std::unique_ptr<Buffer> copy_table(const Buffer& buffer) override;
  [[nodiscard]] std::unique_ptr<Buffer> create_fp32_table(const TableShape& shape) override {
    return plain_table(shape, "factors");
  }
  /// Returns a table of zeros that has no bf16 copy.
  [[nodiscard]] std::unique_ptr<TableBuffer> plain_table(const TableShape& shape, const char* what);

  // gram.cu
  [[nodiscard]] std::unique_ptr<Buffer> gram(const Buffer& table) override;
  [[nodiscard]] std::unique_ptr<Buffer> prepare_part(const Buffer& table, std::uint32_t rank,
                                                     std::span<const float> packed) override;
  [[nodiscard]] double inner_product(const Buffer& gram_a, const Buffer& gram_b) override;
  void measure_inner_product(const Buffer& gram_a, const Buffer& gram_b, double& product) override;

  // als.cu, subspace.cu
  void solve_rows(const SolveStep& step) override;
  void solve_slices(const SubspaceStep& step) override;
  [[nodiscard]] bool takes_prior(const SolveStep& /*step*/) const noexcept override { return true; }
  void solve_ranges(const SolveStep& step, std::span<const RowRange> ranges, const Buffer* priors) override;
  void solve_ranges(const SubspaceStep& step, std::span<const RowRange> ranges) override;

  // systems.cu
  void sum_systems(const SumStep& step, std::span<float> systems) override;
  void sum_systems_into(const SumStep& step, float* systems) override;
  void solve_systems(const SystemsStep& step) override;
  /// Does not wait. With `is_on_device`, the step's systems and its Gram matrix are in device memory.
  void solve_systems_from(const SystemsStep& step, const SystemRows& rows, bool is_on_device);

  // products.cu
  void sum_products(const ProductStep& step, std::span<float> sums) override;
  /// The step's vectors and `sums` are in device memory.
  void sum_products_into(const ProductStep& step, std::span<float> sums);
  void multiply_vectors(std::span<const float> matrix, std::uint32_t rank, std::span<const float> vectors,
                        std::span<float> products) override;

  // sgd/
  using Backend::load_grid;
  [[nodiscard]] std::unique_ptr<Buffer> load_grid(const CompressedRows& by_user, const CompressedRows& by_item,
                                                  const RowCounts& counts) override;
  void sgd_epoch(const SgdStep& step) override;
  [[nodiscard]] bool detach_grid(Buffer& /*grid*/) override { return true; }

  // softmax/
  [[nodiscard]] std::unique_ptr<Buffer> draw_negatives(const NegativeDraw& draw) override;
  [[nodiscard]] std::unique_ptr<Buffer> load_negatives(NegativeSamples samples) override;
  [[nodiscard]] NegativeSamples read_negatives(const Buffer& buffer) const override;
  [[nodiscard]] std::unique_ptr<Buffer> renumber_negatives(const Buffer& buffer, std::span<const RowIndex> places,
                                                           RowIndex rows) override;
  void softmax_step(const SoftmaxStep& step) override;
  void solve_ranges(const SoftmaxStep& step, std::span<const RowRange> ranges) override;
  /// Ignores the step's `rows` and `sums`. Unless `sums` is null, it is device memory that gets the rows' sums.
  void queue_softmax(const SoftmaxStep& step, std::span<const RowRange> ranges, float* sums);
  [[nodiscard]] std::unique_ptr<DeviceTile> make_softmax_tile() override;

  // loss.cu
  [[nodiscard]] double entry_loss(const Buffer& by_user, RowRange rows, const Buffer& users, const Buffer& items,
                                  const Objective& objective) override;
  [[nodiscard]] double penalty(const Buffer& ratings, RowRange rows, const Buffer& table,
                               const Objective& objective) override;
  [[nodiscard]] double grid_loss(const Buffer& grid, const Buffer& users, const Buffer& items,
                                 const Objective& objective) override;
  [[nodiscard]] ErrorSums prediction_errors(const CompressedRows& held_out, const Buffer& users, const Buffer& items,
                                            double mean, float low, float high) override;
  void measure_entry_loss(const Buffer& by_user, std::span<const RowRange> groups, const Buffer& users,
                          const Buffer& items, const Objective& objective, std::span<double> totals) override;
  void measure_penalty(const Buffer& buffer, std::span<const RowRange> groups, const Buffer& table_buffer,
                       const Objective& objective, std::span<double> totals) override;

  // resident/
  [[nodiscard]] std::unique_ptr<DeviceMemory> allocate(std::size_t floats, const char* what) override;
  [[nodiscard]] std::unique_ptr<DeviceEvent> make_event() override;
  void record(DeviceEvent& event) override;
  void follow(const DeviceEvent& event) override;
  void upload(std::span<const float> host, float* to) override;
  void begin_download(const float* from, std::span<float> host) override;
  void download_beside_work(const DeviceEvent& ready, const float* from, std::span<float> host) override;
  [[nodiscard]] std::uint64_t spare_bytes() const override { return pool_.spare_bytes(); }
  void release_spare_memory() override;
  void begin_read_biases(const Buffer& buffer, RowRange rows, std::span<float> host) override;
  void add_in_order(const float* parts, std::size_t stride, std::size_t count, std::span<float> total,
                    bool adds) override;
  [[nodiscard]] std::unique_ptr<Buffer> load_counts(std::span<const EntryIndex> counts, RowIndex columns) override;
  void pack_rows(const Buffer& buffer, std::span<const RowRun> runs, bool has_rates, float* to) override;
  void unpack_rows(const float* from, std::span<const RowRun> runs, bool has_rates, Buffer& buffer) override;
  void pack_listed(const Buffer& buffer, std::span<const RowIndex> rows, float* to) override;
  void unpack_listed(const float* from, std::span<const RowIndex> rows, Buffer& buffer) override;
  void pick_listed(const float* from, std::span<const RowIndex> rows, std::size_t width, float* to) override;
  void add_to_listed(const float* from, std::span<const RowIndex> rows, std::size_t width, float* to) override;
  void measure_finiteness(const Buffer& buffer, std::span<const RowRange> ranges, bool& is_finite) override;
  void measure_digests(const Buffer& buffer, std::span<const RowRange> blocks, bool has_rates,
                       std::span<std::uint64_t> digests) override;
  [[nodiscard]] std::unique_ptr<DeviceTile> make_gradient_tile() override;
  [[nodiscard]] std::unique_ptr<DeviceTile> make_system_tile() override;
  [[nodiscard]] std::unique_ptr<DeviceRidge> make_ridge(const RidgeProblem& problem) override;
  void fill_factors(Buffer& buffer, RowRange rows, float value) override;
  void draw_factors(Buffer& buffer, std::span<const RowRun> runs, const RandomInit& values) override;
  void subtract(std::span<float> values, const float* others) override;
  [[nodiscard]] std::unique_ptr<Buffer> load_test_set(const HeldOut& part) override;
  [[nodiscard]] ErrorSums test_errors(const Buffer& test_set, const Buffer& users, const Buffer& items, double mean,
                                      float low, float high) override;
  [[nodiscard]] std::unique_ptr<DeviceRanking> make_ranking(const Buffer& test_set, const RankingTask& task,
                                                            std::span<const RowIndex> tie_order) override;
  void finish() override { results_.deliver(downloads_); }
  void abandon() noexcept override;

  // top_k.cu
  [[nodiscard]] TopKResult top_k(const TopKQuery& query) override;
  /// Ranks in fp32 without copying anything, and passes the lists of each piece of the queries to `take`.
  void rank_resident(const TopKQuery& query, const ResidentQuery& resident,
                     const std::function<void(RowRange piece, const RowIndex* lists)>& take);

 private:
  /// Where kernels note a row whose system is not positive definite. finish() then throws.
  [[nodiscard]] std::uint32_t* failed_row(RowSystem system, const RatingsBuffer& ratings, const Objective& objective);
  /// Fills GramBuffer::turned and the preconditioner, unless an earlier step of the sweep has. It waits.
  void turn_fixed_side(const SolveStep& step);
  void solve_turned_rows(const SystemArguments& all, const TurnedSide& turned, RowIndex batch_rows,
                         const DeviceArray<WorkItem>& rows);
  void solve_slice_batch(const SubspaceStep& step, RowRange rows, std::uint32_t* failed_row);
  /// finish() fills `totals` with the squared and the absolute error.
  void measure_errors(const RatingsBuffer& ratings, const TableBuffer& users, const TableBuffer& items, double mean,
                      const ErrorMeasure& measure, std::span<double> totals);

  CudaOptions options_;
  DeviceFacts facts_;
  Stream stream_;
  mutable MemoryPool pool_;  // after the stream, before whatever is allocated from it
  Dense dense_;
  Scratch<float> partials_;         ///< sums of segments of rows
  Scratch<float> systems_;          ///< a batch of summed row systems, packed
  Scratch<float> batches_;          ///< of rows in the eigenbasis
  Scratch<float> scores_;           ///< of a subspace step's entries
  Scratch<float> slice_products_;   ///< of a slice's rows with the Gram matrix
  Scratch<float> slice_changes_;    ///< of a slice's rows
  Scratch<std::uint16_t> rounded_;  ///< rows on their way to the host
  Scratch<float> moves_;            ///< of these rows
  Scratch<std::uint16_t> arrived_;  ///< rows from the host
  SoftmaxScratch softmax_;
  Uploads uploads_;
  Downloads downloads_;
  Downloads gram_downloads_;  ///< Waiting for these does not wait for a checkpoint.
  KernelResults results_{pool_, stream_};
};

}  // namespace concerto::cuda
