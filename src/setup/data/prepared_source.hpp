// A prepared directory as the training data of a run. Its matrices are used as they are if the run would have built the
// same ones from the text. Otherwise the run builds its own from the stored lines.
#pragma once

#include <algorithm>
#include <memory>
#include <string>

#include "concerto/base/log.hpp"

#include "data/prepared/prepared_directory.hpp"
#include "setup/data/data_record.hpp"
#include "setup/data/entry_files.hpp"

namespace concerto {

namespace spill {
struct StoredSource;
}

struct PreparedSource {
  /// Reads only the header and the record. `pool` must outlive this.
  PreparedSource(const std::filesystem::path& directory, ThreadPool& pool, prepared::ReadElsewhere elsewhere = {});

  /// Gives the keys of [data] that `config` leaves open the values that the directory was prepared with.
  void complete_settings(Config& config) const;
  /// Throws Error{kBadInput} for a setting that needs information which the directory has not kept. Warns of
  /// information that would merely have been useful.
  void check(const DataConfig& data, const ReadingRules& rules, const Log& log) const;
  /// Returns the key for which the run would build its own matrices, or null. With `only_needs`, the keys that the run
  /// can do without are left out.
  [[nodiscard]] const char* why_built_again(const DataConfig& data, const ReadingRules& rules,
                                            bool only_needs = false) const;
  /// Returns data.train for a message, with that key if there is one.
  [[nodiscard]] std::string name_with_reason(const DataConfig& data, const ReadingRules& rules) const;
  /// Returns the lines that were read. Without a record, only the training set is left of them.
  [[nodiscard]] RawRatings lines(const ReadOptions& options, bool only_training = false) const;
  /// Returns a share of the same lines, for workers that build the data together. The result refers to this object.
  [[nodiscard]] spill::StoredSource share(const ReadOptions& options, data::Share share) const;
  /// Returns the training set for use with a model, as in an update. If the model drops the same lines as `prepare`
  /// did, these are included, so that they count as seen. `name` is the path of the directory.
  [[nodiscard]] RawRatings lines_for_model(const std::string& name, const FileRules& rules, ThreadPool& pool) const;

  [[nodiscard]] EntryIndex line_count() const { return std::max(record.counts.read, files->header().entries); }
  [[nodiscard]] bool has_times() const;
  /// Whether it has other values than the numbers of merged lines.
  [[nodiscard]] bool has_values() const;
  /// Whether a pair occurs more than once in the lines.
  [[nodiscard]] bool has_repeats() const;
  /// Whether it was prepared with the same limits on values.
  [[nodiscard]] bool has_filters_of(const DatasetOptions& options) const;
  /// Whether the directory has a test set that is not among the lines.
  [[nodiscard]] bool has_separate_test() const { return files->header().has_test && !record.settings.splits_test(); }

  std::shared_ptr<const PreparedDirectory> files;
  bool has_record;    ///< Formats 3 to 5, and directories from Dataset::write, have none.
  DataRecord record;  ///< Without a stored one, it has only what the header tells.
};

/// Throws Error{kBadInput} if the duplicates of a part were merged by another rule. `name` is the directory's path.
void require_same_merging(const PreparedSource& source, PreparedPart part, const std::string& name, Duplicates wanted,
                          bool uses_values);

}  // namespace concerto
