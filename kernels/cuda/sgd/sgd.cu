// SGD over a grid of blocks. Each stratum is one launch, each of its blocks is one thread block, and each part of a
// block is processed by one team of lanes. A team is a warp, or half of one for up to 64 factors in the default mode.
// Most instructions of an update do not depend on the number of factors, so two teams in a warp share their cost.
//
// A user's row belongs to one team for the whole launch. It is read once per run, kept in registers, and written back.
// An item's row stays in global memory, in practice in the second-level cache. The two modes differ in how it changes:
//   deterministic: One warp processes a block in the serial order and writes the item's row. Every update sees the ones
//     before it, and the epoch equals the serial one of compute/sgd_order.hpp, update by update.
//   default: The teams of a block process its parts at the same time, and add their changes to the item's row
//     atomically. No update is lost, but an update does not see those that are in progress (sgd_parts_used bounds their
//     number for a popular item), so results depend on timing. With `nonnegative`, the additions can leave an item
//     slightly below 0 during the epoch. Its next update, or the pass at the end, projects it.
// What an update needs of a row beside its vector is one 16-byte state: accumulator, bias, decays. States are gathered
// before an epoch and put back after it. The fp32 master is what is read and updated; a bf16 copy would save no bytes
// (see kernels/cuda/README.md).
//
// Bytes, for 99,072,112 entries of 480,189 users and 17,770 items at rank f: 132 blocks a side and, for a log-normal
// spread of entries over users, 34 million runs. An entry reads and adds to an item's row: 8 f + 64 bytes (a state is
// a sector of 32 bytes), served by the second-level cache, since all items take 4.6 MB at f = 64. A run reads and
// writes a user's row: 8 f + 64 bytes of device memory, since all users take 123 MB. So f = 64: 57 GB of cache traffic,
// 20 GB of memory traffic; f = 128: 108 GB and 37 GB. Predicted for an H200, not yet run on a device: 20 ms an epoch at
// f = 64, 35 ms at f = 128, from 5.5 TB/s of cache reads and half of it for additions, with memory traffic and
// arithmetic overlapped. A tile of the item block in shared memory (134 rows, 34 KB at f = 64) would take nearly all of
// the cache traffic away, but additions to shared memory have no vector form, and the blocks of large catalogues do not
// fit: it is left to measurements. The limit that no bytes show is the chain: an update needs the one before it of the
// same user (about 250 cycles of dot product and reduction). One user with a large share of a block, or one item with a
// large share of the matrix, makes a chain that the other warps wait for.
//
// Sources: Gemulla et al. 2011 (strata); Chin et al. 2015 (one adaptive rate a row); Xie et al. 2017 (SGD on a GPU, a
// warp an update).
#include <algorithm>
#include <limits>

#include "core/cuda_backend.hpp"
#include "core/shadow.hpp"
#include "device/launch.cuh"
#include "sgd/sgd_buffer.cuh"
#include "sgd/sgd_update.cuh"

namespace concerto::cuda {
namespace {

/// Runs from the present one to that whose user is brought to the second-level cache.
constexpr unsigned kRunsAhead = 4;

// -- ranks whose rows fit registers --

__device__ __forceinline__ void unpack(float4 vector, float* values) {
  values[0] = vector.x;
  values[1] = vector.y;
  values[2] = vector.z;
  values[3] = vector.w;
}
__device__ __forceinline__ void pack(const float* values, float4& vector) {
  vector = {values[0], values[1], values[2], values[3]};
}

/// A row in the registers of a team. Each lane holds kPieces vectors of four columns, 4 * kLanes columns apart. Columns
/// past the stride are zero.
template <unsigned kPieces>
struct Row {
  static constexpr unsigned kValues = 4 * kPieces;
  float values[kValues] = {};
  SgdRowState state = {};

