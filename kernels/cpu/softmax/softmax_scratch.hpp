// The inputs and scratch memory of the softmax kernels, without vector types, so that all instruction sets share them.
#pragma once

#include <bitset>
#include <cstdint>
#include <utility>
#include <vector>

#include "concerto/base/aligned.hpp"

#include "compute/softmax.hpp"

namespace concerto::cpu {

/// The parts of the proposal distribution that all anchors share, indexed by position in the candidate pool.
struct Proposal {
  const NegativeDraw* draw = nullptr;
  FactorTable rows;
  std::vector<float> log_masses;
  std::vector<float> floors;  ///< The part of the sampling probability that is independent of the anchor.
};

/// The negatives of one anchor: indices of fixed rows with their importance weights.
using Sample = std::vector<std::pair<RowIndex, float>>;

/// Typed views of the buffers of a `SoftmaxStep`.
struct SoftmaxView {
  const SoftmaxStep* step = nullptr;
  CompressedRows ratings;
  CompressedRows lists;
  const FactorTable* fixed = nullptr;
  FactorTable* target = nullptr;
  bool multiplies_pairs = false;  ///< True if both matrix products round their operands to bf16 and use `PairProducts`.
};

/// One thread's scratch memory during a step.
struct SoftmaxScratch {
  RowIndex anchor = kNoRow;        ///< The anchor whose negatives the next five members describe.
  AlignedVector<float> negatives;  ///< A contiguous copy of the negatives' factors.
  /// For `PairProducts`: the negatives in bf16, followed by the same rows packed two by two (see `pack_row_pairs`).
  AlignedVector<float> rounded;
  std::vector<float> exponents;  ///< The offset that is added to each negative's scores before taking 2^score.
  /// A hash table with open addressing that maps a row of the fixed matrix to its position in the sample.
  std::vector<std::pair<RowIndex, std::uint32_t>> places;
  /// A quick filter for `places`. Bit (row % size) is set if the table may contain the row.
  std::bitset<32768> filter;
  std::vector<const float*> ahead;   ///< The rows to prefetch for the next panel.
  std::vector<std::uint32_t> masks;  ///< For each negative, a bit mask of the lanes whose row has it as a positive.
  /// Holds the panel of rows, its bf16 pairs, the negatives' sums, a strip of scores, the positives' sums, and one
  /// row's result.
  AlignedVector<float> panels;
};

}  // namespace concerto::cpu
