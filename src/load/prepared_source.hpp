// A prepared directory as the training data of a run. Its matrices are used as they are if the run would have built the
// same ones from the original file. Otherwise the run builds its own from the stored lines, which are the raw
// interactions of that file.
#pragma once

#include <algorithm>
#include <memory>
#include <string>

#include "concerto/base/log.hpp"

#include "data/prepared/prepared_directory.hpp"
#include "load/data_record.hpp"
#include "load/entry_files.hpp"

namespace concerto {

namespace builder {
struct StoredSource;
}

struct PreparedSource {
  /// Opens the directory, reading only its header and its `DataRecord`. `pool` must outlive this object.
  PreparedSource(const std::filesystem::path& directory, ThreadPool& pool, prepared::RemoteRangeReader elsewhere = {});

  /// Sets the unset `[data]` keys of `config` to the values that the directory was prepared with.
  void complete_settings(Config& config) const;
  /// Throws Error{kBadInput} if a setting needs information that the directory has not kept. Only warns if the missing
  /// information is useful but not required.
  void check(const DataConfig& data, const ReadingRules& rules, const Log& log) const;
  /// Returns the name of the key that makes the run rebuild the matrices, or null if it can use the stored ones. With
  /// `only_needs`, keys whose effect the run can do without are ignored.
  [[nodiscard]] const char* rebuild_reason(const DataConfig& data, const ReadingRules& rules,
                                           bool only_needs = false) const;
  /// Returns `data.train` for use in a message, followed by the key from `rebuild_reason` if there is one.
  [[nodiscard]] std::string name_with_reason(const DataConfig& data, const ReadingRules& rules) const;
  /// Returns the raw interactions of the original file. A directory without a record has only those of the training
  /// set.
  [[nodiscard]] RawRatings raw_interactions(const ReadOptions& options, bool only_training = false) const;
  /// Returns one worker's share of `raw_interactions`, for workers that build the data together. The result refers to
  /// this object.
  [[nodiscard]] builder::StoredSource worker_shard(const ReadOptions& options, data::Share share) const;
  /// Returns the raw training interactions for use with an existing model, as in an update. The lines that `prepare`
  /// dropped are included, so that they count as seen, if no test set was split off and either `rules.only_pairs` is
  /// set or the model's filters drop the same lines. `name` is the path of the directory.
  [[nodiscard]] RawRatings load_interactions(const std::string& name, const FileRules& rules, ThreadPool& pool) const;

  [[nodiscard]] EntryIndex line_count() const { return std::max(record.counts.read, files->header().entries); }
  [[nodiscard]] bool has_times() const;
  /// Returns true if the values come from the original file, and are not just counts of merged duplicates.
  [[nodiscard]] bool has_values() const;
  /// Returns true if a user-item pair may occur more than once in the lines.
  [[nodiscard]] bool has_repeats() const;
  /// Returns true if the directory was prepared with the same value filters as `options`.
  [[nodiscard]] bool has_filters_of(const DatasetOptions& options) const;
  /// Returns true if the directory has a test set that came from a separate file, and so is not among the lines.
  [[nodiscard]] bool has_separate_test() const { return files->header().has_test && !record.settings.splits_test(); }

  std::shared_ptr<const PreparedDirectory> files;
  /// Whether the directory stores a `DataRecord`. False for formats 3 to 5, and for directories that were written
  /// directly with `Dataset::write` or `SpilledPreparation`.
  bool has_record;
  DataRecord record;  ///< Default-constructed if `has_record` is false.
};

/// Throws Error{kBadInput} if duplicates in `part` were merged by a rule other than `wanted`, and the difference
/// matters to the run. `name` is the directory's path.
void require_same_merging(const PreparedSource& source, PreparedPart part, const std::string& name, Duplicates wanted,
                          bool uses_values);

}  // namespace concerto
