// The loader. It gives a run its data from a file, from memory or from a prepared directory, in three steps:
//
//   1. The training set and its splits are built from lines, or taken from a directory that has them already.
//   2. Held-out files are read into the rows of the training set.
//   3. check_data describes and checks the result.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>
#include <vector>

#include "concerto/model/model.hpp"

#include "data/build/repeats.hpp"
#include "data/input_lines.hpp"
#include "data/own_users.hpp"
#include "load/data_record.hpp"
#include "load/entry_files.hpp"
#include "load/training_features.hpp"
#include "machine/memory.hpp"

namespace concerto {

class PreparedDirectory;
struct PreparedSource;
namespace builder {
struct Destination;
}

/// A test or validation set, in memory or in a prepared directory.
struct LoadedHeldOut : SharedHeldOut {
  LoadedHeldOut() = default;
  explicit LoadedHeldOut(SharedHeldOut stored) : SharedHeldOut(std::move(stored)) {}
  explicit LoadedHeldOut(std::shared_ptr<HeldOut> entries) : SharedHeldOut(entries.get()), whole(std::move(entries)) {}

  /// Returns the interactions of the users in `own`, by default of all users.
  [[nodiscard]] HeldOut read(const data::OwnUsers& own = {}) const;
  /// Returns this set as a `SharedHeldOut`. A copy of the result must not outlive this set.
  [[nodiscard]] const SharedHeldOut& view() const noexcept { return *this; }

  std::shared_ptr<HeldOut> whole;  ///< The whole set in memory, or null. A single-process run always has it.
  /// Reads `HeldOut::named_unknown` for the wanted users. This and `digest` are set only if `whole` is null.
  std::function<std::vector<NamedEntry>(const std::function<bool(RowIndex)>& is_wanted)> read_names;
  std::uint64_t digest = 0;
};

/// A fingerprint of one input file as a worker loaded it. Workers compare these to detect different data.
struct DataPart {
  std::string key;           ///< The configuration key that names the file, such as "data.train".
  std::uint64_t digest = 0;  ///< Equal on workers that have the same file and the same training data.
  std::string words;         ///< A description for messages, such as "1000 entries".
  friend bool operator==(const DataPart&, const DataPart&) = default;
};

struct LoadedData : DataRecord {
  Dataset train{CompressedRows{}, CompressedRows{}};
  LoadedHeldOut test;
  LoadedHeldOut validation;
  MergeFacts merging;
  /// With DataSpec::keep_left_out, the pairs that are not trained on but count as seen. Those whose user or item
  /// may have no row are in `unknown_left_out`.
  std::vector<LoadedHeldOut> left_out;
  RawRatings unknown_left_out;
  /// The lines that an update will need, in memory or in a prepared directory. See `input_lines`.
  std::optional<InputLines> input;
  std::shared_ptr<const PreparedDirectory> stored_input;
  /// Whether an update would need the lines or their times, but memory was short or the directory has none.
  bool lacks_input = false;
  /// The fingerprints that the workers of a distributed job compare. On a worker, the first element covers `data.train`
  /// and the sets split from it.
  std::vector<DataPart> parts;

  TrainingFeatures features;
  /// Holds the test set instead of `test` if it can be evaluated only after training. That is the case if it has only
  /// cold users or items, or only new users who are folded in (see `VisitEntry`). `cold_validation` does the same for
  /// `validation`.
  LoadedHeldOut cold_test;
  LoadedHeldOut cold_validation;

  /// The prepared directory from which a worker reads timestamps and `unknown_left_out` on demand, or null if it does
  /// not.
  std::shared_ptr<const PreparedDirectory> stored;

