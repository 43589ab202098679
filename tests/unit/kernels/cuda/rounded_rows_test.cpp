// A GPU rounds and expands rows to the same bytes as the host does.
#include <cmath>
#include <limits>
#include <vector>

#include <gtest/gtest.h>

#include "compute/backends.hpp"
#include "compute/quantized_rows.hpp"
#include "train/row_store.hpp"

namespace concerto {
namespace {

FactorTable rows_of_many_sizes(const TableShape& shape) {
  FactorTable table(shape);
  for (RowIndex r = 1; r < shape.rows; ++r) {
    for (std::uint32_t c = 0; c < shape.rank; ++c) {
      table.row(r)[c] = std::ldexp(std::sin(static_cast<float>(r * 41 + c)), 16 - 3 * static_cast<int>(r));
    }
    if (shape.biases) table.biases()[r] = 0.1F * static_cast<float>(r);
  }
  return table;
}

std::vector<float> packed_ranges(const FactorTable& table, const std::vector<RowRange>& ranges) {
  std::vector<float> all(table.rows() * packed_floats(table.shape(), false));
  float* end = all.data();
  for (const RowRange rows : ranges) end = pack_rows(table, {}, rows, end);
  all.resize(static_cast<std::size_t>(end - all.data()));
  return all;
}

TEST(RoundedRowsOnCuda, AreThoseOfTheHost) {
  for (const bool biases : {false, true}) {
    const TableShape shape{45, 37, biases};
    const std::vector<RowRange> ranges{{0, 7}, {9, 45}};
    const QuantizedRows quantized(shape.rank, biases);
    std::vector<float> rounded = packed_ranges(rows_of_many_sizes(shape), ranges);
    const std::vector<float> exact = rounded;
    std::vector<std::byte> expected(43 * quantized.row_bytes());
    quantized.pack(rounded, expected);
    quantized.unpack(expected, rounded);

    const auto backend = make_cuda_backend({});
    Device& device = *device_of(*backend);
    RowStore owner(*backend, rows_of_many_sizes(shape));
    const auto before = device.allocate(exact.size(), "rows");
    device.upload(std::vector<float>(exact.size(), 0.5F), before->floats().data());
    const auto pinned = device.allocate_pinned(exact.size());
    const auto bytes = std::as_writable_bytes(pinned->floats()).first(expected.size());
    std::vector<float> moves(std::size_t{2} * 43);
    device.round_rows(owner.buffer(), ranges, before->floats().data(), bytes, moves);
    device.finish();
    EXPECT_EQ(std::vector(bytes.begin(), bytes.end()), expected);
    owner.note_changed({0, shape.rows});
    EXPECT_EQ(packed_ranges(owner.factors(), ranges), rounded);
    double distance = 0.0;
    double norm = 0.0;
    for (const double value : std::span(rounded).subspan(5 * quantized.row_floats(), quantized.row_floats())) {
      distance += (value - 0.5) * (value - 0.5);
      norm += value * value;
    }
    EXPECT_NEAR(moves[10], distance, 1e-5 * distance);
    EXPECT_NEAR(moves[11], norm, 1e-5 * norm);

    RowStore peer(*backend, FactorTable(shape));
    const std::span<const std::byte> all = bytes;
    device.upload_rounded(std::vector{all.first(100), all.subspan(100)}, ranges, peer.buffer());
    peer.note_changed({0, shape.rows});
    EXPECT_EQ(packed_ranges(peer.factors(), ranges), rounded);
  }
}

TEST(ChecksOnCuda, NoticeASingleValue) {
  const TableShape shape{70, 5, true};
  const std::vector<RowRange> blocks{{0, 40}, {40, 70}};
  const auto backend = make_cuda_backend({});
  Device& device = *device_of(*backend);
  const auto check = [&](FactorTable table, bool& is_finite) {
    const RowStore store(*backend, std::move(table));
    std::vector<std::uint64_t> digests(2);
    device.measure_digests(store.buffer(), blocks, false, digests);
    device.measure_finiteness(store.buffer(), blocks, is_finite);
    device.finish();
    return digests;
  };
  bool is_finite = true;
  const std::vector<std::uint64_t> sound = check(rows_of_many_sizes(shape), is_finite);
  EXPECT_TRUE(is_finite);
  FactorTable damaged = rows_of_many_sizes(shape);
  damaged.biases()[69] = std::numeric_limits<float>::infinity();
  const std::vector<std::uint64_t> changed = check(std::move(damaged), is_finite);
  EXPECT_FALSE(is_finite);
  EXPECT_EQ(changed[0], sound[0]);
  EXPECT_NE(changed[1], sound[1]);
}

}  // namespace
}  // namespace concerto
