// Factor tables in host memory and their random start. What a table means belongs to the objective, how it is stored
// on disk to the model files.
#include "concerto/model/factors.hpp"

#include <algorithm>
#include <cmath>

#include "concerto/base/check.hpp"
#include "concerto/base/large_array.hpp"
#include "concerto/base/normal_rows.hpp"
#include "concerto/model/first_values.hpp"

namespace concerto {

FactorTable::FactorTable(const TableShape& shape) : FactorTable(for_overwrite(shape)) {
  std::ranges::fill(values_, 0.0F);
}

FactorTable::~FactorTable() = default;
FactorTable& FactorTable::operator=(FactorTable&& other) noexcept = default;

FactorTable FactorTable::for_overwrite(const TableShape& shape) {
  CONCERTO_CHECK(shape.rank > 0, "a factor table has at least one column");
  FactorTable table;
  table.shape_ = shape;
  table.stride_ = padded(shape.rank);
  table.biases_.resize(shape.biases ? shape.rows : 0);
  table.values_.resize(std::size_t{shape.rows} * table.stride_);
  prefer_large_pages(table.data(), table.values_.size() * sizeof(float));  // solvers gather rows from all over it
  return table;
}

std::uint64_t FactorTable::bytes(const TableShape& shape) noexcept {
  const std::uint64_t floats_per_row = padded(shape.rank) + (shape.biases ? 1U : 0U);
  return std::uint64_t{shape.rows} * floats_per_row * sizeof(float);
}

void initialize(FactorTable& table, Side side, std::uint64_t seed, double stddev) {
  ThreadPool alone(1);
  initialize(table, side, seed, stddev, alone);
}

void initialize(FactorTable& table, Side side, std::uint64_t seed, double stddev, ThreadPool& pool) {
  constexpr std::size_t kRowsOfATask = 256;
  const double scale = stddev / std::sqrt(static_cast<double>(std::max(1U, table.rank())));
  const auto table_key = static_cast<std::uint32_t>(side);
  pool.parallel_for(table.rows(), kRowsOfATask, [&](std::size_t begin, std::size_t end, unsigned) {
    for (auto r = static_cast<RowIndex>(begin); r < end; ++r) {
      normal_row(seed, table_key, r, table.row(r));
      for (float& value : table.row(r)) value = static_cast<float>(scale * static_cast<double>(value));
    }
  });
  std::ranges::fill(table.biases(), 0.0F);
}

}  // namespace concerto
