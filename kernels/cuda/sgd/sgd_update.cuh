// What an update of SGD is, whatever holds the rows: which entries a team of lanes walks, the sums over its lanes,
// rates and errors, and what becomes of a row's state. The kernels in sgd.cu add where vectors are kept and how they
// are written.
#pragma once

#include <cstdint>

#include "core/sgd_row_state.hpp"
#include "device/simt.cuh"
#include "sgd/sgd_grid.hpp"

namespace concerto::cuda {

inline constexpr unsigned kAllLanes = 0xffffffffU;

struct SgdArguments {
  float* users = nullptr;
  float* items = nullptr;
  SgdRowState* user_states = nullptr;
  SgdRowState* item_states = nullptr;
  const uint2* entries = nullptr;  ///< SgdEntry: item, bits of the value
  const uint2* runs = nullptr;     ///< SgdRun: user, number of entries
  const SgdPart* parts = nullptr;
  unsigned side = 1;
  unsigned parts_per_block = 1;
  unsigned stride = 0;
  float inverse_rank = 1.0F;
  float rate = 0.0F;  ///< of vectors
  float mean = 0.0F;
  float bias_rate = 0.0F;  ///< of biases; 0 where there are none
  float floor = 0.0F;      ///< what values are projected on or above; minus infinity without projection
};

// -- walking a part --

/// A team is the kLanes consecutive lanes (16 or 32) that share a row. Returns this thread's position in its team.
template <unsigned kLanes>
__device__ __forceinline__ unsigned team_lane() {
  return threadIdx.x % kLanes;
}

/// Returns the value that one lane of this thread's team passes. All lanes of the warp must call it.
template <unsigned kLanes, class T>
__device__ __forceinline__ T from_team_lane(T value, unsigned lane) {
  return __shfl_sync(kAllLanes, value, lane, kLanes);
}

/// Reads an array of pairs in order. Each lane of a team holds one pair of the current batch and one of the next, so
/// that a load is issued long before its result is needed. Pairs past the end are zero.
///
/// All lanes of a warp must call `at` and `first_ahead` together, but each team may pass its own index.
template <unsigned kLanes>
class PairStream {
 public:
  __device__ __forceinline__ PairStream(const uint2* pairs, unsigned size)
      : pairs_(pairs), size_(size), present_(read(0)), next_(read(kLanes)) {}

  [[nodiscard]] __device__ __forceinline__ unsigned size() const { return size_; }

  /// Returns a pair. From one call to the next, the index must not decrease, or grow by more than kLanes.
  __device__ __forceinline__ uint2 at(unsigned index) {
    if (index >= batch_end_) {
      present_ = next_;
      batch_end_ += kLanes;
      next_ = read(batch_end_);
    }
    return {from_team_lane<kLanes>(present_.x, index), from_team_lane<kLanes>(present_.y, index)};
  }

  /// Returns the first half of a pair that is at most kLanes after the one that `at` returned last.
  [[nodiscard]] __device__ __forceinline__ unsigned first_ahead(unsigned index) const {
    return from_team_lane<kLanes>(index < batch_end_ ? present_.x : next_.x, index);
  }