  /// Adds `share` times the change from `before` to `after`.
  __device__ __forceinline__ void follow(float share, const Row& before, const Row& after) {
#pragma unroll
    for (unsigned c = 0; c < kValues; ++c) values[c] += share * (after.values[c] - before.values[c]);
    state.accumulator += share * (after.state.accumulator - before.state.accumulator);
    state.bias += share * (after.state.bias - before.state.bias);
  }
};

/// One lane's access to its columns of a factor matrix.
template <unsigned kLanes, unsigned kPieces>
class LaneColumns {
 public:
  __device__ __forceinline__ LaneColumns(float* matrix, const SgdRowState* states, unsigned stride)
      : first_(reinterpret_cast<std::byte*>(matrix + first_column())),
        states_(states),
        row_bytes_(stride * sizeof(float)) {}

  /// Starts loading a row if `is_wanted` is true. The result must pass through `padded` before an update uses it.
  [[nodiscard]] __device__ __forceinline__ Row<kPieces> load_if(bool is_wanted, unsigned index) const {
    Row<kPieces> row;
    const float4* from = vectors(index);
#pragma unroll
    for (unsigned p = 0; p < kPieces; ++p) {
      unpack(load_relaxed_if(is_wanted && has_piece(p), from + std::size_t{p} * kLanes),
             row.values + std::size_t{4} * p);
    }
    row.state = state_of(load_relaxed_if(is_wanted, reinterpret_cast<const float4*>(states_ + index)));
    return row;
  }

  /// Returns the row with zeros in the columns past the stride.
  [[nodiscard]] __device__ __forceinline__ Row<kPieces> padded(Row<kPieces> row) const {
#pragma unroll
    for (unsigned c = 4 * (kPieces - 1); c < 4 * kPieces; ++c)
      row.values[c] = has_piece(kPieces - 1) ? row.values[c] : 0.0F;
    return row;
  }

  __device__ __forceinline__ void store(unsigned index, const Row<kPieces>& row) const {
#pragma unroll
    for (unsigned p = 0; p < kPieces; ++p) {
      if (has_piece(p)) pack(row.values + 4 * p, vectors(index)[p * kLanes]);
    }
  }

  /// Adds the change from `before` to `after` atomically.
  __device__ __forceinline__ void add_change(unsigned index, const Row<kPieces>& before,
                                             const Row<kPieces>& after) const {
#pragma unroll
    for (unsigned p = 0; p < kPieces; ++p) {
      float change[4];
#pragma unroll
      for (unsigned c = 0; c < 4; ++c) change[c] = after.values[4 * p + c] - before.values[4 * p + c];
      float4 vector;
      pack(change, vector);
      if (has_piece(p)) add_to(vectors(index) + p * kLanes, vector);
    }
  }

  /// Starts bringing a row into the second-level cache.
  __device__ __forceinline__ void prefetch(unsigned index) const {
#pragma unroll
    for (unsigned p = 0; p < kPieces; ++p) {
      if (has_piece(p)) prefetch_line(vectors(index) + p * kLanes);
    }
  }

