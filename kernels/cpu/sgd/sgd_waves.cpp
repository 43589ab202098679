// Forms waves by list scheduling. Each interaction joins the first wave that has room and comes after the latest waves
// of its user and its item.
#include "sgd/sgd_waves.hpp"

#include <algorithm>
#include <bit>
#include <numeric>

namespace concerto::cpu {

std::vector<std::uint8_t> order_in_waves(std::span<SgdEntry> entries, RowRange items) {
  constexpr std::uint32_t kLookBack = 1024;  // The search for a user's first wave goes back at most this many waves.
  std::vector<std::uint32_t> wave_of(entries.size());
  std::vector<std::uint32_t> item_ready(items.size());
  std::vector<std::uint8_t> sizes(entries.size());
  std::vector<std::uint64_t> has_room(entries.size() / 64 + 1, ~std::uint64_t{0});  // One bit per wave.
  std::uint32_t waves = 0;
  std::uint32_t user_ready = 0;
  RowIndex user = kNoRow;
  for (std::size_t e = 0; e < entries.size(); ++e) {
    user_ready = entries[e].user == user ? user_ready : std::max(waves, kLookBack) - kLookBack;
    user = entries[e].user;
    std::uint32_t& ready = item_ready[entries[e].item - items.begin];
    std::uint32_t wave = std::max(user_ready, ready);
    while (has_room[wave / 64] >> wave % 64 == 0) wave = (wave / 64 + 1) * 64;
    wave += std::countr_zero(has_room[wave / 64] >> wave % 64);
    if (++sizes[wave] == kSgdWave) has_room[wave / 64] ^= std::uint64_t{1} << wave % 64;
    wave_of[e] = wave;
    user_ready = ready = wave + 1;
    waves = std::max(waves, wave + 1);
  }
  std::vector<std::uint32_t> next(waves);
  std::exclusive_scan(sizes.begin(), sizes.begin() + waves, next.begin(), std::uint32_t{0});
  const std::vector<SgdEntry> by_user(entries.begin(), entries.end());
  for (std::size_t e = 0; e < entries.size(); ++e) entries[next[wave_of[e]]++] = by_user[e];
  return {sizes.begin(), sizes.begin() + waves};
}

}  // namespace concerto::cpu
