// Factor tables in host memory.
#pragma once

#include <cstdint>
#include <functional>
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
///
/// A partial table reserves addresses for all rows, but takes memory only for the rows that it holds. The others read
/// as zeros and must not be written. In this way a worker keeps its share of a matrix under the matrix's row numbers.
class FactorTable {
 public:
  FactorTable() = default;
  explicit FactorTable(const TableShape& shape);
  /// Its factors and their padding are indeterminate: the caller writes all, and its threads share the page faults.
  [[nodiscard]] static FactorTable for_overwrite(const TableShape& shape);
  /// Holds no rows yet.
  [[nodiscard]] static FactorTable partial(const TableShape& shape);
  ~FactorTable();
  FactorTable(const FactorTable& other);
  FactorTable(FactorTable&& other) noexcept;
  FactorTable& operator=(const FactorTable& other);
  FactorTable& operator=(FactorTable&& other) noexcept;

  [[nodiscard]] bool is_partial() const noexcept { return is_partial_; }
  /// Ascending ranges; all rows unless the table is partial.
  [[nodiscard]] const std::vector<RowRange>& held() const noexcept { return held_; }
  [[nodiscard]] bool holds(RowRange rows) const noexcept;
  /// Makes rows writable. Those that are new are zero.
  void hold(RowRange rows);
  /// Sets these rows to zero and returns their memory to the system. A partial table no longer holds them.
  void release(RowRange rows);
  /// Holds and overwrites the rows from `first` on with `rows` of another table of the same rank.
  void copy_rows(const FactorTable& from, RowRange rows, RowIndex first);
  /// A table that shows these rows under numbers from 0, without a copy. It is valid while this table keeps its memory.
  [[nodiscard]] FactorTable window(RowRange rows);

  [[nodiscard]] const TableShape& shape() const noexcept { return shape_; }
  [[nodiscard]] RowIndex rows() const noexcept { return shape_.rows; }
  [[nodiscard]] std::uint32_t rank() const noexcept { return shape_.rank; }
  [[nodiscard]] std::size_t stride() const noexcept { return stride_; }
  [[nodiscard]] float* data() noexcept { return values_; }
  [[nodiscard]] const float* data() const noexcept { return values_; }
  [[nodiscard]] std::span<float> row(RowIndex r) noexcept { return {data() + r * stride_, shape_.rank}; }
  [[nodiscard]] std::span<const float> row(RowIndex r) const noexcept { return {data() + r * stride_, shape_.rank}; }
  [[nodiscard]] std::span<float> biases() noexcept { return biases_; }  ///< empty without biases
  [[nodiscard]] std::span<const float> biases() const noexcept { return biases_; }
  [[nodiscard]] float bias(RowIndex r) const noexcept { return biases_.empty() ? 0.0F : biases_[r]; }

  [[nodiscard]] static std::size_t padded(std::uint32_t rank) noexcept { return (std::size_t{rank} + 15) / 16 * 16; }
  /// Bytes a table of this shape takes.
  [[nodiscard]] static std::uint64_t bytes(const TableShape& shape) noexcept;

 private:
  FactorTable(const TableShape& shape, bool is_partial);
  void swap(FactorTable& other) noexcept;

  TableShape shape_;
  std::size_t stride_ = 0;
  float* values_ = nullptr;  // owns the biases too
  std::span<float> biases_;
  bool is_partial_ = false;
  bool is_window_ = false;  // owns nothing
  std::vector<RowRange> held_;
};

/// Returns whole chunks of rows of a matrix that is not in memory, as a table of their own.
using RowReader = std::function<FactorTable(RowRange)>;

/// Fills the held rows with normal values of standard deviation stddev / sqrt(rank), a pure function of (seed, side,
/// row, column); biases become 0.
void initialize(FactorTable& table, Side side, std::uint64_t seed, double stddev);

}  // namespace concerto
