// The cpu backend's class and buffers, shared by the files that implement it, one file per operation. Private to
// kernels/cpu: everyone else sees make_cpu_backend (compute/backends.hpp).
//
// Layout rules that every operation relies on: table rows are FactorTable::stride() floats, cache-line aligned, with
// zero padding; a Gram matrix is stride x stride floats, symmetric, with zero padding.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/base/aligned.hpp"
#include "concerto/data/ratings.hpp"
#include "concerto/model/factors.hpp"

#include "base/check.hpp"
#include "base/thread_pool.hpp"
#include "compute/backend.hpp"
#include "compute/backends.hpp"
#include "compute/host_table.hpp"
#include "core/preconditioner.hpp"
#include "core/rotated_factors.hpp"

namespace concerto::cpu {

using TableBuffer = HostTable;

/// A view of the caller's ratings in one orientation.
struct RatingsBuffer final : Buffer {
  explicit RatingsBuffer(const CompressedRows& ratings) : view(ratings) {}
  [[nodiscard]] std::uint64_t bytes() const noexcept override { return 0; }
  CompressedRows view;
};

/// A table in bf16, laid out as bf16-inl.h describes.
struct RoundedTable {
  const float* source = nullptr;
  std::shared_ptr<FloatBufferPool::Floats> rows;
  bool multiplies_pairs = false;
};

/// Y^T Y: stride x stride floats, both triangles filled, zero padding, and one vector more: slices of its rows may be
/// read in whole vectors. It also keeps the copies of Y that a sweep reads. For an explicit objective its rank is 0.
struct GramBuffer final : Buffer {
  explicit GramBuffer(std::uint32_t gram_rank)
      : rank(gram_rank), stride(FactorTable::padded(gram_rank)), values(stride * stride + 16, 0.0F) {}
  /// `packed` is the upper triangle, row by row.
  GramBuffer(std::uint32_t gram_rank, std::span<const float> packed) : GramBuffer(gram_rank) {
    for (std::size_t a = 0, k = 0; a < rank; ++a) {
      for (std::size_t b = a; b < rank; ++b) values[a * stride + b] = values[b * stride + a] = packed[k++];
    }
  }
  [[nodiscard]] std::uint64_t bytes() const noexcept override { return values.size() * sizeof(float); }
  std::uint32_t rank;
  std::size_t stride;
  AlignedVector<float> values;
  RoundedTable rounded;
  mutable std::optional<RotatedFactors> turned;          ///< Y, from the first step on that needs it so
  mutable std::optional<Preconditioner> preconditioner;  ///< Likewise, in the model's basis.
};

/// The concrete buffer behind a reference or pointer that a caller passed; anything else is the caller's bug.
template <class T>
[[nodiscard]] const T& buffer_as(const Buffer* buffer) {
  const auto* typed = dynamic_cast<const T*>(buffer);
  CONCERTO_CHECK(typed != nullptr, "a buffer of another kind or backend, or none, was passed to the cpu backend");
  return *typed;
}
template <class T>
[[nodiscard]] T& buffer_as(Buffer* buffer) {
  auto* typed = dynamic_cast<T*>(buffer);
  CONCERTO_CHECK(typed != nullptr, "a buffer of another kind or backend, or none, was passed to the cpu backend");
  return *typed;
}

class CpuBackend final : public Backend {
 public:
  /// `imitates_pairs` makes an instruction set without products of bf16 pairs run the code for them. It is for tests.
  explicit CpuBackend(ThreadPool& pool, Gather gather = Gather::kFp32, bool imitates_pairs = false)
      : pool_(pool), gather_(gather), imitates_pairs_(imitates_pairs) {}

