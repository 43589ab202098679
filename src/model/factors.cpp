// Factor tables in host memory and their random start. What a table means belongs to the objective, how it is stored
// on disk to the model files.
#include "concerto/model/factors.hpp"

#include <algorithm>
#include <cmath>
#include <utility>

#include "base/check.hpp"
#include "base/random/normal_rows.hpp"
#include "base/system/large_array.hpp"
#include "base/system/pages.hpp"
#include "data/partition.hpp"
#include "model/first_values.hpp"

namespace concerto {
namespace {

/// The pages of a table of this size are managed directly, and not left to the allocator.
constexpr std::uint64_t kLeastReturnedBytes = std::uint64_t{4} << 20U;

}  // namespace

FactorTable::FactorTable(const TableShape& shape, bool is_partial)
    : shape_(shape), stride_(padded(shape.rank)), is_partial_(is_partial) {
  CONCERTO_CHECK(shape.rank > 0, "a factor table has at least one column");
  if (is_partial) {
    values_ = static_cast<float*>(reserve_pages(bytes(shape)));
  } else {
    values_ = CacheAlignedAllocator<float>().allocate(bytes(shape) / sizeof(float));
    prefer_large_pages(values_, bytes(shape));  // solvers gather rows from all over it
    add_rows(held_, {0, shape.rows});
  }
  biases_ = {values_ + shape.rows * stride_, shape.biases ? shape.rows : 0};
  if (!is_partial) std::ranges::fill(biases_, 0.0F);
}

FactorTable::FactorTable(const TableShape& shape) : FactorTable(shape, false) {
  if (bytes(shape) < kLeastReturnedBytes) {
    std::fill_n(values_, shape.rows * stride_, 0.0F);
    return;
  }
  // The system clears a page when it is first written, on the thread that writes it and in the memory nearest to it.
  clear_pages(values_, bytes(shape));
  prefer_large_pages(values_, bytes(shape));
}

FactorTable FactorTable::for_overwrite(const TableShape& shape) {
  return {shape, false};
}

FactorTable FactorTable::partial(const TableShape& shape) {
  return {shape, true};
}

FactorTable FactorTable::window(RowRange rows) {
  CONCERTO_CHECK(rows.end <= shape_.rows, "rows of another table");
  FactorTable shown;
  shown.shape_ = {rows.size(), shape_.rank, shape_.biases};
  shown.stride_ = stride_;
  shown.values_ = values_ + rows.begin * stride_;
  if (shape_.biases) shown.biases_ = biases_.subspan(rows.begin, rows.size());
  shown.is_window_ = true;
  add_rows(shown.held_, {0, rows.size()});
  return shown;
}

FactorTable::~FactorTable() {
  if (is_window_) return;
  if (is_partial_) {
    free_pages(values_, bytes(shape_));
  } else {
    // The allocator keeps freed blocks of this size, and often cannot reuse them for an aligned request. Without this,
    // code that reads one batch after another would keep several batches resident.
    if (values_ != nullptr && bytes(shape_) >= kLeastReturnedBytes) clear_pages(values_, bytes(shape_));
    CacheAlignedAllocator<float>().deallocate(values_, 0);
  }
}

FactorTable::FactorTable(const FactorTable& other) : FactorTable() {
  *this = other;
}

FactorTable::FactorTable(FactorTable&& other) noexcept {
  swap(other);
}

FactorTable& FactorTable::operator=(const FactorTable& other) {
  if (this == &other) return *this;
  if (shape_ != other.shape_ || is_partial_ != other.is_partial_ || held_ != other.held_) {
    *this = FactorTable();  // first, so that both never take memory at once
    if (other.values_ != nullptr) *this = FactorTable(other.shape_, other.is_partial_);
  }
  for (const RowRange rows : other.held_) copy_rows(other, rows, rows.begin);
  return *this;
}

FactorTable& FactorTable::operator=(FactorTable&& other) noexcept {
  FactorTable(std::move(other)).swap(*this);
  return *this;
}

void FactorTable::swap(FactorTable& other) noexcept {
  std::swap(shape_, other.shape_);
  std::swap(stride_, other.stride_);
  std::swap(values_, other.values_);
  std::swap(biases_, other.biases_);
  std::swap(is_partial_, other.is_partial_);
  std::swap(is_window_, other.is_window_);
  held_.swap(other.held_);
}

bool FactorTable::holds(RowRange rows) const noexcept {
  return has_rows(held_, rows);
}

void FactorTable::hold(RowRange rows) {
  if (!is_partial_ || holds(rows)) return;
  add_rows(held_, rows);
  prefer_large_pages(values_ + rows.begin * stride_, rows.size() * stride_ * sizeof(float));
}

void FactorTable::release(RowRange rows) {
  for (const RowRange part : rows_within(held_, rows)) {
    clear_pages(values_ + part.begin * stride_, part.size() * stride_ * sizeof(float));
    if (shape_.biases) clear_pages(&biases_[part.begin], part.size() * sizeof(float));
  }
  if (is_partial_) held_ = rows_without(held_, std::span(&rows, 1));
}

void FactorTable::copy_rows(const FactorTable& from, RowRange rows, RowIndex first) {
  CONCERTO_CHECK(from.rank() == rank() && rows.end <= from.rows() && first + rows.size() <= shape_.rows,
                 "rows of another table");
  hold({first, first + rows.size()});
  std::copy_n(from.values_ + rows.begin * stride_, rows.size() * stride_, values_ + first * stride_);
  if (shape_.biases) std::ranges::copy(from.biases_.subspan(rows.begin, rows.size()), biases_.begin() + first);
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
  // A task of a large table takes a whole large page, because two threads would wait for each other to clear it.
  const std::size_t most_rows = std::max<std::size_t>(1, (std::size_t{1} << 19U) / table.stride());
  const double scale = stddev / std::sqrt(static_cast<double>(std::max(1U, table.rank())));
  const auto table_key = static_cast<std::uint32_t>(side);
  for (const RowRange rows : table.held()) {
    pool.parallel_for(rows.size(), std::min(most_rows, rows.size() / (std::size_t{8} * pool.size()) + 1),
                      [&](std::size_t begin, std::size_t end, unsigned) {
                        for (auto r = static_cast<RowIndex>(rows.begin + begin); r < rows.begin + end; ++r) {
                          normal_row(seed, table_key, r, table.row(r));
                          for (float& value : table.row(r))
                            value = static_cast<float>(scale * static_cast<double>(value));
                        }
                      });
    if (table.shape().biases) std::ranges::fill(table.biases().subspan(rows.begin, rows.size()), 0.0F);
  }
}

}  // namespace concerto