  /// Returns the pairs that count as seen but are not trained on, for the users in `own`, numbered by `users` and
  /// `items`. This is a collective. Only the team's first worker needs the user ids, and its result also includes the
  /// users who have no row.
  [[nodiscard]] UserItems left_out_pairs(const IdMap& users, const IdMap& items, const data::OwnUsers& own = {}) const;
  /// Returns the input lines of the users in `own`, if they are kept. The first worker also gets the lines without
  /// rows.
  [[nodiscard]] std::optional<InputLines> input_lines(const data::OwnUsers& own) const;
};

/// Returns the training interactions of the users in `own`. The result may refer to `train`.
[[nodiscard]] SharedRows own_rows(const Dataset& train, const data::OwnUsers& own);
/// Returns the timestamps of the training interactions of `users`, or an empty vector if there are none. The ranges
/// must consist of whole chunks. `stored` is `LoadedData::stored`.
[[nodiscard]] std::vector<std::int64_t> times_of_users(const Dataset& train, const PreparedDirectory* stored,
                                                       std::span<const RowRange> users);
/// Calls `visit` for each interaction of `users` that was merged into a later one of the same pair (see
/// `EntryTimes::merged`). The interactions of these users are numbered from 0. The arguments are as for
/// `times_of_users`.
void for_each_repeat(const Dataset& train, const PreparedDirectory* stored, std::span<const RowRange> users,
                     const std::function<void(const MergedEntry&)>& visit);

/// Returns true if both paths name the same prepared directory.
[[nodiscard]] bool is_same_directory(const std::filesystem::path& one, const std::filesystem::path& other);

/// The role of the loading process. Workers read only their own rows of a prepared directory. The first worker also
/// checks the held-out files against all rows.
enum class LoaderRole : std::uint8_t { kSingleProcess, kFirstWorker, kWorker };

/// Loads the data of a run. All methods may throw errors from reading and building, Error{kOutOfMemory} if they would
/// exceed the budget, and Error{kCancelled} after a stop request.
struct Loader {
  DataConfig data;  ///< Must come from `with_data_defaults`, and its files must have passed `require_data`.
  DataSpec rules;
  MemoryBudget budget;
  ThreadPool* pool;  ///< Must outlive the loaded data.
  Log log{};
  std::stop_token stop{};
  LoaderRole role = LoaderRole::kSingleProcess;

  /// Builds the training set, reads the held-out files and checks the result. If `lines` is given, it replaces the
  /// file, and `data.train` is only its name in messages.
  [[nodiscard]] LoadedData load(std::optional<RawRatings> lines = {}) const;
  /// Works like `load`, for a directory in which a job has prepared the data with exactly these settings.
  [[nodiscard]] LoadedData load_prepared_for_job(const PreparedSource& source) const;

  /// Builds the training set, its splits and the test set, within the budget of `space`. With a destination, they are
  /// written there, and only the `DataRecord` of the result is set.
  [[nodiscard]] LoadedData build(std::optional<RawRatings> lines, builder::Workspace& space,
                                 const builder::Destination* to = nullptr) const;
  /// Returns true if `file` is text, which can be read within a budget.
  [[nodiscard]] bool is_text(const std::string& file) const;
  /// Whether the validation file is added to the training set.
  [[nodiscard]] bool joins_validation_file() const {
    return rules.trains_on_validation && !data.validation_file.empty();
  }
};

[[nodiscard]] inline LoadedData load_data(const DataConfig& data, const DataSpec& rules, const MemoryBudget& budget,
                                          ThreadPool& pool, const Log& log, const std::stop_token& stop = {}) {
  return Loader{data, rules, budget, &pool, log, stop}.load();
}

/// Returns true if there is enough memory for the optional timestamps of `entries` interactions.
[[nodiscard]] bool can_fit_timestamps(EntryIndex entries, const MemoryBudget& budget);

/// Throws Error{kBadInput}, with `key` as the error's location, if the validation set cannot be added to the training
/// set. Reads no interactions.
void require_joinable_validation(const DataConfig& data, const DataSpec& rules, const std::string& key);

/// Returns true if the run must build its own matrices from the raw interactions that the directory stores. If memory
/// is short and the run can do without the rebuild, logs a warning and returns false.
[[nodiscard]] bool needs_rebuild(const PreparedSource& source, const DataConfig& data, const DataSpec& rules,
                                 const MemoryBudget& budget, const Log& log);

}  // namespace concerto
