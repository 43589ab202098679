// An 8-bit prefilter ("screen") for top-k ranking. Queries and candidates are quantized to bytes, whose dot products
// are at least twice as fast as those of floats with AVX2 or AVX-512. The quantization error is bounded, so most
// candidates can be ruled out, and only the rest are scored exactly. Compiled once for each instruction set.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>

namespace concerto::cpu {

/// Queries are processed in groups of this size. The last group is padded with queries whose threshold is infinity.
inline constexpr std::size_t kQueryGroup = 8;
/// `find_hits` prefetches this many bytes ahead, so the strips' buffer must have this much padding at its end.
inline constexpr std::size_t kPrefetchedBytes = 4096;

/// Describes the quantization of one or more vectors, whose values are approximately `scale` * byte. `length` and
/// `loss` are upper bounds on Euclidean norms.
struct Quantization {
  float scale = 1.0F;
  float length = 0.0F;
  float loss = 0.0F;  ///< The norm of the quantization error.
};

/// The parameters of a quantization. `largest` limits the magnitude of a byte, and `length` limits the norm of the
/// bytes that share a 16-bit accumulator, so that it cannot overflow. `zero_point` is added to each byte, because the
/// CPU multiplies unsigned bytes by signed ones.
struct QuantizationLimits {
  float largest;
  float length;
  std::int32_t zero_point;
};
inline constexpr QuantizationLimits kQueryLimits{63.0F, 127.0F, 64};
inline constexpr QuantizationLimits kCandidateLimits{127.0F, 240.0F, 0};

/// Returns the norm of a row and the finest scale that respects the limits of `form`. `row` has `stride` floats, padded
/// as in a `FactorTable`.
[[nodiscard]] Quantization choose_quantization(const float* row, std::size_t stride, const QuantizationLimits& form);
/// Quantizes a row to `stride` bytes, and returns an upper bound on the norm of the error. `range` may be shared by
/// several rows.
[[nodiscard]] float quantize_row(const float* row, std::size_t stride, const QuantizationLimits& form,
                                 const Quantization& range, std::int8_t* bytes);

/// A batch of quantized queries of `stride` bytes each. Their number is `thresholds.size()`, which must be a multiple
/// of `kQueryGroup`. `scales`, `lengths` and `losses` hold the fields of each query's `Quantization`.
struct ScreenQueries {
  const std::int8_t* bytes = nullptr;
  std::size_t stride = 0;
  std::span<const float> thresholds;
  const float* scales = nullptr;
  const float* lengths = nullptr;
  const float* losses = nullptr;
  std::size_t count = thresholds.size();  ///< The number of queries, excluding the padding of the last group.
};

/// A strip of `screen_width()` quantized candidates, in the layout that `pack_strip` writes.
struct ScreenStrip {
  const std::int8_t* bytes = nullptr;
  const float* shifts = nullptr;  ///< The offset that is added to each candidate's dot product.
  float shift_loss = 0.0F;        ///< A bound on the rounding error from adding one of `shifts` to a dot product.
  Quantization range;
};

struct ScreenHit {
  std::uint32_t query;
  std::uint32_t candidate;  ///< The candidate's index within the strip.
};

[[nodiscard]] std::size_t screen_width();
/// Returns the size of a packed strip in bytes.
[[nodiscard]] std::size_t strip_bytes(std::size_t stride);
/// Interleaves `screen_width()` consecutive rows of `stride` bytes into a strip.
void pack_strip(const std::int8_t* rows, std::size_t stride, std::int8_t* strip);

/// Writes to `hits` every (query, candidate) pair whose score may exceed the query's threshold, and returns their
/// number. The hits may include false positives, and padding queries or candidates. `hits` must have room for all
/// pairs. Takes 2 * queries * screen_width() * stride byte operations.
[[nodiscard]] std::size_t find_hits(const ScreenQueries& queries, const ScreenStrip& strip, std::span<ScreenHit> hits);

}  // namespace concerto::cpu
