// Factor tables in host memory.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "concerto/base/aligned.hpp"
#include "concerto/base/ids.hpp"

namespace concerto {

/// The shape of a factor table: `rows` vectors of `rank` floats and, if `biases`, one float a row.
struct TableShape {
  RowIndex rows = 0;
  std::uint32_t rank = 0;
  bool biases = false;
  friend bool operator==(const TableShape&, const TableShape&) = default;
};

/// The owner of one table: fp32, row-major, rows aligned to cache lines. `stride()` is the rank rounded up to 16; the
/// padding is zero and every writer keeps it zero. The constructor makes it all zeros.
class FactorTable {
 public:
  FactorTable() = default;
  explicit FactorTable(const TableShape& shape);
  /// Its factors and their padding are indeterminate: the caller writes all, and its threads share the page faults.
  [[nodiscard]] static FactorTable for_overwrite(const TableShape& shape);
  // Not inline: below -O2, GCC steps through every float that it destroys, 0.1 s a gigabyte.
  ~FactorTable();
  FactorTable(const FactorTable&) = default;
  FactorTable(FactorTable&&) noexcept = default;
  FactorTable& operator=(const FactorTable&) = default;
  FactorTable& operator=(FactorTable&& other) noexcept;

  [[nodiscard]] const TableShape& shape() const noexcept { return shape_; }
  [[nodiscard]] RowIndex rows() const noexcept { return shape_.rows; }
  [[nodiscard]] std::uint32_t rank() const noexcept { return shape_.rank; }
  [[nodiscard]] std::size_t stride() const noexcept { return stride_; }
  [[nodiscard]] float* data() noexcept { return values_.data(); }
  [[nodiscard]] const float* data() const noexcept { return values_.data(); }
  [[nodiscard]] std::span<float> row(RowIndex r) noexcept { return {data() + r * stride_, shape_.rank}; }
  [[nodiscard]] std::span<const float> row(RowIndex r) const noexcept { return {data() + r * stride_, shape_.rank}; }
  [[nodiscard]] std::span<float> biases() noexcept { return biases_; }  ///< empty without biases
  [[nodiscard]] std::span<const float> biases() const noexcept { return biases_; }
  [[nodiscard]] float bias(RowIndex r) const noexcept { return biases_.empty() ? 0.0F : biases_[r]; }

  [[nodiscard]] static std::size_t padded(std::uint32_t rank) noexcept { return (std::size_t{rank} + 15) / 16 * 16; }
  /// Bytes a table of this shape takes.
  [[nodiscard]] static std::uint64_t bytes(const TableShape& shape) noexcept;

 private:
  TableShape shape_;
  std::size_t stride_ = 0;
  std::vector<float, UninitializedAllocator<float>> values_;
  AlignedVector<float> biases_;
};

/// Fills rows with normal values of standard deviation stddev / sqrt(rank), a pure function of (seed, side, row,
/// column); biases become 0.
void initialize(FactorTable& table, Side side, std::uint64_t seed, double stddev);

}  // namespace concerto
