// Which part of a data set each entry that was read belongs to. Decided before rows exist, on the ids of the file.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "base/thread_pool.hpp"
#include "data/build/id_ranks.hpp"
#include "data/dataset.hpp"
#include "data/pair_hash.hpp"
#include "data/times/time_batches.hpp"

namespace concerto {

enum class Part : std::uint8_t {
  kTrain,
  kTest,
  kValidation,
  kDropped,
  kForgotten,     ///< It is dropped, and does not count as seen.
  kNeverHeldOut,  ///< while parts are drawn; then kTrain
};

/// Returns the part of each line under one split into `target`, without any filter. Throws the errors of
/// `require_valid_split` and `first_held_out_time`.
[[nodiscard]] std::vector<Part> assign_parts(const RawRatings& raw, const SplitOptions& split, Part target,
                                             ThreadPool& pool);

// The steps of the builder. Each gives the same for the entries of some users as it gives them among all.

/// Drops and counts the entries whose values are outside the limits of `options`. Shown events are forgotten instead.
void drop_by_value(std::vector<Part>& parts, const RawRatings& raw, const DataSpec& options, BuildCounts& counts);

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
  data::ColumnHashes users;
  data::ColumnHashes items;
};

/// Throws Error{kBadInput} if the fraction of a split into `target` is not between 0 and 1.
void require_valid_split(const SplitOptions& split, Part target);

/// Returns the first time that belongs to the held-out set, using at most four passes over the times. Equal times stay
/// on the same side. Throws Error{kBadInput} if either side would be empty.
[[nodiscard]] std::int64_t first_held_out_time(const data::TimeBatches& times, const SplitOptions& split, Part target);

/// Moves the training entries from the time `first` on to `target`.
void split_from(std::int64_t first, std::span<const std::int64_t> times, std::span<Part> parts, Part target);

/// Moves training entries to `target`, for any split that is not by time.
void split_off(std::vector<Part>& parts, Part target, const RawRatings& raw, const IdHashes& hashes,
               const SplitOptions& options, ThreadPool& pool);

/// Returns the end of the run of equal parts that begins at `begin`. A log in time order has only a few long runs.
[[nodiscard]] std::size_t end_of_run(std::span<const Part> parts, std::size_t begin) noexcept;

/// Returns the elements of a column that are in `part`. A column that is not there stays empty.
template <class T>
[[nodiscard]] std::vector<T> copy_part(const std::vector<T>& values, std::span<const Part> parts, Part part) {
  std::vector<T> copy;
  const auto count = static_cast<std::size_t>(std::ranges::count(parts.first(values.size()), part));
  copy.reserve(count);
  for (std::size_t begin = 0, end = 0; copy.size() < count; begin = end) {
    end = end_of_run(parts, begin);
    if (parts[begin] == part) copy.insert(copy.end(), values.data() + begin, values.data() + end);
  }
  return copy;
}

[[nodiscard]] inline Triples copy_entries(const RawRatings& raw, std::span<const Part> parts, Part part) {
  return {copy_part(raw.users.values, parts, part), copy_part(raw.items.values, parts, part),
          copy_part(raw.values, parts, part), copy_part(raw.times, parts, part)};
}

/// Removes all entries but those of the training part, in place.
void keep_training_part(RawRatings& raw, std::span<const Part> parts);
/// Removes the labels that no entry uses.
void drop_unused_labels(RawRatings& entries, ThreadPool& pool);

/// Calls `visit` from several threads with the positions of each user's training entries, in the order of the file.
void for_each_user(const std::vector<Part>& parts, const RawRatings& raw, ThreadPool& pool,
                   const std::function<void(std::span<EntryIndex>)>& visit);

/// Entries that are kept and count as 1, although their values say that there was nothing.
[[nodiscard]] EntryIndex count_not_positive(std::span<const float> values, const DataSpec& options);

}  // namespace concerto
