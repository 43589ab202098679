// The data of a run, from the files or prepared directories that a configuration names.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <stop_token>
#include <string>
#include <vector>

#include "concerto/base/log.hpp"
#include "concerto/base/thread_pool.hpp"
#include "concerto/config/config.hpp"
#include "concerto/data/dataset.hpp"
#include "concerto/model/model.hpp"

#include "setup/data/built_file.hpp"
#include "setup/data/reading_rules.hpp"
#include "setup/data/training_features.hpp"
#include "setup/memory.hpp"

namespace concerto {

/// What `data` holds out of its training entries. The validation part is split off in the manner of the test part, so
/// that it predicts it.
[[nodiscard]] Splits held_out_splits(const DataConfig& data);

/// Whether there is memory for the times of so many interactions, if they are merely useful.
[[nodiscard]] bool do_times_fit(EntryIndex entries, const MemoryBudget& budget);

struct LoadedData {
  Dataset train;
  std::optional<HeldOut> test;
  std::optional<HeldOut> validation;
  BuildCounts counts;
  MergeFacts merging;
  bool was_prepared = false;
  FileFormat format = FileFormat::kAuto;  ///< of the training file; kAuto: it was prepared
  ReadAs read_as = {};                    ///< how that file was read
  /// With ReadingRules::keep_left_out: the pairs of data.train and data.validation that are not trained on.
  UserItems untrained = {};
  std::optional<double> reference_time = {};  ///< See BuiltDataset.
};

/// How a file beside the training data is read, whose format is `format`.
[[nodiscard]] FileRules held_out_rules(const DataConfig& data, const ReadingRules& rules, FileFormat format,
                                       const Log& log);

/// A line for each reason that entries were merged or left out.
void log_counts(const BuildCounts& counts, const Log& log);

/// One line on how a file of text was read, so that columns taken for others are seen before anything is trained.
void log_reading(const ReadAs& read_as, const Log& log);

// These steps of load_data are also those of a job that spills its data.

/// Says which setting wants times of a file that has none.
void require_times(const DataConfig& data, const ReadingRules& rules);
[[nodiscard]] DataConfig without_validation(DataConfig data);
void log_latest_time(std::span<const std::int64_t> times, const Log& log);
void log_held_out_match(const std::string& file, EntryIndex known, EntryIndex entries, bool expects_unknown,
                        const Log& log);
[[nodiscard]] HeldOut read_held_out_file(const std::string& file, const Dataset& train, FileFormat format,
                                         const DataConfig& data, const ReadingRules& rules, const MemoryBudget& budget,
                                         ThreadPool& pool, const Log& log);
/// Adds the pairs of the validation file, if they are to be stored as seen.
void leave_out_validation_file(RawRatings& left_out, FileFormat format, const DataConfig& data,
                               const ReadingRules& rules, ThreadPool& pool);

/// Reads data.train and the held-out parts that `data` names, which `require_data` passed. Predicts memory first.
/// Error{kCancelled} where a stop was requested by the time something is read or built.
[[nodiscard]] LoadedData load_data(const DataConfig& data, const ReadingRules& rules, const MemoryBudget& budget,
                                   ThreadPool& pool, const Log& log, const std::stop_token& stop = {});

/// Filters, splits and checks interactions in memory as load_data does those of a file. Messages call them `name`.
[[nodiscard]] LoadedData load_ratings(RawRatings ratings, const std::string& name, const DataConfig& given,
                                      const ReadingRules& rules, ThreadPool& pool, const Log& log);

/// Throws Error{kBadInput} at `key` if the validation set cannot be added to the training set. It reads no
/// interactions.
void require_joinable_validation(const DataConfig& data, const ReadingRules& rules, const std::string& key);

/// What one file of the configuration gave a rank.
struct DataPart {
  std::string key;           ///< that names the file: "data.train", "data.test", "data.validation"
  std::uint64_t digest = 0;  ///< the same on ranks whose files are alike, if their training data is
  std::string words;         ///< "1000 entries"
  friend bool operator==(const DataPart&, const DataPart&) = default;
};

/// Of data that was read from text.
[[nodiscard]] std::vector<DataPart> data_parts(const Dataset& train, const SharedHeldOut& test,
                                               const SharedHeldOut& validation, const DataConfig& data);

/// The data of a run as one of its ranks has it. Prepared data is opened, and only the rank's own rows are ever read of
/// it; other files are read whole.
struct SharedData {
  Dataset train;
  SharedHeldOut test;
  SharedHeldOut validation;
  BuildCounts counts;
  std::vector<DataPart> parts;            ///< data.train first, with what is split off it
  FileFormat format = FileFormat::kAuto;  ///< this and the next as at LoadedData
  ReadAs read_as = {};
  UserItems untrained = {};  ///< likewise
  std::optional<double> reference_time = {};
  std::vector<SharedHeldOut> unread_untrained = {};  ///< more of that, which only the writer of the model reads
  std::vector<NamedEntry> named_test = {};           ///< HeldOut::named_unknown of the test set
  std::vector<NamedEntry> named_validation = {};
  TrainingFeatures features = {};
  /// With features, a test set that has only cold users or items is here instead, because it is measured after
  /// training.
  SharedHeldOut cold_test = {};
  SharedHeldOut cold_validation = {};
};

/// Moves the data out of `whole`, except for the held-out sets, to which the result refers.
[[nodiscard]] SharedData share_data(LoadedData& whole);

/// load_data for one of several workers. `pool` outlives what is returned.
[[nodiscard]] SharedData load_shared_data(const DataConfig& data, const ReadingRules& rules, const MemoryBudget& budget,
                                          ThreadPool& pool, const Log& log, const std::stop_token& stop = {});

}  // namespace concerto
