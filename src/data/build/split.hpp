// Which part of a data set each entry that was read belongs to. Decided before rows exist, on the ids of the file.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <vector>

#include "base/thread_pool.hpp"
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

/// Moves training entries to `target`, for any split that is not by time. It gives the same for the entries of
/// some users as it gives them among all.
void split_off(std::vector<Part>& parts, Part target, const RawRatings& raw, const IdHashes& hashes,
               const SplitOptions& options, ThreadPool& pool);

/// Returns the end of the run of equal parts that begins at `begin`. A log in time order has only a few long runs.
[[nodiscard]] std::size_t end_of_run(std::span<const Part> parts, std::size_t begin) noexcept;

/// Removes all entries but those of the training part, in place.
void keep_training_part(RawRatings& raw, std::span<const Part> parts);
/// Removes the labels that no entry uses.
void drop_unused_labels(RawRatings& entries, ThreadPool& pool);

/// Calls `visit` from several threads with the positions of each user's training entries, in the order of the file.
void for_each_user(const std::vector<Part>& parts, const RawRatings& raw, ThreadPool& pool,
                   const std::function<void(std::span<EntryIndex>)>& visit);

}  // namespace concerto
