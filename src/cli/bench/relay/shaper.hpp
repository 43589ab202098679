// When bytes that go over an imagined wire arrive. Pure: time is an argument.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <sstream>
#include <string>
#include <vector>

#include "base/random/rng.hpp"

namespace concerto::bench {

/// One direction of a wire.
struct WireShape {
  double delay_ms = 0.0;    ///< one way
  double jitter_ms = 0.0;   ///< besides, uniform from 0 to this; bytes do not pass each other
  double rate_mbit = 0.0;   ///< 0: any
  double queue_kb = 256.0;  ///< what waits to go onto the wire; then its source is not read
  friend bool operator==(const WireShape&, const WireShape&) = default;
};

/// Changes of "delay_ms=20 jitter_ms=2 rate_mbit=100 queue_kb=64" to `shape`; nothing for any other words.
inline std::optional<WireShape> parse_shape(const std::string& words, WireShape shape) {
  std::istringstream stream(words);
  for (std::string word; stream >> word;) {
    const std::size_t equals = word.find('=');
    if (equals == std::string::npos) return std::nullopt;
    double value = 0.0;
    std::istringstream number(word.substr(equals + 1));
    if (!(number >> value) || !number.eof() || value < 0.0) return std::nullopt;
    const std::string name = word.substr(0, equals);
    double* const field = name == "delay_ms"    ? &shape.delay_ms
                          : name == "jitter_ms" ? &shape.jitter_ms
                          : name == "rate_mbit" ? &shape.rate_mbit
                          : name == "queue_kb"  ? &shape.queue_kb
                                                : nullptr;
    if (field == nullptr) return std::nullopt;
    *field = value;
  }
  return shape;
}

/// Microseconds since whenever.
using Microseconds = std::int64_t;

struct ShapePhase {
  double from_us = 0.0;  ///< on the clock of Microseconds
  WireShape shape;
};

class Shaper {
 public:
  static constexpr std::size_t kSmallestPiece = std::size_t{8} << 10;
  static constexpr std::size_t kLargestPiece = std::size_t{128} << 10;

  Shaper(const WireShape& shape, std::uint64_t seed, std::uint64_t stream) : shape_(shape), random_(seed, stream) {}

  void change(const WireShape& shape) { shape_ = shape; }
  /// Changes by rising time. Being known ahead, they also hold for bytes that are in the queue when their time comes.
  void schedule(const std::vector<ShapePhase>& phases) { coming_.assign(phases.rbegin(), phases.rend()); }

  /// `bytes` are ready at `now`: when the last of them is at the other end. Never falls.
  [[nodiscard]] Microseconds arrival(Microseconds now, std::size_t bytes) {
    free_ = std::max(free_, static_cast<double>(now));
    double bits = static_cast<double>(bytes) * 8.0;
    for (; !coming_.empty() && coming_.back().from_us <= free_ + sending_us(bits); coming_.pop_back()) {
      const double until = std::max(free_, coming_.back().from_us);
      bits -= (until - free_) * shape_.rate_mbit;
      free_ = until;
      shape_ = coming_.back().shape;
    }
    free_ += sending_us(bits);
    const double late = 1e3 * (shape_.delay_ms + shape_.jitter_ms * random_.uniform());
    last_ = std::max(last_, static_cast<Microseconds>(free_ + late));
    return last_;
  }
  /// Bytes to pass on at a time: half a millisecond's, so that a rate is smooth and a fast wire costs few calls.
  [[nodiscard]] std::size_t piece() const {
    if (shape_.rate_mbit <= 0.0) return kLargestPiece;
    return static_cast<std::size_t>(std::clamp<double>(500.0 * shape_.rate_mbit / 8.0, kSmallestPiece, kLargestPiece));
  }
  /// How many bytes more the wire's queue takes at `now`.
  [[nodiscard]] std::size_t room(Microseconds now) const {
    if (shape_.rate_mbit <= 0.0) return std::size_t{1} << 20;
    const double waiting = std::max(0.0, free_ - static_cast<double>(now)) * shape_.rate_mbit / 8.0;
    return static_cast<std::size_t>(std::max(0.0, shape_.queue_kb * 1024.0 - waiting));
  }
  /// When there is room again.
  [[nodiscard]] Microseconds next_room(Microseconds now) const {
    if (room(now) > 0) return now;
    return static_cast<Microseconds>(free_ - shape_.queue_kb * 1024.0 * 8.0 / shape_.rate_mbit) + 1;
  }

 private:
  [[nodiscard]] double sending_us(double bits) const { return shape_.rate_mbit > 0.0 ? bits / shape_.rate_mbit : 0.0; }

  WireShape shape_;                 ///< for the last byte of the queue
  std::vector<ShapePhase> coming_;  ///< the next one last
  Random random_;
  double free_ = 0.0;  ///< when the wire has sent what it has
  Microseconds last_ = 0;
};

}  // namespace concerto::bench
