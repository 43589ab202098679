// Builds a prepared directory from text input that does not fit in memory. The interactions are spilled to unlinked
// temporary files next to the output directory, and processed in batches. String ids are spilled too, but 16 bytes per
// id stay in memory.
//
// For any memory limit, the result is bit-identical to that of `read_ratings`, `build_dataset` and `Dataset::write`.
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

#include "base/thread_pool.hpp"
#include "data/dataset.hpp"

namespace concerto {

namespace spill {
struct JobPreparation;
}

struct SpillOptions {
  std::uint64_t memory_bytes = 0;  ///< The memory budget, in addition to what the process already uses.
  /// The interactions per batch, as far as memory allows, or 0 to choose automatically. It does not affect the results.
  EntryIndex batch_entries = 0;
  std::stop_token stop;  ///< Checked for each batch. A stop request causes Error{kCancelled}.
  SharedKey key{};       ///< The encryption key of the directory. If it is set, spilled interactions are encrypted too.
  /// Whether `read` loads all string ids into memory, which `memory_bytes` does not cover.
  bool returns_labels = true;
  /// Extra settings with which Concerto itself prepares a directory. For internal use only, so leave it null.
  spill::JobPreparation* job = nullptr;
};

/// Thrown if data that cannot be spilled exceeds the memory budget. The message names that data, for example "about
/// 5000 users and items".
class MemoryShortage : public Error {
 public:
  MemoryShortage(std::string what, std::uint64_t needed_bytes)
      : Error(ErrorCode::kOutOfMemory, std::move(what), "memory"), needed_bytes_(needed_bytes) {}
  /// Returns the value of `memory_bytes` that the failed step needs. Later steps may need more.
  [[nodiscard]] std::uint64_t needed_bytes() const noexcept { return needed_bytes_; }

 private:
  std::uint64_t needed_bytes_;
};

/// Statistics of a test set, collected while it is written to a prepared directory.
struct PreparedTestFacts {
  EntryIndex entries = 0;
  EntryIndex known = 0;     ///< Interactions whose user and item both occur in the training data.
  EntryIndex dislikes = 0;  ///< The interactions counted in `known` whose value is 0 or less.
  /// The pairs counted in `known` that are also in the training set. Not counted if the test set was split from the
  /// training input.
  EntryIndex trained = 0;
  IdMatch user_ids;  ///< `user_ids`, `item_ids` and `not_positive` have the same meaning as in `HeldOut`.
  IdMatch item_ids;
  EntryIndex not_positive = 0;
  EntryIndex merged = 0;  ///< The number of duplicates that were merged in a separate test file.
};

/// Statistics of a whole prepared data set.
struct PreparedFacts {
  RowIndex users = 0;  ///< The number of users with at least one interaction.
  RowIndex items = 0;
  EntryIndex entries = 0;
  std::vector<float> extremes;  ///< The lowest and the highest training value. Empty if the data has no values.
  BuildCounts counts;
  std::optional<PreparedTestFacts> test;
};

/// Returns whether the file can be prepared by spilling. This is false for ZIP archives such as .npz, and for the
/// binary files that pass in-memory data to workers.
[[nodiscard]] bool can_be_spilled(const std::filesystem::path& path, FileFormat format);

/// Reads input files and writes a prepared directory within a memory budget. Every call may throw `MemoryShortage`,
/// Error{kCancelled}, or Error{kIo} if the disk is full. The spill files disappear however the process ends.
class SpilledPreparation {
 public:
  /// The role of an input file. Only a directory prepared for a training job can have a validation file.
  enum class Input : std::uint8_t { kTraining, kTest, kValidation };
  using MakeTest = std::function<HeldOut(const IdMap& users, const IdMap& items)>;

  /// `pool` must outlive this object.
  SpilledPreparation(const std::filesystem::path& directory, const SpillOptions& options, ThreadPool& pool);
  ~SpilledPreparation();
  SpilledPreparation(const SpilledPreparation&) = delete;
  SpilledPreparation& operator=(const SpilledPreparation&) = delete;

  /// Reads a file as `input`, replacing anything read for that input before. Returns the same result as `read_ratings`,
  /// but without the interactions. The result is valid until this input is read again or `write` is called. Throws the
  /// same errors as `read_ratings`.
  const RawRatings& read(Input input, const std::filesystem::path& path, const ReadOptions& options);
  /// Returns whether any user-item pair occurs more than once in `input`.
  [[nodiscard]] bool has_repeats(Input input);
  /// Supplies a test set that cannot be spilled. `make` is called once the ids have their rows. It builds the test set
  /// in memory, which `memory_bytes` does not cover.
  void take_test_from(MakeTest make);

  /// Builds the data set and writes the directory, consuming the inputs. `options` may have a half-life only if
  /// `SpillOptions::job` is set, and `split` cannot be combined with another test set. If `stops_at_repeat` is set and
  /// the training input contains a duplicate pair, writes nothing and returns nothing. Throws the same errors as
  /// `build_dataset`, `build_held_out` and `Dataset::write`.
  [[nodiscard]] std::optional<PreparedFacts> write(const DatasetOptions& options,
                                                   const std::optional<SplitOptions>& split, bool stops_at_repeat);

 private:
  struct State;
  std::unique_ptr<State> state_;
};

}  // namespace concerto
