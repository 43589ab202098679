// See exchange.hpp. The interactions are counted before they are sent, so that each can be written to its final
// position when it arrives. In memory, there is usually one round, and each column is received into its own old
// array, which saves clearing new memory.
#include "data/build/exchange.hpp"

#include <bit>
#include <numeric>
#include <span>
#include <tuple>

#include "base/check.hpp"
#include "base/progress/long_step.hpp"
#include "data/build/buckets.hpp"
#include "data/partition.hpp"

namespace concerto::builder {
namespace {

/// A faster `IdBorders::owner` for numbers. A table has the owner of the first number in each of some thousand groups.
class NumberOwners {
 public:
  explicit NumberOwners(const IdBorders& borders) : ends_(borders.numbers) {
    constexpr std::uint32_t kMostGroups = 4096;
    const std::uint32_t last = ends_.empty() ? 0 : ends_.back();
    while (last >> shift_ >= kMostGroups) ++shift_;
    for (std::uint32_t group = 0; group <= last >> shift_; ++group) firsts_.push_back(borders.owner(group << shift_));
    ends_.push_back(kNoRow);
  }

  [[nodiscard]] std::uint32_t operator()(std::uint32_t number) const noexcept {
    std::uint32_t owner = firsts_[std::min<std::size_t>(number >> shift_, firsts_.size() - 1)];
    while (number >= ends_[owner]) ++owner;
    return owner;
  }

 private:
  std::vector<std::uint32_t> ends_;
  unsigned shift_ = 0;
  std::vector<std::uint32_t> firsts_;
};

/// Sends the columns of a batch to the owners of their `keys`, and replaces them with what arrives.
class BatchExchange {
 public:
  BatchExchange(std::span<const std::uint32_t> keys, const NumberOwners& owner_of, const Workspace& space)
      : keys_(keys), owner_of_(owner_of), space_(space), starts_(space.pool().size()), counts_(space.team().size()) {
    for_each_piece([this](std::span<const std::uint32_t> some, std::size_t piece) {
      std::vector<std::uint32_t> counts(counts_.size());
      for (const std::uint32_t key : some) ++counts[owner_of_(key)];
      starts_[piece] = std::move(counts);
    });
    std::uint32_t next = 0;
    for (std::size_t owner = 0; owner < counts_.size(); ++owner) {
      for (std::vector<std::uint32_t>& starts : starts_) {
        counts_[owner] += starts[owner];
        next += std::exchange(starts[owner], next);
      }
    }
  }

  /// Returns the number of elements from each worker. The column of the keys must be the last one.
  template <class T>
  std::vector<std::uint32_t> send(std::vector<T>& column) {
    CONCERTO_CHECK(column.size() == keys_.size(), "all workers have the same columns");
    auto& dealt = std::get<std::vector<T>>(dealt_);
    reserve_large(dealt, column.size());
    dealt.resize(column.size());
    for_each_piece([&](std::span<const std::uint32_t> some, std::size_t piece) {
      std::vector<std::uint32_t> next = starts_[piece];
      const T* from = column.data() + (some.data() - keys_.data());
      for (const std::uint32_t key : some) dealt[next[owner_of_(key)]++] = *from++;
    });
    return space_.team().exchange_ranges(dealt, counts_, column);
  }

 private:
  void for_each_piece(const std::function<void(std::span<const std::uint32_t>, std::size_t)>& visit) const {
    space_.pool().parallel_for(starts_.size(), 1, [&](std::size_t piece, std::size_t, unsigned) {
      const data::Share share{piece, starts_.size()};
      visit(keys_.first(share.end(keys_.size())).subspan(share.begin(keys_.size())), piece);
    });
  }

