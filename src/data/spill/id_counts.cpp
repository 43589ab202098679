// See id_counts.hpp. Small ids are marked in a bit set, and larger ones are sorted and merged.
#include "data/spill/id_counts.hpp"

#include <algorithm>
#include <bit>
#include <iterator>
#include <mutex>
#include <shared_mutex>
#include <utility>

namespace concerto::spill {
namespace {

using AscendingIds = std::vector<std::uint32_t>;

AscendingIds union_of_ids(const AscendingIds& known, const AscendingIds& more) {
  AscendingIds both;
  both.reserve(known.size() + more.size());
  std::ranges::set_union(known, more, std::back_inserter(both));
  return both;
}

/// Collects the distinct ids that are too large for the bit set.
class HighIds {
 public:
  /// Sorts `ids`, and removes duplicates and most of the ids that have already been added. Several threads may call
  /// this at once.
  void remove_known(std::vector<std::uint32_t>& ids) const {
    sort_distinct(ids);
    const std::shared_lock lock(mutex_);
    std::erase_if(ids, [this](std::uint32_t id) { return std::ranges::binary_search(known_, id); });
  }

  void add(const AscendingIds& ids) {
    pending_ = union_of_ids(pending_, ids);
    if (pending_.size() > known_.size() / 4) merge_pending();  // This amortizes the cost of merging.
  }

  /// Returns the union of the ids of all workers. Uses recursive doubling: each worker sends all ids that it knows to
  /// the worker 1, 2, 4, ... places before it.
  [[nodiscard]] AscendingIds gather_all(const data::Team& team) {
    merge_pending();
    for (std::size_t distance = 1; distance < team.size(); distance *= 2) {
      std::vector<data::Message> messages(team.size());
      append_fields(messages[(team.index() + team.size() - distance) % team.size()], known_);
      RecordDecoder(team.exchange(std::move(messages))[(team.index() + distance) % team.size()]).read_trusted(pending_);
      merge_pending();
    }
    return std::move(known_);
  }

 private:
  void merge_pending() {
    AscendingIds both = union_of_ids(known_, std::exchange(pending_, {}));
    const std::scoped_lock lock(mutex_);
    known_.swap(both);
  }

  mutable std::shared_mutex mutex_;
  AscendingIds known_;
  AscendingIds pending_;
};

}  // namespace

void KeyCounts::merge_across_team(const data::Team& team) {
  constexpr RowIndex kKeysAtATime = RowIndex{1} << 16U;
  std::vector<EntryIndex> sums;
  for (RowIndex first = 0; team.size() > 1 && first < size(); first += static_cast<RowIndex>(sums.size())) {
    sums.resize(std::min(kKeysAtATime, size() - first));
    for (RowIndex k = 0; k < sums.size(); ++k) sums[k] = (*this)[first + k];
    team.reduce(std::span(sums));
    for (RowIndex k = 0; k < sums.size(); ++k) add(first + k, sums[k] - (*this)[first + k]);
  }
}

std::vector<std::uint32_t> distinct_ids(const Column<std::uint32_t>& column, EntryIndex entries, const Workspace& space,
                                        const data::Team& team) {
  const std::uint64_t most_bits = std::max(std::uint64_t{1} << 26U, 16 * space.ids());
  std::vector<std::uint64_t> low;
  HighIds high_ids;
  space.run_batches_ordered(entries, [&](EntryIndex begin, EntryIndex end) {
    std::vector<std::uint32_t> ids = column.read(begin, end);
    ids.erase(std::unique(ids.begin(), ids.end()), ids.end());
    const auto beyond = std::ranges::partition(ids, [most_bits](std::uint32_t id) { return id < most_bits; });
    std::vector<std::uint32_t> others(beyond.begin(), beyond.end());
    ids.erase(beyond.begin(), beyond.end());
    high_ids.remove_known(others);
    return [&, ids = std::move(ids), others = std::move(others)] {
      for (const std::uint32_t id : ids) {
        if (id / 64 >= low.size()) low.resize(id / 64 + 1);
        low[id / 64] |= std::uint64_t{1} << (id % 64);
      }
      high_ids.add(others);
      return true;
    };
  });
  low.resize(team.max(low.size()));
  team.reduce(std::span(low), std::bit_or{});
  const AscendingIds high = high_ids.gather_all(team);
  std::size_t count = high.size();
  for (const std::uint64_t bits : low) count += static_cast<std::size_t>(std::popcount(bits));
  std::vector<std::uint32_t> all;
  all.reserve(count);
  for (std::size_t word = 0; word < low.size(); ++word) {
    for (std::uint64_t bits = low[word]; bits != 0; bits &= bits - 1) {
      all.push_back(static_cast<std::uint32_t>(word * 64 + static_cast<unsigned>(std::countr_zero(bits))));
    }
  }
  all.insert(all.end(), high.begin(), high.end());
  return all;
}

void KeyCounts::count(const Column<std::uint32_t>& column, EntryIndex entries, const IdRanks& ranks,
                      std::uint32_t first, const Workspace& space) {
  space.run_batches_ordered(entries, [&](EntryIndex begin, EntryIndex end) {
    std::vector<std::uint32_t> keys = column.read(begin, end);
    for (std::uint32_t& id : keys) id = ranks.rank(id - first);
    return [this, keys = std::move(keys)] {
      for (const RowIndex key : keys) add(key);
      return true;
    };
  });
}

}  // namespace concerto::spill
