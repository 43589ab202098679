// A prepared directory as the training data of a run. Its matrices are used as they are if the run's description of the
// data equals the one that they were built with, in all that has an effect on these lines. Otherwise the run builds its
// own from the stored lines, which are the raw interactions of the original file.
#pragma once

#include <memory>
#include <string>

#include "concerto/base/log.hpp"

#include "data/prepared/stored_lines.hpp"
#include "load/data_record.hpp"
#include "load/entry_files.hpp"

namespace concerto {

struct PreparedSource {
  /// Opens the directory, reading only its header and its `DataRecord`. `pool` must outlive this object.
  PreparedSource(const std::filesystem::path& directory, ThreadPool& pool, prepared::RemoteRangeReader elsewhere = {});

  /// Sets the unset `[data]` keys of `config` to the values that the directory was prepared with.
  void complete_settings(Config& config) const;
  /// Throws Error{kBadInput} if a setting needs information that the directory has not kept. Only warns if the missing
  /// information is useful but not required.
  void check(const DataConfig& data, const DataSpec& rules, const Log& log) const;
  /// Returns the name of the key that makes the run rebuild the matrices, or null if it can use the stored ones. With
  /// `only_needs`, keys whose effect the run can do without are ignored.
  [[nodiscard]] const char* rebuild_reason(const DataConfig& data, const DataSpec& rules,
                                           bool only_needs = false) const;
  /// Returns `data.train` for use in a message, followed by the key from `rebuild_reason` if there is one.
  [[nodiscard]] std::string name_with_reason(const DataConfig& data, const DataSpec& rules) const;
  /// Returns a worker's share of the raw interactions of the original file, as they would be read with `options`. The
  /// result refers to this object.
  [[nodiscard]] prepared::StoredLines lines(const ReadOptions& options, data::Share share = {},
                                            bool only_training = false) const;
  /// Returns the raw training interactions for use with an existing model, as in an update. The lines that `prepare`
  /// dropped are included, so that they count as seen, if no test set was split off and either `rules.only_pairs` is
  /// set or the model's filters drop the same lines. `name` is the path of the directory.
  [[nodiscard]] RawRatings load_interactions(const std::string& name, const FileRules& rules, ThreadPool& pool) const;

  [[nodiscard]] EntryIndex line_count() const { return record.counts.read; }
  [[nodiscard]] bool has_times() const;
  /// Returns true if the values come from the original file, and are not just counts of merged duplicates.
  [[nodiscard]] bool has_values() const;
  /// Returns `dataset_options` for a run on this directory.
  [[nodiscard]] DataSpec spec_of_run(const DataConfig& data, const DataSpec& rules) const;
  /// Whether the model of a run should store the `InputLines`, and whether the directory has them.
  [[nodiscard]] bool needs_input_lines(const DataSpec& run) const;
  [[nodiscard]] bool has_input_lines() const;
  /// Returns true if the directory was prepared with the same value filters as `options`.
  [[nodiscard]] bool has_filters_of(const DataSpec& options) const;
  /// Returns true if the directory has a test set that came from a separate file, and so is not among the lines.
  [[nodiscard]] bool has_separate_test() const { return files->header().has_test && !record.settings.splits_test(); }

  std::shared_ptr<const PreparedDirectory> files;
  DataRecord record;
};

/// Throws Error{kBadInput} if duplicates in `part` were merged by a rule other than `wanted`, and the difference
/// matters to the run. `name` is the directory's path.
void require_same_merging(const PreparedSource& source, PreparedPart part, const std::string& name, Duplicates wanted,
                          bool uses_values);

}  // namespace concerto
