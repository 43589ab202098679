// Preparing text whose entries do not fit into memory. They are spilled: kept in files without names beside the
// directory that is made, and worked on in batches. String ids are spilled too; 16 bytes per id stay in memory.
//
// The directory has the bytes that read_ratings, build_dataset and Dataset::write give, whatever the memory.
#pragma once

#include <cstdint>
#include <filesystem>
#include <functional>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>
#include <utility>
#include <vector>

#include "concerto/base/error.hpp"
#include "concerto/base/thread_pool.hpp"
#include "concerto/data/dataset.hpp"

namespace concerto {

namespace spill {
struct JobPreparation;
}

struct SpillOptions {
  std::uint64_t memory_bytes = 0;  ///< that the work may take, beyond what the process holds before
  EntryIndex batch_entries = 0;    ///< worked on at a time; 0: as suits memory and data. No effect on results.
  std::stop_token stop;            ///< looked at for each batch: Error{kCancelled}
  SharedKey key{};                 ///< of the directory; with one, spilled entries are encrypted too
  bool returns_labels = true;      ///< `read` loads all string ids into memory, which `memory_bytes` does not cover.
  spill::JobPreparation* job = nullptr;  ///< Only Concerto itself sets this.
};

/// What cannot be spilled does not fit. The message names it: "about 5000 users and items".
class MemoryShortage : public Error {
 public:
  MemoryShortage(std::string what, std::uint64_t needed_bytes)
      : Error(ErrorCode::kOutOfMemory, std::move(what), "memory"), needed_bytes_(needed_bytes) {}
  /// The `memory_bytes` in which it would.
  [[nodiscard]] std::uint64_t needed_bytes() const noexcept { return needed_bytes_; }

 private:
  std::uint64_t needed_bytes_;
};

/// What was seen of a test part on its way into a directory.
struct PreparedTestFacts {
  EntryIndex entries = 0;
  EntryIndex known = 0;     ///< of users and items that training has
  EntryIndex dislikes = 0;  ///< of these: with a value of 0 or less
  EntryIndex trained = 0;   ///< where it is not split off: pairs that the training part has too
  IdMatch user_ids;         ///< this and the next two as in HeldOut
  IdMatch item_ids;
  EntryIndex not_positive = 0;
  EntryIndex merged = 0;  ///< The duplicates that were merged in a test set from a file of its own.
};

/// The same of the whole.
struct PreparedFacts {
  RowIndex users = 0;  ///< that have entries
  RowIndex items = 0;
  EntryIndex entries = 0;
  std::vector<float> extremes;  ///< the lowest and the highest training value; empty without values
  BuildCounts counts;
  std::optional<PreparedTestFacts> test;
};

/// Would read_ratings take it for text? Nothing else is spilled.
[[nodiscard]] bool can_be_spilled(const std::filesystem::path& path, FileFormat format);

/// Every call may throw MemoryShortage, Error{kCancelled}, and Error{kIo} where the disk is full. Nothing is left of
/// spilled entries, however the process ends.
class SpilledPreparation {
 public:
  /// Only the directory of a job can have a validation file.
  enum class Input : std::uint8_t { kTraining, kTest, kValidation };
  using MakeTest = std::function<HeldOut(const IdMap& users, const IdMap& items)>;

  /// `pool` outlives this.
  SpilledPreparation(const std::filesystem::path& directory, const SpillOptions& options, ThreadPool& pool);
  ~SpilledPreparation();
  SpilledPreparation(const SpilledPreparation&) = delete;
  SpilledPreparation& operator=(const SpilledPreparation&) = delete;

  /// Reads text, in place of what this input was. Returns what read_ratings does, without the entries.
  /// The result is valid until the input is read again or written. Throws the errors of read_ratings.
  const RawRatings& read(Input input, const std::filesystem::path& path, const ReadOptions& options);
  /// Does a pair of user and item occur more than once in what was read?
  [[nodiscard]] bool has_repeats(Input input);
  /// For a test part that is no text: it is made in memory, which `memory_bytes` does not cover, once rows are known.
  void take_test_from(MakeTest make);

  /// Builds and writes, and uses the inputs up. `options` must have no half-life outside a job, and `split` excludes
  /// another test part. Throws the errors of build_dataset, build_held_out and Dataset::write. With `stops_at_repeat`
  /// nothing is written or returned once a repeated pair of the training input is met.
  [[nodiscard]] std::optional<PreparedFacts> write(const DatasetOptions& options,
                                                   const std::optional<SplitOptions>& split, bool stops_at_repeat);

 private:
  struct State;
  std::unique_ptr<State> state_;
};

}  // namespace concerto
