// Equal pairs are found user by user (see repeats.hpp).
#include "data/dataset/repeats.hpp"

#include <algorithm>
#include <numeric>
#include <span>
#include <tuple>

#include "data/dataset/id_ranks.hpp"

namespace concerto {
namespace {

constexpr std::size_t kUsersAtATime = 256;

template <class T>
void take_out(std::vector<T>& values, const std::vector<std::uint8_t>& marked) {
  if (values.empty()) return;
  std::size_t kept = 0;
  for (std::size_t i = 0; i < marked.size(); ++i) {
    if (marked[i] == 0) values[kept++] = values[i];
  }
  values.resize(kept);
}

}  // namespace

std::vector<std::uint8_t> older_entries(const RawRatings& raw, ThreadPool& pool) {
  const IdRanks users = IdRanks::of(raw.users.values, pool);
  std::vector<EntryIndex> ends(users.size());
  for (const std::uint32_t user : raw.users.values) ++ends[users.rank(user)];
  std::exclusive_scan(ends.begin(), ends.end(), ends.begin(), EntryIndex{0});
  std::vector<EntryIndex> positions(raw.size());
  for (EntryIndex i = 0; i < raw.size(); ++i) positions[ends[users.rank(raw.users.values[i])]++] = i;

  const auto place = [&raw](EntryIndex i) {
    return std::tuple(raw.items.values[i], raw.times.empty() ? 0 : raw.times[i], i);
  };
  std::vector<std::uint8_t> is_older(raw.size());
  pool.parallel_for(ends.size(), kUsersAtATime, [&](std::size_t begin, std::size_t end, unsigned) {
    for (std::size_t user = begin; user < end; ++user) {
      const EntryIndex first = user == 0 ? 0 : ends[user - 1];
      const std::span<EntryIndex> own = std::span(positions).subspan(first, ends[user] - first);
      std::ranges::sort(own, {}, place);
      for (std::size_t k = 1; k < own.size(); ++k) {
        if (raw.items.values[own[k - 1]] == raw.items.values[own[k]]) is_older[own[k - 1]] = 1;
      }
    }
  });
  return is_older;
}

EntryIndex keep_newest(RawRatings& raw, ThreadPool& pool) {
  const std::vector<std::uint8_t> is_older = older_entries(raw, pool);
  const auto count = static_cast<EntryIndex>(std::ranges::count(is_older, 1));
  if (count == 0) return 0;
  if (raw.first_never_held_out < raw.size()) {
    const auto first = is_older.begin() + static_cast<std::ptrdiff_t>(raw.first_never_held_out);
    raw.first_never_held_out -= static_cast<EntryIndex>(std::count(is_older.begin(), first, 1));
  }
  take_out(raw.users.values, is_older);
  take_out(raw.items.values, is_older);
  take_out(raw.values, is_older);
  take_out(raw.times, is_older);
  return count;
}

bool has_repeats(const RawRatings& raw, ThreadPool& pool) {
  const std::vector<std::uint8_t> is_older = older_entries(raw, pool);
  return std::ranges::find(is_older, 1) != is_older.end();
}

}  // namespace concerto
