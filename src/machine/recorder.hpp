// Helpers shared by the problems of the GPU self-check. Each problem runs on the GPU and on the CPU, and records its
// results.
#pragma once

#include <algorithm>

#include "base/random/rng.hpp"
#include "compute/backend.hpp"
#include "compute/row_copies.hpp"

namespace concerto::self_check {

/// The default relative tolerance. It can be looser than the 1e-4 of the conformance suite, because a broken kernel is
/// wrong in the first digits.
inline constexpr double kTolerance = 2e-3;
/// The tolerance for the softmax loss, for which tensor cores round the weights of the negatives to bf16.
inline constexpr double kRoundedWeightsTolerance = 1e-2;

/// The result of one operation, as rows of `width` numbers.
struct Output {
  std::string operation;
  std::size_t width = 1;
  std::vector<double> numbers;
  double tolerance = kTolerance;
};

/// Collects the results of one backend, and remembers the current operation in case it throws.
class Recorder {
 public:
  void begin(std::string operation) { outputs_.push_back({std::move(operation), 1, {}}); }
  [[nodiscard]] std::string operation() const { return outputs_.empty() ? "setup" : outputs_.back().operation; }
  [[nodiscard]] const std::vector<Output>& outputs() const noexcept { return outputs_; }

  template <class Number>
  void record(const std::vector<Number>& numbers, std::size_t width, double tolerance = kTolerance) {
    outputs_.back() = {operation(), width, {numbers.begin(), numbers.end()}, tolerance};
  }
  void record(double number) { record(std::vector{number}, 1); }
  /// Records each row followed by its bias.
  void record(const Backend& backend, const Buffer& buffer, const TableShape& shape, double tolerance = kTolerance) {
    FactorTable table(shape);
    backend.read_rows(buffer, {0, shape.rows}, table);
    std::vector<float> numbers;
    for (RowIndex row = 0; row < shape.rows; ++row) {
      numbers.insert(numbers.end(), table.row(row).begin(), table.row(row).end());
      numbers.push_back(table.bias(row));
    }
    record(numbers, shape.rank + 1, tolerance);
  }

 private:
  std::vector<Output> outputs_;
};

/// Returns factors and biases in (-scale, scale) that have at most `bits` significant bits if `scale` is a power of 2.
inline FactorTable random_table(const TableShape& shape, int bits, float scale, std::uint64_t stream) {
  Random random(1, stream);
  const std::uint32_t steps = 1U << bits;
  const auto next = [&] {
    const auto step = static_cast<float>(random() % (2 * steps - 1) + 1);
    return scale * (step / static_cast<float>(steps) - 1.0F);
  };
  FactorTable table(shape);
  for (RowIndex row = 0; row < shape.rows; ++row) std::ranges::generate(table.row(row), next);
  std::ranges::generate(table.biases(), next);
  return table;
}

inline std::unique_ptr<Buffer> upload(Backend& backend, const FactorTable& table) {
  return upload_table(table, backend);
}

}  // namespace concerto::self_check
