// See id_owners.hpp. Labels are sorted with a sample sort, so a worker's work depends on its own labels and on those
// that it owns, but not on the others.
#include "data/build/id_owners.hpp"

#include <numeric>
#include <span>

#include "base/progress/long_step.hpp"
#include "data/build/buckets.hpp"
#include "table/labels/label_order.hpp"

namespace concerto::builder {
namespace {

/// A faster `IdBorders::owner` for string ids, which mostly avoids string comparisons and branches.
class LabelOwners {
 public:
  explicit LabelOwners(const IdBorders& borders) : borders_(&borders) {
    if (borders.labels.empty()) return;
    const std::string& first = borders.labels.front();
    prefix_.assign(first.begin(), std::ranges::mismatch(first, borders.labels.back()).in1);
    for (const std::string& label : borders.labels) keys_.push_back(data::byte_order_key(label, prefix_.size()));
  }

  [[nodiscard]] std::uint32_t owner(std::string_view label) const {
    if (!label.starts_with(prefix_)) return borders_->owner(label);
    const std::uint64_t key = data::byte_order_key(label, prefix_.size());
    std::uint32_t owner = 0;
    for (const std::uint64_t border : keys_) owner += border < key ? 1 : 0;
    return owner < keys_.size() && keys_[owner] == key ? borders_->owner(label) : owner;
  }

 private:
  const IdBorders* borders_;
  std::string prefix_;  ///< The common prefix of all borders.
  std::vector<std::uint64_t> keys_;
};

/// Writes the labels of `block` to `packed` in the order of their `owners`, each after its length. Returns the number
/// of bytes for each of `members` workers.
std::vector<std::uint32_t> pack_labels(const LabelBlock& block, std::span<const std::uint32_t> owners,
                                       std::size_t members, std::vector<char>& packed) {
  std::vector<std::uint32_t> sizes(members);
  for (std::size_t k = 0; k < block.size(); ++k)
    sizes[owners[k]] += static_cast<std::uint32_t>(sizeof(std::uint32_t) + block[k].size());
  std::vector<std::size_t> next(members);
  std::exclusive_scan(sizes.begin(), sizes.end(), next.begin(), std::size_t{0});
  packed.resize(next.back() + sizes.back());
  for (std::size_t k = 0; k < block.size(); ++k) {
    data::write_label(block[k], &packed[next[owners[k]]]);
    next[owners[k]] += sizeof(std::uint32_t) + block[k].size();
  }
  return sizes;
}

}  // namespace

// The labels travel to their owners in rounds. Once these have sorted them, the numbers return in the same rounds.
Column<std::uint32_t> sort_labels(LabelColumn& labels, IdBorders& borders, const Workspace& space) {
  const data::Team& team = space.team();
  const std::uint64_t count = labels.size();
  const std::uint64_t step = std::min(space.message_size(), labels.labels_per_block(32 * space.message_size()));
  const std::uint64_t rounds = team.max((count + step - 1) / step);
  const auto start_of = [&](std::uint64_t round) { return std::min(count, round * step); };
  borders = {{}, sample_borders(count, std::bind_front(&LabelColumn::at, &labels), team)};
  const LabelOwners label_owners(borders);

  Column<std::uint32_t> results(space);  // It holds the owner of each label until the number arrives.
  LabelSorter sorter(space);
  Column<std::uint32_t> received(space);
  EntryIndex position = 0;                                 // The next one in `received`.
  std::vector<std::vector<std::uint32_t>> counts(rounds);  // The number of labels from each worker.
  std::vector<std::uint32_t> owners;
  std::vector<char> packed;
  std::vector<char> incoming;
  std::vector<std::string_view> texts;
  LongStep progress("exchanging the ids");
  for (std::uint64_t round = 0; round < rounds; ++round) {
    space.throw_if_stopped();
    progress.set_progress(round, rounds);
    const LabelBlock block = labels.read(start_of(round), start_of(round + 1));
    owners.resize(block.size());
    for (std::size_t k = 0; k < block.size(); ++k) owners[k] = label_owners.owner(block[k]);
    results.write(start_of(round), owners);
    std::vector<std::uint32_t> sizes = pack_labels(block, owners, team.size(), packed);
    sizes = team.exchange_ranges(packed, sizes, incoming);
    const char* next = incoming.data();
    for (const std::uint32_t size : sizes) {
      texts.clear();
      for (const char* const end = next + size; next < end; next = texts.back().data() + texts.back().size())
        texts.push_back(data::label_text(next));
      counts[round].push_back(static_cast<std::uint32_t>(texts.size()));
      received.write(std::exchange(position, position + texts.size()), sorter.insert(texts));
    }
  }
  labels = sorter.merge();
  sorter.renumber(received);

  std::vector<std::uint32_t> firsts{0};
  for (const std::uint64_t owned : team.gather(labels.size())) {
    if (firsts.back() + owned >= kMaxRows) throw data::too_many_labels();
    firsts.push_back(static_cast<std::uint32_t>(firsts.back() + owned));
  }
  borders.numbers.assign(firsts.begin() + 1, firsts.end() - 1);
  position = 0;
  std::vector<std::uint32_t> numbers;
  for (std::uint64_t round = 0; round < rounds; ++round) {
    space.throw_if_stopped();
    const EntryIndex begin = position;
    position = std::reduce(counts[round].begin(), counts[round].end(), begin);
    std::vector<std::uint32_t> next = team.exchange_ranges(received.read(begin, position), counts[round], numbers);
    std::exclusive_scan(next.begin(), next.end(), next.begin(), 0U);
    results.transform(start_of(round), start_of(round + 1),
                      [&](std::uint32_t owner) { return firsts[owner] + numbers[next[owner]++]; });
  }
  return results;
}

NamedIds::NamedIds(const EntryColumns& entries, Side side, const IdBorders& borders, const Workspace& space)
    : team_(space.team()), counts_(team_.size()) {
  std::vector<std::uint32_t> ids = distinct_ids(entries, side, space);
  for (std::size_t owner = 0; owner < team_.size(); ++owner) {
    const auto [begin, end] = borders.range_of(owner);
    counts_[owner] =
        static_cast<std::uint32_t>(std::ranges::lower_bound(ids, end) - std::ranges::lower_bound(ids, begin));
  }
  asked_counts_ = team_.exchange_ranges(ids, counts_, asked_);
  ranks_ = IdRanks::of_ascending(std::move(ids), space.pool());
}

std::vector<std::uint32_t> NamedIds::own_ids() const {
  ThreadPool alone(1);
  return IdRanks::of(asked_, alone).ids();
}

const RowLookup& NamedIds::rows_in(const RowLookup& own) {
  if (team_.size() == 1) return own;
  rows_ = {ranks_, fetch([&own](std::uint32_t id) { return own.row(id); })};
  return rows_;
}

void NamedIds::add_up(std::vector<EntryIndex>& counts) const {
  if (team_.size() == 1) return;
  ThreadPool alone(1);
  const IdRanks own = IdRanks::of(asked_, alone);
  std::vector<EntryIndex> parts;
  team_.exchange_ranges(counts, counts_, parts);
  std::vector<EntryIndex> sums(own.size());
  for (std::size_t k = 0; k < parts.size(); ++k) sums[own.rank(asked_[k])] += parts[k];
  counts = fetch([&](std::uint32_t id) { return sums[own.rank(id)]; });
}

}  // namespace concerto::builder
