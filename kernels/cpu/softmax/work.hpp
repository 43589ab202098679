// The inputs and scratch memory of the softmax kernels, without vector types, so that all instruction sets share them.
#pragma once

#include <bitset>
#include <cstdint>
#include <utility>
#include <vector>

#include "concerto/base/aligned.hpp"
#include "concerto/compute/softmax.hpp"

namespace concerto::cpu {

/// What all anchors of a draw share, by place in the pool.
struct Proposal {
  const NegativeDraw* draw = nullptr;
  FactorTable rows;
  std::vector<float> log_masses;
  std::vector<float> floors;  ///< the part of the probability that ignores the anchor
};

/// Rows of the fixed matrix with their weights.
using Sample = std::vector<std::pair<RowIndex, float>>;

/// A step's view of its buffers.
struct SoftmaxView {
  const SoftmaxStep* step = nullptr;
  CompressedRows ratings;
  CompressedRows lists;
  const FactorTable* fixed = nullptr;
  FactorTable* target = nullptr;
  bool multiplies_pairs = false;  ///< whether both products round their operands, and use PairProducts
};

/// One thread's memory during a step.
struct SoftmaxScratch {
  RowIndex anchor = kNoRow;        ///< whose sample the next five members hold
  AlignedVector<float> negatives;  ///< gathered rows
  AlignedVector<float> rounded;    ///< For products of pairs: the rounded rows, and then the pairs of rows.
  std::vector<float> exponents;    ///< what each adds to its scores, to base 2
  /// A hash table with open addressing, from a row of the fixed matrix to its place in the sample.
  std::vector<std::pair<RowIndex, std::uint32_t>> places;
  std::bitset<32768> filter;         ///< by row, modulo its size: whether `places` may have it
  std::vector<const float*> ahead;   ///< what the next panel reads
  std::vector<std::uint32_t> masks;  ///< by negative: the lanes that have it as an entry
  AlignedVector<float> panels;       ///< the rows, their pushes, a strip of scores, the pulls, and one row's sums
};

}  // namespace concerto::cpu