 private:
  [[nodiscard]] __device__ __forceinline__ static unsigned first_column() {
    return 4 * team_lane<kLanes>();
  }
  /// A kernel is used only for rows that fill all of its pieces but the last.
  [[nodiscard]] __device__ __forceinline__ bool has_piece(unsigned piece) const {
    return piece + 1 < kPieces || (piece * kLanes + team_lane<kLanes>()) * 16 < row_bytes_;
  }
  [[nodiscard]] __device__ __forceinline__ float4* vectors(unsigned index) const {
    return reinterpret_cast<float4*>(first_ + std::uint64_t{index} * row_bytes_);
  }
  std::byte* first_;
  const SgdRowState* states_;
  unsigned row_bytes_;
};

/// Leaves in x and y what the update by an entry makes of them.
template <unsigned kLanes, unsigned kPieces>
__device__ __forceinline__ void update_rows(const SgdArguments& a, float value, Row<kPieces>& x, Row<kPieces>& y) {
  using AnyRow = Row<kPieces>;
  float xy = 0.0F;
  float xx = 0.0F;
  float yy = 0.0F;
#pragma unroll
  for (unsigned c = 0; c < AnyRow::kValues; ++c) {
    xy += x.values[c] * y.values[c];
    xx += x.values[c] * x.values[c];
    yy += y.values[c] * y.values[c];
  }
  sum_over_team<kLanes>(xy, xx, yy);
  const SgdRates u = update_of(a, value, xy, x.state, y.state);
#pragma unroll
  for (unsigned c = 0; c < AnyRow::kValues; ++c) {
    const float old = x.values[c];
    x.values[c] = moved(old, y.values[c], x.state.decay, u.error, u.x_rate, a.floor);
    y.values[c] = moved(y.values[c], old, y.state.decay, u.error, u.y_rate, a.floor);
  }
  move_state(a, x.state, u.error, xx, xy, yy);
  move_state(a, y.state, u.error, yy, xy, xx);
}

/// Each iteration updates one entry of each team. The teams of a warp start their runs at different times, but execute
/// every shuffle together. A team that has finished its part therefore keeps computing, without accessing memory.
template <unsigned kLanes, unsigned kPieces, bool kIsSerial>
__global__ void __launch_bounds__(kLanes* kSgdMostParts, 1) sgd_block(SgdArguments a, unsigned shift) {
  const LaneColumns<kLanes, kPieces> users(a.users, a.user_states, a.stride);
  const LaneColumns<kLanes, kPieces> items(a.items, a.item_states, a.stride);
  SgdWalk<kLanes> walk = walk_of_team<kLanes, kIsSerial>(a, shift);
  const unsigned entries = walk.entries.size();
  const unsigned steps = kLanes == 32 ? entries : max(entries, __shfl_xor_sync(kAllLanes, entries, 16));

  // The next entry's item is loaded during an update. So is its user, if it differs and there are enough registers.
  constexpr bool kLoadsUserEarly = kPieces < 4;
  const uint2 first_run = walk.runs.at(0);
  unsigned user = first_run.x;
  unsigned run_end = first_run.y;
  unsigned next_run_index = 1;
  uint2 entry = walk.entries.at(0);
  Row<kPieces> x = users.padded(users.load_if(entries > 0, user));
  Row<kPieces> y = items.padded(items.load_if(entries > 0, entry.x));
  for (unsigned next = 1; next <= steps; ++next) {
    const uint2 next_entry = walk.entries.at(next);
    const uint2 next_run = walk.runs.at(next_run_index);
    const unsigned far_user = walk.runs.first_ahead(next_run_index + kRunsAhead);
    const bool has_next = next < entries;
    const bool ends_run = next == run_end;
    Row<kPieces> next_y = items.load_if(has_next, next_entry.x);
    const Row<kPieces> next_x = kLoadsUserEarly ? users.load_if(ends_run && has_next, next_run.x) : Row<kPieces>{};

    const Row<kPieces> before = y;
    update_rows<kLanes>(a, __uint_as_float(entry.y), x, y);
    if (kLanes == 32 || next <= entries) {
      if constexpr (kIsSerial) {
        items.store(entry.x, y);
      } else {
        items.add_change(entry.x, before, y);
      }
      write_state<kLanes, kIsSerial>(a.item_states + entry.x, before.state, y.state);
    }
    // The next item was loaded before this update was written. It may include what other teams have added. A branch
    // around `follow` would make the compiler copy the row, and wait for it, in the middle of the update.
    const bool is_same_item = next_entry.x == entry.x;
    if constexpr (kIsSerial) {
      if (is_same_item) next_y = y;
    } else {
      next_y.follow(is_same_item ? 1.0F : 0.0F, before, y);
    }
    if (ends_run) {
      users.store(user, x);
      if (team_lane<kLanes>() == 0) a.user_states[user] = x.state;
      if (next_run_index + kRunsAhead < walk.runs.size()) users.prefetch(far_user);
      x = users.padded(kLoadsUserEarly ? next_x : users.load_if(has_next, next_run.x));
      user = next_run.x;
      run_end += next_run.y;
      ++next_run_index;
    }
    entry = next_entry;
    y = items.padded(next_y);
  }
}

// -- any rank --

/// The same with both rows in memory: two passes over the columns an entry, 128 columns at a time.
template <bool kIsSerial>
__device__ __forceinline__ void update_in_memory(const SgdArguments& a, float value, float* x_row, float* y_row,
                                                 SgdRowState& x, SgdRowState& y) {
  float xy = 0.0F;
  float xx = 0.0F;
  float yy = 0.0F;
  const unsigned first = threadIdx.x % 32 * 4;
  for (unsigned column = first; column < a.stride; column += 128) {
    const float4 xs = load_relaxed(reinterpret_cast<const float4*>(x_row + column));
    const float4 ys = load_relaxed(reinterpret_cast<const float4*>(y_row + column));
    xy += xs.x * ys.x + xs.y * ys.y + xs.z * ys.z + xs.w * ys.w;
    xx += xs.x * xs.x + xs.y * xs.y + xs.z * xs.z + xs.w * xs.w;
    yy += ys.x * ys.x + ys.y * ys.y + ys.z * ys.z + ys.w * ys.w;
  }
  sum_over_team<32>(xy, xx, yy);
  const SgdRates u = update_of(a, value, xy, x, y);
  for (unsigned column = first; column < a.stride; column += 128) {
    const auto x_place = reinterpret_cast<float4*>(x_row + column);
    const auto y_place = reinterpret_cast<float4*>(y_row + column);
    float xs[4];
    float ys[4];
    float difference[4];
    unpack(load_relaxed(x_place), xs);
    unpack(load_relaxed(y_place), ys);
#pragma unroll
    for (unsigned c = 0; c < 4; ++c) {
      const float old = xs[c];
      const float old_y = ys[c];
      xs[c] = moved(old, old_y, x.decay, u.error, u.x_rate, a.floor);
      ys[c] = moved(old_y, old, y.decay, u.error, u.y_rate, a.floor);
      difference[c] = ys[c] - old_y;
    }
    pack(xs, *x_place);
    float4 out;
    pack(kIsSerial ? ys : difference, out);
    if (kIsSerial) {
      *y_place = out;
    } else {
      add_to(y_place, out);
    }
  }
  move_state(a, x, u.error, xx, xy, yy);
  move_state(a, y, u.error, yy, xy, xx);
}

template <bool kIsSerial>
__global__ void __launch_bounds__(32 * kSgdMostParts, 1) sgd_block_in_memory(SgdArguments a, unsigned shift) {
  SgdWalk<32> walk = walk_of_team<32, kIsSerial>(a, shift);
  unsigned k = 0;
  for (unsigned r = 0; r < walk.runs.size(); ++r) {
    const uint2 run = walk.runs.at(r);
    SgdRowState x = load_state(a.user_states + run.x);
    for (unsigned left = run.y; left > 0; --left, ++k) {
      const uint2 entry = walk.entries.at(k);
      SgdRowState y = load_state(a.item_states + entry.x);
      const SgdRowState before = y;
      update_in_memory<kIsSerial>(a, __uint_as_float(entry.y), a.users + std::uint64_t{run.x} * a.stride,
                                  a.items + std::uint64_t{entry.x} * a.stride, x, y);
      write_state<32, kIsSerial>(a.item_states + entry.x, before, y);
    }
    if (threadIdx.x % 32 == 0) a.user_states[run.x] = x;
  }
}

// -- before and after an epoch --

constexpr unsigned kRowBlock = 256;

/// One factor matrix, as the kernels before and after an epoch see it. They access only the rows that have interactions
/// in the grid, because other rows may be in transit between workers at the same time.
struct SgdSide {
  float* values = nullptr;
  std::uint16_t* shadow = nullptr;  ///< null if the matrix has no bf16 copy
  float* biases = nullptr;          ///< null if the matrix has no biases
  float* accumulators = nullptr;
  const float* weights = nullptr;  ///< 0 for the rows without interactions in the grid
  SgdRowState* states = nullptr;
  std::uint64_t rows = 0;
  unsigned stride = 0;
};

__global__ void gather_states(SgdSide side, float decay, float bias_decay) {
  const std::uint64_t r = std::uint64_t{blockIdx.x} * blockDim.x + threadIdx.x;
  if (r >= side.rows || side.weights[r] == 0.0F) return;
  side.states[r] = {side.accumulators[r], side.biases == nullptr ? 0.0F : side.biases[r], decay * side.weights[r],
                    bias_decay * side.weights[r]};
}

/// Writes the states back, projects the rows onto nonnegative values if `projects` is set, and updates their bf16
/// copy. Each lane writes the state of one row, and then the warp processes the vectors of its rows one at a time.
__global__ void finish_rows(SgdSide side, bool projects) {
  const std::uint64_t r = std::uint64_t{blockIdx.x} * blockDim.x + threadIdx.x;
  const bool is_updated = r < side.rows && side.weights[r] != 0.0F;
  if (is_updated) {
    side.accumulators[r] = side.states[r].accumulator;
    if (side.biases != nullptr) side.biases[r] = side.states[r].bias;
  }
  if (!projects && side.shadow == nullptr) return;
  const unsigned lane = threadIdx.x % 32;
  for (unsigned pending = __ballot_sync(kAllLanes, is_updated); pending != 0; pending &= pending - 1) {
    const std::uint64_t row_begin = (r - lane + __ffs(pending) - 1) * side.stride;
    for (unsigned column = 2 * lane; column < side.stride; column += 64) {
      auto* place = reinterpret_cast<float2*>(side.values + row_begin + column);
      float2 pair = *place;
      if (projects) {
        pair = {pair.x < 0.0F ? 0.0F : pair.x, pair.y < 0.0F ? 0.0F : pair.y};
        *place = pair;
      }
      if (side.shadow != nullptr) {
        *reinterpret_cast<std::uint32_t*>(side.shadow + row_begin + column) = bf16_pair(pair.x, pair.y);
      }
    }
  }
}

// -- host --

/// Returns the weights for an exponent. Only the first call with that exponent uploads anything.
const DecayWeights& decay_weights(MemoryPool& pool, const Stream& stream, const GridBuffer& grid, double exponent) {
  for (const DecayWeights& known : grid.weights) {
    if (known.exponent == exponent) return known;
  }
  const auto upload = [&](std::vector<EntryIndex> counts, const std::vector<bool>& is_in_grid) {
    for (std::size_t r = 0; r < counts.size(); ++r) counts[r] = is_in_grid[r] ? counts[r] : 0;  // These take no power.
    std::vector<float> weights = sgd_decay_weights(counts, exponent);
    for (std::size_t r = 0; r < weights.size(); ++r) {
      weights[r] = is_in_grid[r] ? std::max(weights[r], std::numeric_limits<float>::min()) : 0.0F;
    }
    return DeviceArray<float>(pool, stream, weights, "SGD weight decays");
  };
  return grid.weights.emplace_back(
      DecayWeights{exponent, upload(grid.user_counts, grid.has_user), upload(grid.item_counts, grid.has_item)});
}

LaunchShape thread_per_row(const SgdSide& side) {
  return {.grid_x = blocks_for(side.rows, kRowBlock), .block = kRowBlock};
}

SgdSide load_states(MemoryPool& pool, const Stream& stream, const Objective& objective,
                    const DeviceArray<float>& weights, TableBuffer& table) {
  require_accumulators(pool, stream, table);
  const SgdSide side{.values = table.master.data(),
                     .shadow = table.shadow.data(),
                     .biases = table.biases.data(),
                     .accumulators = table.accumulators.data(),
                     .weights = weights.data(),
                     .states = table.sgd_states.at_least(pool, table.shape.rows, "SGD row states"),
                     .rows = table.shape.rows,
                     .stride = static_cast<unsigned>(table.stride)};
  launch(stream, "gather_states", gather_states, thread_per_row(side), side,
         static_cast<float>(objective.regularization), static_cast<float>(objective.bias_regularization));
  return side;
}

struct SgdKernel {
  void (*function)(SgdArguments, unsigned);
  unsigned team_lanes;
};

template <bool kIsSerial>
SgdKernel kernel_for(std::size_t stride) {
  if constexpr (!kIsSerial) {
    if (stride <= 64) return {sgd_block<16, 1, false>, 16};
  }
  if (stride <= 128) return {sgd_block<32, 1, kIsSerial>, 32};
  if (stride <= 256) return {sgd_block<32, 2, kIsSerial>, 32};
  if (stride <= 384) return {sgd_block<32, 3, kIsSerial>, 32};
  if (stride <= 512) return {sgd_block<32, 4, kIsSerial>, 32};
  return {sgd_block_in_memory<kIsSerial>, 32};
}

}  // namespace

void CudaBackend::sgd_epoch(const SgdStep& step) {
  const auto& grid = buffer_as<GridBuffer>(step.grid);
  auto& users = buffer_as<TableBuffer>(step.users);
  auto& items = buffer_as<TableBuffer>(step.items);
  CONCERTO_CHECK(!step.objective.is_implicit(), "SGD serves explicit objectives only");
  check_grid(grid, users, items);
  if (grid.entries.empty()) return;
  const DecayWeights& weights = decay_weights(pool_, stream_, grid, step.objective.regularization_exponent);
  const SgdSide user_side = load_states(pool_, stream_, step.objective, weights.users, users);
  const SgdSide item_side = load_states(pool_, stream_, step.objective, weights.items, items);
  SgdArguments a;
  a.users = user_side.values;
  a.items = item_side.values;
  a.user_states = user_side.states;
  a.item_states = item_side.states;
  a.entries = reinterpret_cast<const uint2*>(grid.entries.data());
  a.runs = reinterpret_cast<const uint2*>(grid.runs.data());
  a.parts = grid.parts.data();
  a.side = grid.side;
  a.parts_per_block = grid.parts_per_block;
  a.stride = static_cast<unsigned>(users.stride);
  const double scale = step.value_scale;
  a.inverse_rank = static_cast<float>(1.0 / (scale * scale * scale)) / static_cast<float>(users.shape.rank);
  a.rate = static_cast<float>(step.rate / scale);
  a.mean = static_cast<float>(step.objective.mean);
  a.bias_rate = users.shape.biases ? static_cast<float>(step.rate) : 0.0F;
  a.floor = step.nonnegative ? 0.0F : -std::numeric_limits<float>::infinity();
  const bool is_serial = options_.deterministic;
  const SgdKernel kernel = is_serial ? kernel_for<true>(users.stride) : kernel_for<false>(users.stride);
  const LaunchShape shape{.grid_x = grid.side, .block = kernel.team_lanes * (is_serial ? 1 : grid.parts_per_block)};
  for (const std::uint32_t shift : sgd_strata(grid.side, step.seed, step.epoch)) {
    launch(stream_, "sgd_block", kernel.function, shape, a, shift);
  }
  launch(stream_, "finish_rows", finish_rows, thread_per_row(user_side), user_side, false);
  launch(stream_, "finish_rows", finish_rows, thread_per_row(item_side), item_side, step.nonnegative && !is_serial);
}

}  // namespace concerto::cuda