 private:
  [[nodiscard]] __device__ __forceinline__ uint2 read(unsigned first) const {
    const unsigned index = first + team_lane<kLanes>();
    return index < size_ ? pairs_[index] : uint2{0, 0};
  }
  const uint2* pairs_;
  unsigned size_;
  unsigned batch_end_ = kLanes;
  uint2 present_;
  uint2 next_;
};

/// The entries and runs that one team processes.
template <unsigned kLanes>
struct SgdWalk {
  PairStream<kLanes> entries;
  PairStream<kLanes> runs;
};

/// Returns the team's part of its block, or the whole block in the serial mode.
template <unsigned kLanes, bool kIsSerial>
__device__ __forceinline__ SgdWalk<kLanes> walk_of_team(const SgdArguments& a, unsigned shift) {
  const unsigned item_block = (blockIdx.x + shift) % a.side;
  const std::uint64_t block = std::uint64_t{blockIdx.x} * a.side + item_block;
  const SgdPart* parts = a.parts + block * a.parts_per_block + threadIdx.x / kLanes;
  const SgdPart begin = parts[0];
  const SgdPart end = parts[kIsSerial ? a.parts_per_block : 1];
  return {{a.entries + begin.entry, static_cast<unsigned>(end.entry - begin.entry)},
          {a.runs + begin.run, static_cast<unsigned>(end.run - begin.run)}};
}

// -- arithmetic of an update --

/// Sums a, b and c over the lanes of a team, and leaves the sums in every lane. The first exchanges divide the three
/// sums among the lanes, so that a team of 32 needs nine exchanges instead of fifteen.
template <unsigned kLanes>
__device__ __forceinline__ void sum_over_team(float& a, float& b, float& c) {
  constexpr unsigned kLaneOfB = kLanes / 2;
  constexpr unsigned kLaneOfC = kLanes / 4;
  const bool has_b = (threadIdx.x & kLaneOfB) != 0;
  const bool has_c = (threadIdx.x & kLaneOfC) != 0;
  const float first = (has_b ? b : a) + __shfl_xor_sync(kAllLanes, has_b ? a : b, kLaneOfB);
  const float third = c + __shfl_xor_sync(kAllLanes, c, kLaneOfB);
  float sum = (has_c ? third : first) + __shfl_xor_sync(kAllLanes, has_c ? first : third, kLaneOfC);
#pragma unroll
  for (unsigned step = kLaneOfC / 2; step > 0; step /= 2) sum += __shfl_xor_sync(kAllLanes, sum, step);
  a = from_team_lane<kLanes>(sum, 0);
  b = from_team_lane<kLanes>(sum, kLaneOfB);
  c = from_team_lane<kLanes>(sum, kLaneOfC);
}

/// The error of an entry before its update, and the rates at which its rows move.
struct SgdRates {
  float error;
  float x_rate;
  float y_rate;
};
__device__ __forceinline__ SgdRates update_of(const SgdArguments& a, float value, float xy, const SgdRowState& x,
                                              const SgdRowState& y) {
  return {value - a.mean - x.bias - y.bias - xy, a.rate * reciprocal_root(x.accumulator),
          a.rate * reciprocal_root(y.accumulator)};
}

/// A value moved against its gradient, decay * own - error * other, and projected. NaN stays NaN.
__device__ __forceinline__ float moved(float own, float other, float decay, float error, float rate, float floor) {
  return at_least(own - rate * (decay * own - error * other), floor);
}

/// Moves the bias and lets the accumulator grow by the mean square of decay * own - error * other.
__device__ __forceinline__ void move_state(const SgdArguments& a, SgdRowState& state, float error, float own_square,
                                           float product, float other_square) {
  const float square =
      error * error * other_square - 2.0F * error * state.decay * product + state.decay * state.decay * own_square;
  state.bias -= a.bias_rate * reciprocal_root(state.accumulator) * (state.bias_decay * state.bias - error);
  state.accumulator += at_least(square, 0.0F) * a.inverse_rank;
}

__device__ __forceinline__ SgdRowState state_of(float4 vector) {
  return {vector.x, vector.y, vector.z, vector.w};
}
__device__ __forceinline__ SgdRowState load_state(const SgdRowState* state) {
  return state_of(load_relaxed(reinterpret_cast<const float4*>(state)));
}

/// Puts the changed half of an item's state in place. Serially, the lanes see it afterwards.
template <unsigned kLanes, bool kIsSerial>
__device__ __forceinline__ void write_state(SgdRowState* place, const SgdRowState& before, const SgdRowState& after) {
  static_assert(kLanes == 32 || !kIsSerial, "the serial mode synchronizes the whole warp");
  auto* pair = reinterpret_cast<float2*>(place);
  if (team_lane<kLanes>() == 0) {
    if (kIsSerial) {
      *pair = {after.accumulator, after.bias};
    } else {
      add_to(pair, {after.accumulator - before.accumulator, after.bias - before.bias});
    }
  }
  if (kIsSerial) __syncwarp();
}

}  // namespace concerto::cuda
