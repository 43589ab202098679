// The softmax kernels on sizes that the conformance suite does not reach: several batches, tiles and segments.
#include <algorithm>
#include <cmath>
#include <numeric>
#include <vector>

#include <gtest/gtest.h>

#include "base/random/rng.hpp"
#include "compute/backends.hpp"
#include "softmax/batch.hpp"
#include "traits.hpp"

namespace concerto::cuda {
namespace {

FactorTable unit_rows(RowIndex rows, std::uint32_t rank, std::uint64_t seed) {
  FactorTable table({rows, rank, false});
  Random random(seed, 1);
  for (RowIndex r = 0; r < rows; ++r) {
    const std::span<float> row = table.row(r).first(rank - 1);
    for (float& value : row) value = static_cast<float>(random.uniform() - 0.5);
    const float length = std::sqrt(std::inner_product(row.begin(), row.end(), row.begin(), 0.0F));
    for (float& value : row) value /= length;
  }
  return table;
}

struct StepSizes {
  std::uint32_t rank = 0;
  RowIndex rows = 0;
  RowIndex anchors = 0;
  RowIndex fixed_rows = 0;
  RowIndex longest_sample = 0;  ///< of the last anchor, which no row takes if there are others
};

/// Every 50th row has three segments.
CompressedMatrix entries_of(const StepSizes& sizes) {
  CompressedMatrix entries{sizes.rows, sizes.fixed_rows, {0}, {}, {}};
  for (RowIndex r = 0; r < sizes.rows; ++r) {
    for (RowIndex k = 0; k < (r % 50 == 7 ? 2 * kPullSegment + 5 : 1 + r % 4); ++k)
      entries.columns.push_back(r % 9 + k);
    entries.offsets.push_back(entries.columns.size());
  }
  return entries;
}

NegativeSamples samples_of(const StepSizes& sizes) {
  NegativeSamples samples{unit_rows(sizes.anchors, sizes.rank, 3), {sizes.anchors, sizes.fixed_rows, {0}, {}, {}}};
  samples.anchors.copy_rows(FactorTable(samples.anchors), {0, 1}, sizes.anchors - 1);
  for (RowIndex a = 0; a < sizes.anchors; ++a) {
    const bool is_last = a + 1 == sizes.anchors;
    for (RowIndex j = 0; j < (is_last ? sizes.longest_sample : 70); ++j)
      samples.lists.columns.push_back(is_last ? j : a + 17 * j);
    samples.lists.offsets.push_back(samples.lists.columns.size());
  }
  samples.lists.values.assign(samples.lists.columns.size(), 2.0F);
  return samples;
}

std::unique_ptr<Buffer> table_on(Backend& backend, const FactorTable& table) {
  auto buffer = backend.create_table(table.shape());
  backend.write_rows(*buffer, {0, table.rows()}, table);
  return buffer;
}

std::vector<float> sums_on(Backend& backend, const StepSizes& sizes) {
  const CompressedMatrix entries = entries_of(sizes);
  const auto ratings = backend.load_ratings(entries.view());
  const auto fixed = table_on(backend, unit_rows(sizes.fixed_rows, sizes.rank, 2));
  const auto target = table_on(backend, unit_rows(sizes.rows, sizes.rank, 1));
  const auto negatives = backend.load_negatives(samples_of(sizes));
  std::vector<float> sums(sizes.rows * softmax_sum_floats(sizes.rank));
  backend.softmax_step(
      {ratings.get(), fixed.get(), negatives.get(), target.get(), {0, sizes.rows}, {Side::kUsers, 0.3F}, sums});
  return sums;
}

/// Forces are compared relative to the row's weight.
void expect_reference_sums(const StepSizes& sizes, Gather gather, double tolerance) {
  const std::vector<float> actual = sums_on(*make_cuda_backend({.gather = gather}), sizes);
  const std::vector<float> expected = sums_on(*make_reference_backend(), sizes);
  const std::size_t floats = softmax_sum_floats(sizes.rank);
  for (std::size_t k = 0; k < expected.size(); ++k) {
    const float scale = std::max(std::abs(expected[k]), expected[k / floats * floats + floats - 2]);
    ASSERT_NEAR(actual[k], expected[k], tolerance * scale) << "row " << k / floats << ", column " << k % floats;
  }
}

TEST(SoftmaxOnCuda, EachWidthOfTheTensorCoreKernelEqualsTheReference) {
  for (const std::uint32_t rank : {17U, 48U, 96U, 128U, 130U, 256U}) {
    SCOPED_TRACE(rank);
    expect_reference_sums({rank, 70, 2, 1300, 1}, Gather::kBf16, 5e-3);
  }
}

TEST(SoftmaxOnCuda, AChipWithoutBf16TakesSeveralTilesOfAnchorsInFp32) {
  const simt::ScopedTraits t4(simt::kT4);
  expect_reference_sums({70, 90, 80, 1300, 1}, Gather::kBf16, 1e-4);
}

TEST(SoftmaxOnCuda, ALongSampleCutsAStepIntoBatches) {
  constexpr RowIndex kSample = 1U << 19U;
  static_assert(softmax_batch_segments(16, kSample) == 512);
  expect_reference_sums({4, 700, 3, kSample, kSample}, Gather::kFp32, 1e-4);
}

}  // namespace
}  // namespace concerto::cuda
