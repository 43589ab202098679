// What all steps of a spilled preparation share: where files go, threads, and how memory is divided between tables of
// ids and the batch of entries that is worked on.
#pragma once

#include <algorithm>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <vector>

#include "concerto/data/spill.hpp"

#include "data/spill/entry_file.hpp"
#include "data/team/team.hpp"

namespace concerto::spill {

/// The most that an id takes at one time. Either the ids are being collected (12 bytes), or an id has a rank (4), a row
/// (4), counts for both parts (4) and a temporary copy (4).
inline constexpr std::uint64_t kBytesOfId = 16;

/// What the users and items of a file take, in all tables that there are of them at a time.
struct IdTables {
  std::uint64_t ids = 0;
  std::uint64_t bytes = 0;
  /// The tables of a member that has `own` of `all` ids. The order of all rows is drawn at once, with 4 bytes for each.
  [[nodiscard]] static IdTables of(std::uint64_t own, std::uint64_t all) noexcept {
    return {own, own * kBytesOfId + (all - own) * sizeof(RowIndex)};
  }
  IdTables operator+(const IdTables& more) const noexcept { return {ids + more.ids, bytes + more.bytes}; }
};

class Workspace {
 public:
  Workspace(std::filesystem::path folder, SpillOptions options, ThreadPool& pool);

  [[nodiscard]] SpillPlace place() const { return {folder_, options_.key != nullptr}; }
  [[nodiscard]] const SharedKey& key() const noexcept { return options_.key; }
  [[nodiscard]] ThreadPool& pool() const noexcept { return *pool_; }
  [[nodiscard]] const data::Team& team() const noexcept { return team_; }
  /// The members have different users, but the same items. These return the team or a team of one, accordingly.
  [[nodiscard]] data::Team owners(Side side) const { return side == Side::kUsers ? team_ : data::Team(); }
  [[nodiscard]] data::Team sharers(Side side) const { return side == Side::kUsers ? data::Team() : team_; }
  /// How much text a thread parses at a time.
  [[nodiscard]] std::size_t chunk_bytes() const noexcept { return chunk_bytes_; }
  /// How many entries are worked on at a time, by the last plan.
  [[nodiscard]] EntryIndex batch() const noexcept { return batch_; }

  /// The number of users and items, by the last plan.
  [[nodiscard]] std::uint64_t ids() const noexcept { return tables_.ids; }
  /// The memory for the labels that are sorted together.
  [[nodiscard]] std::uint64_t label_bytes() const noexcept;

  /// Whether optional results of this size may be kept in memory.
  [[nodiscard]] bool can_keep(std::uint64_t bytes) const noexcept { return bytes <= options_.memory_bytes / 4; }

  /// Gives batches what the tables leave. IdShortage where that is too little for so many entries. The `tables` are
  /// the largest of any member, the `entries` are those of the team, and all members get the same plan.
  void plan(const IdTables& tables, EntryIndex entries);
  /// The entries of a user are in one batch, however many they are: MemoryShortage on all members where they are too
  /// many on one.
  void require_user(EntryIndex entries) const;
  void end_if_stopped() const;

  /// Calls `visit(begin, end)` for each batch of so many entries, in order.
  template <class Visit>
  void for_each_batch(EntryIndex entries, const Visit& visit) const {
    for (EntryIndex begin = 0; begin < entries; begin += batch_) {
      end_if_stopped();
      visit(begin, std::min(entries, begin + batch_));
    }
  }

  /// What is left to do for a batch when its turn has come, if anything; false: no others are wanted.
  using InTurn = std::function<bool()>;
  /// Works on `count` batches of at most `entries`, as many at a time as there are threads and memory for.
  /// `work(batch, pool)` has the pool to itself; what it returns is called, or what it throws is thrown, in the order
  /// of batches and for one at a time. False where one of those calls said so.
  bool in_lanes(std::size_t count, EntryIndex entries, const std::function<InTurn(std::size_t, ThreadPool&)>& work,
                const char* name = "preparing the data") const;
  /// The same for the batches of so many entries, with `work(begin, end)`.
  void batches_in_lanes(EntryIndex entries, const std::function<InTurn(EntryIndex, EntryIndex)>& work,
                        const char* name = "preparing the data") const;

 private:
  [[nodiscard]] std::uint64_t bytes_in_transit() const noexcept;
  [[nodiscard]] std::uint64_t bytes_for(const IdTables& tables, EntryIndex batch) const noexcept;

  std::filesystem::path folder_;
  SpillOptions options_;
  ThreadPool* pool_;
  data::Team team_;
  unsigned threads_;  ///< The plan is for the largest pool and the smallest memory of any member.
  std::size_t chunk_bytes_;
  IdTables tables_;
  EntryIndex batch_ = 1;
  EntryIndex most_entries_ = 1;  ///< in all batches at a time
};

/// Replaces each number of a column from `begin` to `end` with `change(number)`.
template <class Change>
void change_column(Column<std::uint32_t>& column, EntryIndex begin, EntryIndex end, const Change& change,
                   const Workspace& space) {
  space.batches_in_lanes(end - begin, [&](EntryIndex first, EntryIndex last) {
    std::vector<std::uint32_t> numbers = column.read(begin + first, begin + last);
    for (std::uint32_t& number : numbers) number = change(number);
    column.write(begin + first, numbers);
    return Workspace::InTurn();
  });
}

}  // namespace concerto::spill