  std::span<const std::uint32_t> keys_;
  const NumberOwners& owner_of_;
  const Workspace& space_;
  std::vector<std::vector<std::uint32_t>> starts_;  ///< For each thread's piece of the keys, its place for each owner.
  std::vector<std::uint32_t> counts_;
  std::tuple<std::vector<std::uint32_t>, std::vector<float>, std::vector<std::int64_t>> dealt_;
};

}  // namespace

void send_to_owners(EntryColumns& entries, Side side, const IdBorders& borders, const Workspace& space) {
  const data::Team& team = space.team();
  if (team.size() == 1) return;
  const NumberOwners owner_of(borders);
  std::vector<EntryIndex> counts(team.size());
  entries.ids(side).for_each([&](std::span<const std::uint32_t> ids) {
    for (const std::uint32_t id : ids) ++counts[owner_of(id)];
  });
  std::uint64_t leaving = entries.size - counts[team.index()];
  std::uint64_t with_values = entries.values.exists() ? 1 : 0;
  std::uint64_t with_times = entries.times.exists() ? 1 : 0;
  team.add_up({&leaving, &with_values, &with_times});
  if (leaving == 0) return;

  EntryColumns own(space);
  std::vector<EntryIndex> next;  // The position of the next interaction from each worker.
  EntryIndex most = 0;
  for (const std::vector<EntryIndex>& of_member : team.gather(counts)) {
    next.push_back(std::exchange(own.size, own.size + of_member[team.index()]));
    most = std::max(most, std::reduce(of_member.begin(), of_member.end()));
  }
  space.make_room_together(own.size);
  // What a worker receives in a round must have 32-bit positions.
  const EntryIndex most_in_memory = (EntryIndex{1} << 31U) / std::max<std::size_t>(team.size(), 64);
  const EntryIndex step = space.is_spilling() ? space.message_size() : most_in_memory;
  LongStep progress("exchanging the interactions");
  for (EntryIndex first = 0; first < most; first += step) {
    space.throw_if_stopped();
    progress.set_progress(first, most);
    Triples batch = entries.take(std::min(entries.size, first), std::min(entries.size, first + step));
    std::vector<std::uint32_t>& keys = side == Side::kUsers ? batch.users : batch.items;
    BatchExchange exchange(keys, owner_of, space);
    if (with_times > 0) exchange.send(batch.times);
    if (with_values > 0) exchange.send(batch.values);
    exchange.send(side == Side::kUsers ? batch.items : batch.users);
    std::vector<std::uint32_t> ends = exchange.send(keys);
    if (most <= step) {
      own.put(0, std::move(batch));
      break;
    }
    std::partial_sum(ends.begin(), ends.end(), ends.begin());
    const BucketedEntries received{std::exchange(batch, {}), std::move(ends)};
    for (std::size_t from = 0; from < team.size(); ++from) {
      const EntrySpans some = received.bucket_entries(from);
      own.write(std::exchange(next[from], next[from] + some.items.size()), some);
    }
  }
  entries = std::move(own);
}

RowOwners::RowOwners(RowIndex rows, const Column<std::uint32_t>* counted, const data::Team& team) {
  const int shift = std::countr_zero(chunk_rows(rows));
  std::vector<EntryIndex> work(chunk_count(rows));
  if (counted != nullptr && team.size() > 1) {
    counted->for_each([&](std::span<const RowIndex> some) {
      for (const RowIndex row : some) ++work[row >> shift];
    });
    team.reduce(std::span(work));
  }
  const EntryIndex total = std::reduce(work.begin(), work.end(), EntryIndex{rows});
  EntryIndex before = 0;
  for (RowIndex chunk = 0; chunk < work.size(); ++chunk) {
    const RowRange range = chunk_range(rows, chunk);
    const EntryIndex size = work[chunk] + range.size();
    borders.numbers.resize((before + size / 2) * team.size() / total, range.begin);  // The middle of a chunk decides.
    before += size;
  }
  borders.numbers.resize(team.size() - 1, rows);
  own = borders.range_of(team.index(), rows);
  layout = {own.size(), chunk_rows(rows)};
}

}  // namespace concerto::builder
