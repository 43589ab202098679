// Philox4x32-10 and what is drawn from it.
#include "base/random/rng.hpp"

#include <algorithm>
#include <array>
#include <cmath>
#include <numbers>
#include <utility>

#include "base/check.hpp"
#include "base/random/philox.hpp"
#include "base/system/large_array.hpp"

namespace concerto {
namespace {

/// Two uniform words to one standard normal (Box and Muller 1958); the first is kept off zero.
double box_muller(std::uint32_t a, std::uint32_t b) noexcept {
  const double u = (static_cast<double>(a) + 0.5) * 0x1p-32;
  const double v = static_cast<double>(b) * 0x1p-32;
  return std::sqrt(-2.0 * std::log(u)) * std::cos(2.0 * std::numbers::pi * v);
}

}  // namespace

std::array<std::uint32_t, 4> philox(std::array<std::uint32_t, 4> counter, std::uint64_t key) noexcept {
  return rng::philox_rounds(counter, key);
}

Random::result_type Random::operator()() noexcept {
  if (used_ == 4) {
    block_ = philox({static_cast<std::uint32_t>(counter_), static_cast<std::uint32_t>(counter_ >> 32),
                     static_cast<std::uint32_t>(stream_), static_cast<std::uint32_t>(stream_ >> 32)},
                    seed_);
    ++counter_;
    used_ = 0;
  }
  return block_[used_++];
}

std::uint64_t Random::below(std::uint64_t bound) noexcept {
  CONCERTO_CHECK(bound >= 1, "a bound of zero leaves nothing to draw");
  // Values above the largest multiple of `bound` would favour small results; they are drawn again.
  const auto limit = [bound] { return ~std::uint64_t{0} - (~std::uint64_t{0} % bound + 1) % bound; };
  for (;;) {
    const std::uint64_t high = (*this)();
    const std::uint64_t value = (high << 32) | (*this)();
    if (value <= ~bound || value <= limit()) return value % bound;  // The first test saves two divisions.
  }
}

double Random::uniform() noexcept {
  const std::uint64_t high = (*this)();
  const std::uint64_t value = (high << 32) | (*this)();
  return static_cast<double>(value >> 11) * 0x1p-53;
}

double Random::normal() noexcept {
  const std::uint32_t a = (*this)();
  const std::uint32_t b = (*this)();
  return box_muller(a, b);
}

float normal_at(std::uint64_t seed, std::uint32_t table, std::uint32_t row, std::uint32_t column) noexcept {
  const auto block = rng::normal_pair_words(seed, table, row, column / 2);
  const bool second = column % 2 != 0;
  return static_cast<float>(box_muller(block[second ? 2 : 0], block[second ? 3 : 1]));
}

std::vector<std::uint32_t> random_permutation(std::uint32_t count, std::uint64_t seed, std::uint64_t stream) {
  std::vector<std::uint32_t> order = large_array<std::uint32_t>(count);
  for (std::uint32_t i = 0; i < count; ++i) order[i] = i;
  Random random(seed, stream);
  // Partners are drawn some time before they are needed, so that memory has brought them by then.
  std::array<std::uint64_t, 32> partners{};
  for (std::uint32_t i = count; i > 1;) {
    const std::uint32_t some = std::min<std::uint32_t>(i - 1, partners.size());
    for (std::uint32_t k = 0; k < some; ++k) {
      partners[k] = random.below(i - k);
      __builtin_prefetch(&order[partners[k]], 1);
    }
    for (std::uint32_t k = 0; k < some; ++k, --i) std::swap(order[i - 1], order[partners[k]]);
  }
  return order;
}

}  // namespace concerto
