// A held-out part of a data set: whole, as one process has it, and shared, as ranks have it, each its own users.
#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "concerto/base/ids.hpp"
#include "concerto/data/ratings.hpp"

#include "data/local_rows.hpp"

namespace concerto {

/// An entry whose user or item the training data does not know.
struct UnknownEntry {
  RowIndex user = kNoRow;
  RowIndex item = kNoRow;
  float value = 1.0F;
};

/// The same with its ids.
struct NamedEntry {
  std::string user;
  std::string item;
  float value = 1.0F;
};

/// An item of a user who first appears in a held-out set. The user's first items are given, to predict the others.
struct VisitEntry {
  static constexpr std::uint32_t kHeldOut = 0xffffffffU;

  std::uint64_t user = 0;  ///< A hash of the id.
  RowIndex item = kNoRow;
  float value = 1.0F;
  std::uint32_t place = kHeldOut;  ///< The order in time of a given item. Items of one moment have the same place.
};

/// What is true of all of a held-out part, whoever has which of its entries.
struct HeldOutFacts {
  RowIndex users = 0;  ///< rows of the training data
  RowIndex items = 0;
  EntryIndex known_entries = 0;
  EntryIndex unknown_entries = 0;
  std::uint64_t unknown_users = 0;  ///< distinct users that training does not know
  bool has_known_user = false;      ///< at least one entry is of a user that training knows
  RowIndex known_users = 0;         ///< that have entries of items which training knows
  [[nodiscard]] EntryIndex entries() const noexcept { return known_entries + unknown_entries; }
  friend bool operator==(const HeldOutFacts&, const HeldOutFacts&) = default;
};

/// The distinct ids of a file, and those of them that have no training entry.
struct IdMatch {
  std::uint64_t ids = 0;
  std::uint64_t unknown = 0;
};

/// A held-out part in the rows of the training data.
struct HeldOut {
  CompressedMatrix known;             ///< rows = training users
  std::vector<UnknownEntry> unknown;  ///< at least one of user and item is kNoRow
  std::uint64_t unknown_users = 0;    ///< distinct users that training does not know
  IdMatch user_ids = {};              ///< of the file that it was read from
  IdMatch item_ids = {};
  EntryIndex merged = 0;  ///< likewise: entries that repeated a pair and were merged

  std::vector<NamedEntry> named_unknown = {};  ///< with DataSpec::names_unknown, the entries of `unknown`
  std::vector<VisitEntry> visits = {};         ///< A sample of the unknown users, sorted by user, if there were times.
  [[nodiscard]] EntryIndex entries() const noexcept { return known.columns.size() + unknown.size(); }
  [[nodiscard]] HeldOutFacts facts() const;
};

/// A held-out part from which a rank takes the entries of its own users: one in memory, or one of a prepared directory,
/// of which no other entries are read. Copies share it.
class SharedHeldOut {
 public:
  /// Where the entries come from.
  class Source {
   public:
    virtual ~Source() = default;
    [[nodiscard]] virtual HeldOutFacts facts() const = 0;
    /// Returns the entries of these users. `known` has their rows alone, as local_rows() returns them.
    [[nodiscard]] virtual HeldOut local_part(std::span<const RowRange> users, bool takes_unknown,
                                             bool with_values) const = 0;
  };

  /// None.
  SharedHeldOut() = default;
  /// One that outlives this; nullptr: none.
  SharedHeldOut(const HeldOut* whole);  // NOLINT: implicit by design
  explicit SharedHeldOut(HeldOut whole);
  explicit SharedHeldOut(std::shared_ptr<const Source> source);

  [[nodiscard]] bool is_there() const noexcept { return source_ != nullptr; }
  [[nodiscard]] const HeldOutFacts& facts() const noexcept { return facts_; }
  /// From now on every entry counts as 1.
  void ignore_values() noexcept { with_values_ = false; }
  /// The entries of these users, and those of unknown users where `takes_unknown`. Ranges ascend, apart; those of a
  /// prepared directory are whole chunks. Error{kCorrupt} naming the file and the rows that are damaged.
  /// The users of the result have their local `numbers`.
  [[nodiscard]] HeldOut of_users(std::span<const RowRange> users, bool takes_unknown,
                                 const LocalRows& numbers = {}) const;

 private:
  std::shared_ptr<const Source> source_;
  HeldOutFacts facts_;
  bool with_values_ = true;
};

/// Keeps of `entries` those of these users, and those of unknown users where `takes_unknown`.
[[nodiscard]] std::vector<UnknownEntry> unknown_of_users(std::span<const UnknownEntry> entries,
                                                         std::span<const RowRange> users, bool takes_unknown);

}  // namespace concerto
