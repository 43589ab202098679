// Which part of a data set each entry that was read belongs to. Decided before rows exist, on the ids of the file.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "concerto/base/error.hpp"

#include "base/thread_pool.hpp"
#include "data/build/id_ranks.hpp"
#include "data/dataset.hpp"
#include "data/pair_hash.hpp"

namespace concerto {

enum class Part : std::uint8_t {
  kTrain,
  kTest,
  kValidation,
  kDropped,
  kForgotten,     ///< It is dropped, and does not count as seen.
  kNeverHeldOut,  ///< while parts are drawn; then kTrain
};

/// Decides every entry's part: dropped for its value or of an item with too few entries, then `test` out of the
/// rest, then `validation` out of what is left. Error{kBadInput} on a share outside (0, 1). Memory: one byte an entry,
/// for kUser and kLast 8 more while it works.
[[nodiscard]] std::vector<Part> assign_parts(const RawRatings& raw, const DatasetOptions& options, BuildCounts& counts,
                                             const std::optional<SplitOptions>& test,
                                             const std::optional<SplitOptions>& validation, ThreadPool& pool);

// Its steps. Each gives the same for the entries of some users as it gives them among all.

/// Drops and counts the entries whose values are outside the limits of `options`. Shown events are forgotten instead.
void drop_by_value(std::vector<Part>& parts, const RawRatings& raw, const DatasetOptions& options, BuildCounts& counts);

/// How many users each item has.
class ItemAudiences {
 public:
  explicit ItemAudiences(IdRanks items) : items_(std::move(items)), users_(items_.size()) {}
  /// Returns the distinct pairs among the training entries, for `add`.
  [[nodiscard]] std::vector<std::uint64_t> pairs_of(const std::vector<Part>& parts, const RawRatings& raw) const;
  /// Counts the pairs of users that were not added before.
  void add(std::span<const std::uint64_t> pairs);
  [[nodiscard]] std::span<std::uint32_t> counts() noexcept { return users_; }
  /// Drops the entries of items that fewer than `least` users have; returns how many.
  EntryIndex drop_rare(std::vector<Part>& parts, const RawRatings& raw, std::uint32_t least) const;

 private:
  IdRanks items_;
  std::vector<std::uint32_t> users_;
};

/// What the entries of a file are drawn by.
struct IdHashes {
  explicit IdHashes(const RawRatings& raw) : users(raw.users), items(raw.items) {}
  IdHashes(data::ColumnHashes of_users, data::ColumnHashes of_items)
      : users(std::move(of_users)), items(std::move(of_items)) {}
  data::ColumnHashes users;
  data::ColumnHashes items;
};

/// Returns ceil(share * count), without the rounding errors of a decimal fraction.
[[nodiscard]] EntryIndex ceil_share(double share, EntryIndex count);

/// Moves the training entries from the time `first` on to `target`.
void split_from(std::int64_t first, std::span<const std::int64_t> times, std::span<Part> parts, Part target);

/// Moves training entries to `target`.
void split_off(std::vector<Part>& parts, Part target, const RawRatings& raw, const IdHashes& hashes,
               const SplitOptions& options, ThreadPool& pool);

/// Returns the end of the run of equal parts that begins at `begin`. A log in time order has only a few long runs.
[[nodiscard]] std::size_t end_of_run(std::span<const Part> parts, std::size_t begin) noexcept;

/// Returns the elements of a column whose parts `is_wanted` accepts. A column that is not there stays empty.
template <class T>
[[nodiscard]] std::vector<T> copy_parts(const std::vector<T>& values, std::span<const Part> parts,
                                        const auto& is_wanted) {
  std::vector<T> copy;
  std::size_t count = 0;
  for (const Part part : parts.first(values.size())) count += is_wanted(part) ? 1 : 0;
  copy.reserve(count);
  for (std::size_t begin = 0, end = 0; copy.size() < count; begin = end) {
    end = end_of_run(parts, begin);
    if (is_wanted(parts[begin])) copy.insert(copy.end(), values.data() + begin, values.data() + end);
  }
  return copy;
}
template <class T>
[[nodiscard]] std::vector<T> copy_part(const std::vector<T>& values, std::span<const Part> parts, Part part) {
  return copy_parts(values, parts, [part](Part one) { return one == part; });
}

/// Returns the entries of a part, without their times.
[[nodiscard]] inline Triples copy_entries(const RawRatings& raw, std::span<const Part> parts, Part part,
                                          bool with_values) {
  Triples entries{copy_part(raw.users.values, parts, part), copy_part(raw.items.values, parts, part), {}, {}};
  if (with_values) entries.values = copy_part(raw.values, parts, part);
  return entries;
}

/// Removes all entries but those of the training part, in place.
void keep_training_part(RawRatings& raw, std::span<const Part> parts);

/// Calls `visit` from several threads with the positions of each user's training entries, in the order of the file.
void for_each_user(const std::vector<Part>& parts, const RawRatings& raw, ThreadPool& pool,
                   const std::function<void(std::span<EntryIndex>)>& visit);

/// Entries that are kept and count as 1, although their values say that there was nothing.
[[nodiscard]] EntryIndex count_not_positive(const std::vector<float>& values, const DatasetOptions& options);

/// The error for data of which min_value and max_value leave nothing. `what` begins the sentence.
[[nodiscard]] Error all_values_dropped(const std::string& what, const DatasetOptions& options);

/// Error{kBadInput} naming the setting that has left a part without `entries`.
void require_training_part(EntryIndex entries, const BuildCounts& counts, const DatasetOptions& options);
void require_held_out_part(EntryIndex entries, Part part);

}  // namespace concerto