  // storage.cpp
  [[nodiscard]] std::string_view name() const noexcept override { return "cpu"; }
  [[nodiscard]] std::string description() const override;
  [[nodiscard]] double work_per_second() const noexcept override { return 5e9 * pool_.size(); }
  [[nodiscard]] ThreadPool* host_threads() noexcept override { return &pool_; }
  [[nodiscard]] std::unique_ptr<Buffer> create_table(const TableShape& shape) override;
  void write_rows(Buffer& table, RowRange rows, const FactorTable& host) override;
  void read_rows(const Buffer& table, RowRange rows, FactorTable& host) const override;
  void write_state(Buffer& table, RowRange rows, std::span<const float> state) override;
  void read_state(const Buffer& table, RowRange rows, std::span<float> state) const override;
  [[nodiscard]] std::unique_ptr<Buffer> load_ratings(const CompressedRows& ratings) override;

  // gram.cpp
  [[nodiscard]] std::unique_ptr<Buffer> gram(const Buffer& table) override;
  [[nodiscard]] std::unique_ptr<Buffer> load_gram(std::uint32_t rank, std::span<const float> packed) override;
  [[nodiscard]] double inner_product(const Buffer& gram_a, const Buffer& gram_b) override;

  // rounding.cpp
  [[nodiscard]] std::unique_ptr<Buffer> prepare_fixed(const Buffer& table, const Objective& objective) override;
  [[nodiscard]] std::unique_ptr<Buffer> prepare_part(const Buffer& table, std::uint32_t rank,
                                                     std::span<const float> packed) override;
  void add_rounded_copy(const FactorTable& factors, GramBuffer& prepared);
  [[nodiscard]] bool multiplies_pairs() const;

  // als.cpp, subspace.cpp
  void solve_rows(const SolveStep& step) override;
  [[nodiscard]] bool takes_prior(const SolveStep& step) const noexcept override;
  void solve_slices(const SubspaceStep& step) override;

  // systems.cpp
  void sum_systems(const SumStep& step, std::span<float> systems) override;
  void solve_systems(const SystemsStep& step) override;

  // products.cpp
  void sum_products(const ProductStep& step, std::span<float> sums) override;
  void multiply_vectors(std::span<const float> matrix, std::uint32_t rank, std::span<const float> vectors,
                        std::span<float> products) override;

  // negatives.cpp, softmax.cpp
  [[nodiscard]] std::unique_ptr<Buffer> draw_negatives(const NegativeDraw& draw) override;
  void softmax_step(const SoftmaxStep& step) override;

  // sgd.cpp
  using Backend::load_grid;
  [[nodiscard]] std::unique_ptr<Buffer> load_grid(const CompressedRows& by_user, const CompressedRows& by_item,
                                                  const RowCounts& counts) override {
    return load_grid_of_rank(by_user, by_item, counts, 0);
  }
  [[nodiscard]] std::unique_ptr<Buffer> load_grid_of_rank(const CompressedRows& by_user, const CompressedRows& by_item,
                                                          const RowCounts& counts, std::uint32_t rank) override;
  [[nodiscard]] bool detach_grid(Buffer& grid) override;
  void sgd_epoch(const SgdStep& step) override;

  // loss.cpp
  [[nodiscard]] double entry_loss(const Buffer& by_user, RowRange rows, const Buffer& users, const Buffer& items,
                                  const Objective& objective) override;
  [[nodiscard]] double penalty(const Buffer& ratings, RowRange rows, const Buffer& table,
                               const Objective& objective) override;
  [[nodiscard]] double grid_loss(const Buffer& grid, const Buffer& users, const Buffer& items,
                                 const Objective& objective) override;
  [[nodiscard]] ErrorSums prediction_errors(const CompressedRows& held_out, const Buffer& users, const Buffer& items,
                                            double mean, float low, float high) override;

  // top_k.cpp
  [[nodiscard]] TopKResult top_k(const TopKQuery& query) override;

 private:
  void sum_gram(const FactorTable& table, GramBuffer& gram);

  ThreadPool& pool_;
  Gather gather_;
  bool imitates_pairs_;
  FloatBufferPool spare_;
};

}  // namespace concerto::cpu
