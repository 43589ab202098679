// See row_permutation.hpp. The Fisher-Yates shuffle swaps each position, from the last to the first, with a random one
// that is not later. The workers take turns, each for its own positions. A position is final after its swap, so the
// value that it gets from another worker can arrive after many further swaps.
#include "data/build/row_permutation.hpp"

#include <algorithm>
#include <numeric>
#include <utility>

#include "concerto/data/id_map.hpp"

#include "base/random/rng.hpp"

namespace concerto::builder {

std::vector<RowIndex> own_row_permutation(RowIndex count, std::uint64_t stream, const data::Team& team,
                                          std::uint64_t spare_bytes) {
  if (team.size() == 1) return random_permutation(count, kRowOrderSeed, stream);
  const std::vector<RowIndex> counts = team.gather(count);
  std::vector<RowIndex> starts{0};
  for (const RowIndex more : counts) starts.push_back(starts.back() + more);
  std::vector<RowIndex> rows(count);
  if (starts.back() <= spare_bytes / sizeof(RowIndex)) {
    // Each turn has a fixed cost, so the first worker shuffles a small matrix alone.
    const bool is_first = team.index() == 0;
    team.exchange_ranges(random_permutation(is_first ? starts.back() : 0, kRowOrderSeed, stream),
                         is_first ? counts : std::vector<RowIndex>(team.size()), rows);
    return rows;
  }
  const RowIndex first = starts[team.index()];
  constexpr std::uint64_t kBytesOfSwap = 32;  // This includes its copies in messages.
  const auto step = static_cast<RowIndex>(spare_bytes / kBytesOfSwap);
  const auto owner_of = [&](RowIndex position) {
    return std::ranges::upper_bound(starts, position) - starts.begin() - 1;
  };
  std::iota(rows.begin(), rows.end(), first);
  Random random(kRowOrderSeed, stream);
  for (RowIndex end = starts.back(); end > 1;) {
    const auto active = static_cast<std::size_t>(owner_of(end - 1));
    const RowIndex begin = std::max(starts[active], end - std::min(end, step));
    std::vector<data::Message> swaps(team.size());
    std::vector<std::vector<RowIndex>> waiting(team.size());  // The positions that get the answers of each worker.
    for (RowIndex position = end; active == team.index() && position-- > begin;) {
      const auto partner = static_cast<RowIndex>(random.below(position + 1));
      if (partner >= first) {
        std::swap(rows[position - first], rows[partner - first]);
      } else {
        append_fields(swaps[owner_of(partner)], partner, rows[position - first]);
        waiting[owner_of(partner)].push_back(position - first);
      }
    }
    swaps = team.exchange(std::move(swaps));
    std::vector<data::Message> answers(team.size());
    for (RecordDecoder reader(swaps[active]); !reader.is_at_end();) {
      RowIndex& row = rows[reader.next<RowIndex>() - first];
      append_fields(answers[active], row);
      reader.read_trusted(row);
    }
    answers = team.exchange(std::move(answers));
    for (std::size_t from = 0; from < team.size(); ++from) {
      RecordDecoder reader(answers[from]);
      for (const RowIndex position : waiting[from]) reader.read_trusted(rows[position]);
    }
    end = begin;
    data::Message state;
    append_fields(state, random);
    RecordDecoder(team.gather(state)[active]).read_trusted(random);
  }
  return rows;
}

}  // namespace concerto::builder
