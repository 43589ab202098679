// The batches of a plan (large_plan.hpp) in device memory, with the vectors that their rows need.
#pragma once

#include "als/large/large_rows.hpp"

namespace concerto::cuda {

/// A plan and the scratch of its batches in device memory.
class BatchMemory {
 public:
  BatchMemory(MemoryPool& pool, const Stream& stream, const LargePlan& plan, LargeRows& step)
      : plan_(plan),
        rows_(pool, stream, plan.rows, kWhat),
        pieces_(pool, stream, plan.pieces, kWhat),
        longs_(pool, stream, plan.longs, kWhat),
        partials_(pool, plan.most_pieces * (step.bias_divisors != nullptr ? 3 : 2) * step.stride, kWhat),
        piece_residuals_(pool, plan.most_pieces, kWhat),
        x_(pool, plan.most_rows * step.stride, kWhat),
        sums_(pool, step.bias_divisors != nullptr ? plan.most_rows * step.stride : 0, kWhat),
        states_(pool, plan.most_rows, kWhat),
        step_(step) {
    step_.partials = partials_.data();
    step_.piece_residuals = piece_residuals_.data();
    step_.x = x_.data();
    step_.sums = sums_.data();
    step_.states = states_.data();
  }

  [[nodiscard]] LargeRows batch(const LargeBatch& which) const {
    LargeRows rows = step_;
    rows.rows = rows_.data() + which.first_row;
    rows.pieces = pieces_.data() + which.first_piece;
    rows.longs = longs_.data() + which.first_long;
    rows.row_count = which.rows;
    rows.piece_count = which.pieces;
    rows.long_count = which.longs;
    return rows;
  }
  [[nodiscard]] const LargePlan& plan() const noexcept { return plan_; }

 private:
  static constexpr const char* kWhat = "row indices";
  const LargePlan& plan_;
  DeviceArray<LargeRow> rows_;
  DeviceArray<LargePiece> pieces_;
  DeviceArray<std::uint32_t> longs_;
  DeviceArray<float> partials_;
  DeviceArray<float> piece_residuals_;
  DeviceArray<float> x_;
  DeviceArray<float> sums_;
  DeviceArray<RowState> states_;
  LargeRows step_;
};

}  // namespace concerto::cuda
