// Sweeps of the softmax loss, and its first values.
#pragma once

#include <cstdint>
#include <memory>
#include <span>

#include "concerto/compute/backend.hpp"
#include "concerto/train/trainer.hpp"

namespace concerto {

/// The matrix that a sweep reads.
struct FixedSide {
  const Buffer* table = nullptr;
  Side side = Side::kItems;
  RowLengths lengths;       ///< under the backend's row numbers
  RowIndex moved_rows = 0;  ///< of the other matrix
  /// If workers add up their sums over parts of this matrix: how many they are, and which one this is.
  std::uint32_t parts = 1;
  std::uint32_t part = 0;
};

/// What the steps of one sweep share. It takes the place of the Gram matrix of ALS.
class SoftmaxSweep final : public Buffer {
 public:
  SoftmaxSweep(Backend& backend, const TrainOptions& options, const FixedSide& fixed, std::uint32_t epoch);
  [[nodiscard]] std::uint64_t bytes() const noexcept override { return negatives_->bytes(); }

  [[nodiscard]] SoftmaxStep step(const Buffer* ratings, const Buffer* fixed, Buffer* target, RowRange rows) const {
    return {ratings, fixed, negatives_.get(), target, rows, terms_};
  }
  [[nodiscard]] const SoftmaxTerms& terms() const noexcept { return terms_; }

 private:
  SoftmaxTerms terms_;
  std::unique_ptr<Buffer> negatives_;
};

/// Takes the steps that compute rows which are zero. The rate of `step` is ignored.
void step_from_zero(Backend& backend, SoftmaxStep step);

/// Gives a drawn row, or one of an earlier model, the form that compute/softmax.hpp describes.
void constrain_softmax_row(Side side, bool is_warm, std::span<float> row);

}  // namespace concerto
