// A screen for rankings. Vectors are also kept in bytes, whose products take half the time of those of floats, or less.
// What bytes lose has a bound: most candidates are known not to enter a list, and only the others are scored. Compiled
// once for each instruction set.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>

namespace concerto::cpu {

/// Queries come in groups of so many; those that are missing have a threshold of infinity.
inline constexpr std::size_t kQueryGroup = 8;
/// find_hits prefetches so far ahead, so the memory of the strips must go on for as long.
inline constexpr std::size_t kPrefetchedBytes = 4096;

/// Of vectors whose values are about scale * byte. Both lengths are upper bounds.
struct ByteRange {
  float scale = 1.0F;
  float length = 0.0F;
  float loss = 0.0F;  ///< length of the difference
};

/// How large bytes may become, as sums of their products have 16 bits; and what is added to each, as processors
/// multiply unsigned by signed ones.
struct ByteForm {
  float largest;
  float length;
  std::int32_t raised_by;
};
inline constexpr ByteForm kQueryForm{63.0F, 127.0F, 64};
inline constexpr ByteForm kCandidateForm{127.0F, 240.0F, 0};

/// The finest scale that keeps the form's limits, and the length. `row` is `stride` floats, as in a FactorTable.
[[nodiscard]] ByteRange measure_row(const float* row, std::size_t stride, const ByteForm& form);
/// Writes `stride` bytes, and returns the loss. `range` may be that of several rows.
[[nodiscard]] float write_bytes(const float* row, std::size_t stride, const ByteForm& form, const ByteRange& range,
                                std::int8_t* bytes);

/// `thresholds.size()` queries, a multiple of kQueryGroup: their bytes, `stride` of each, and what is known of them.
struct ScreenQueries {
  const std::int8_t* bytes = nullptr;
  std::size_t stride = 0;
  std::span<const float> thresholds;
  const float* scales = nullptr;
  const float* lengths = nullptr;
  const float* losses = nullptr;
  std::size_t count = thresholds.size();  ///< without those that are missing from the last group
};

/// screen_width() candidates, as pack_strip has left them.
struct ScreenStrip {
  const std::int8_t* bytes = nullptr;
  const float* shifts = nullptr;  ///< added to products
  float shift_loss = 0.0F;        ///< by which rounding may change a score with its shift
  ByteRange range;
};

struct ScreenHit {
  std::uint32_t query;
  std::uint32_t candidate;  ///< within the strip
};

[[nodiscard]] std::size_t screen_width();
/// Bytes of a strip.
[[nodiscard]] std::size_t strip_bytes(std::size_t stride);
/// Puts the bytes of screen_width() candidates, one row of `stride` after the other, side by side.
void pack_strip(const std::int8_t* rows, std::size_t stride, std::int8_t* strip);

/// Finds all pairs whose score may be above the query's threshold and some others, with queries and candidates that are
/// missing among them, and returns how many there are; `hits` has room for all pairs. 2 * queries * screen_width() *
/// stride operations on bytes.
[[nodiscard]] std::size_t find_hits(const ScreenQueries& queries, const ScreenStrip& strip, std::span<ScreenHit> hits);

}  // namespace concerto::cpu
