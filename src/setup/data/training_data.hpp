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

#include "data/owners/own_users.hpp"
#include "setup/data/built_file.hpp"
#include "setup/data/data_record.hpp"
#include "setup/data/training_features.hpp"
#include "setup/memory.hpp"

namespace concerto {

class PreparedDirectory;
struct PreparedSource;
struct StoredInteractions;

/// A test or validation set, in memory or in a prepared directory.
struct LoadedSet : SharedHeldOut {
  LoadedSet() = default;
  explicit LoadedSet(SharedHeldOut stored) : SharedHeldOut(std::move(stored)) {}
  explicit LoadedSet(std::shared_ptr<HeldOut> entries) : SharedHeldOut(entries.get()), whole(std::move(entries)) {}

  /// Returns the part of some users, by default all of it.
  [[nodiscard]] HeldOut read(const data::OwnUsers& own = {}) const;
  /// A copy of the result must not outlive this set.
  [[nodiscard]] const SharedHeldOut& view() const noexcept { return *this; }

  std::shared_ptr<HeldOut> whole;  ///< A single process always has the whole set in memory.
  /// This and `digest` are set only if `whole` is null. It returns HeldOut::named_unknown for the wanted users.
  std::function<std::vector<NamedEntry>(const std::function<bool(RowIndex)>& is_wanted)> read_names;
  std::uint64_t digest = 0;
};

/// What one file of the configuration gave a rank.
struct DataPart {
  std::string key;           ///< that names the file: "data.train", "data.test", "data.validation"
  std::uint64_t digest = 0;  ///< the same on ranks whose files are alike, if their training data is
  std::string words;         ///< "1000 entries"
  friend bool operator==(const DataPart&, const DataPart&) = default;
};

struct LoadedData : DataRecord {
  Dataset train{CompressedRows{}, CompressedRows{}};
  LoadedSet test;
  LoadedSet validation;
  MergeFacts merging;
  /// With ReadingRules::keep_left_out, the pairs that are not trained on but count as seen. Those whose user or item
  /// has no row are in `unknown_left_out`.
  std::vector<LoadedSet> left_out;
  RawRatings unknown_left_out;
  std::vector<DataPart> parts;  ///< Only workers have these. The first is data.train, with what is split off it.

  TrainingFeatures features;
  /// A set that has only cold users or items, or only visits, is here instead, because it is measured after training.
  LoadedSet cold_test;
  LoadedSet cold_validation;

  /// The directory from which a worker reads the times and `unknown_left_out` when it needs them. It is otherwise null.
  std::shared_ptr<const PreparedDirectory> stored;

  /// Reads and unites the left-out pairs of a member's users, in the rows of these ids. Only the first member needs the
  /// ids of the users. It also gets those who have no row.
  [[nodiscard]] UserItems untrained(const IdMap& users, const IdMap& items, const data::OwnUsers& own = {}) const;
};

/// Returns the training interactions of a member's users. The result may refer to `train`.
[[nodiscard]] SharedRows own_rows(const Dataset& train, const data::OwnUsers& own);
/// Returns the times of the training interactions of whole chunks of users, if there are any. `stored` is as above.
[[nodiscard]] std::vector<std::int64_t> times_of_users(const Dataset& train, const PreparedDirectory* stored,
                                                       std::span<const RowRange> users);
/// Visits EntryTimes::merged for the same users, whose interactions are numbered from 0.
void for_each_repeat(const Dataset& train, const PreparedDirectory* stored, std::span<const RowRange> users,
                     const std::function<void(const MergedEntry&)>& visit);

/// Whether both name one prepared directory.
[[nodiscard]] bool is_same_directory(const std::filesystem::path& one, const std::filesystem::path& other);

/// Workers read only their own rows of a prepared directory. The first one also checks held-out files against all rows.
enum class LoaderRole : std::uint8_t { kSingleProcess, kFirstWorker, kWorker };

/// All functions may throw the errors of reading and building, Error{kOutOfMemory} before they would exceed the
/// budget, and Error{kCancelled} after a request to stop.
struct Loader {
  DataConfig data;  ///< It has passed with_data_defaults, and its files have passed require_data.
  ReadingRules rules;
  MemoryBudget budget;
  ThreadPool* pool;  ///< It must outlive the loaded data.
  Log log{};
  std::stop_token stop{};
  LoaderRole role = LoaderRole::kSingleProcess;

  /// Takes all three steps. If `lines` are given, data.train is only their name in messages.
  [[nodiscard]] LoadedData load(std::optional<RawRatings> lines = {}) const;
  /// Does the same with the directory in which a job has prepared the data for exactly these settings.
  [[nodiscard]] LoadedData load_prepared_for_job(const PreparedSource& source) const;

  // `prepare` shares the following steps.

  /// Builds the training set, its splits and the test set in memory. A caller that will store them passes `on_lines`,
  /// which sees the lines before each attempt.
  [[nodiscard]] LoadedData build(std::optional<RawRatings> lines,
                                 const std::function<void(const RawRatings&)>& on_lines = {}) const;
  /// Resolves the settings for the training file, and notes them in `record`. The log of the result refers to `record`,
  /// to which it adds its warnings.
  [[nodiscard]] FileRules training_rules(DataRecord& record, bool has_times, EntryIndex entries,
                                         const data::Team& team = {}) const;
  /// The same for the lines of a prepared directory, which it also checks.
  [[nodiscard]] FileRules rules_for_lines(const PreparedSource& source, DataRecord& record,
                                          const data::Team& team = {}) const;
  /// Resolves the settings for a held-out file. The arguments describe the training file.
  [[nodiscard]] FileRules held_out_rules(FileFormat format, const ReadAs& training) const;
  /// The same for a validation file that is appended to lines with or without times and values.
  [[nodiscard]] FileRules validation_rules(bool has_times, bool has_values, FileFormat format,
                                           const ReadAs& training) const;
  /// Reads data.event_store, if it is set.
  [[nodiscard]] StoredInteractions stored_events() const;
  /// Returns whether the run has a use for times, and data.train has them. Throws Error{kBadInput} if it needs them.
  [[nodiscard]] bool finds_times() const;
  /// Whether the validation file is added to the training set.
  [[nodiscard]] bool joins_validation_file() const {
    return rules.trains_on_validation && !data.validation_file.empty();
  }
};

[[nodiscard]] inline LoadedData load_data(const DataConfig& data, const ReadingRules& rules, const MemoryBudget& budget,
                                          ThreadPool& pool, const Log& log, const std::stop_token& stop = {}) {
  return Loader{data, rules, budget, &pool, log, stop}.load();
}

/// Notes in `record` what a reader has found out about the training file.
void note_reading(const RawRatings& about, bool has_times, DataRecord& record);

/// One line on how a file of text was read, so that columns taken for others are seen before anything is trained.
void log_reading(const ReadAs& read_as, const Log& log);

/// Whether there is memory for the times of so many interactions, if they are merely useful.
[[nodiscard]] bool do_times_fit(EntryIndex entries, const MemoryBudget& budget);

/// Throws Error{kBadInput} at `key` if the validation set cannot be added to the training set. It reads no
/// interactions.
void require_joinable_validation(const DataConfig& data, const ReadingRules& rules, const std::string& key);

struct PreparedSource;
/// Whether a run builds its own matrices from the stored lines. If memory is short, it does so only for
/// settings that it cannot do without.
[[nodiscard]] bool is_built_again(const PreparedSource& source, const DataConfig& data, const ReadingRules& rules,
                                  const MemoryBudget& budget, const Log& log);

}  // namespace concerto
