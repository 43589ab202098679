// A prepared directory as the training data of a run. Its matrices are used as they are if the run would have built the
// same ones from the text. Otherwise the run builds its own from the stored lines.
#pragma once

#include <memory>
#include <string>

#include "concerto/base/log.hpp"

#include "data/prepared/prepared_directory.hpp"
#include "setup/data/data_record.hpp"
#include "setup/data/reading_rules.hpp"

namespace concerto {

struct PreparedSource {
  /// Reads only the header and the record. `pool` must outlive this.
  PreparedSource(const std::filesystem::path& directory, ThreadPool& pool);

  /// Gives the keys of [data] that `config` leaves open the values that the directory was prepared with.
  void complete_settings(Config& config) const;
  /// Throws Error{kBadInput} for a setting that needs information which the directory has not kept. Warns of
  /// information that would merely have been useful.
  void check(const DataConfig& data, const ReadingRules& rules, const Log& log) const;
  /// Returns the key for which the run must build its own matrices, or null. data.duplicates yields to the others.
  [[nodiscard]] const char* why_built_again(const DataConfig& data, const ReadingRules& rules) const;
  /// Returns the lines that were read. Without a record, only the training set is left of them.
  [[nodiscard]] RawRatings lines(const ReadOptions& options) const;

  [[nodiscard]] bool has_times() const;
  /// Whether it has other values than the numbers of merged lines.
  [[nodiscard]] bool has_values() const;
  /// Whether a pair occurs more than once in the lines.
  [[nodiscard]] bool has_repeats() const;
  /// Whether the directory has a test set that is not among the lines.
  [[nodiscard]] bool has_separate_test() const { return files->header().has_test && !record.settings.splits_test(); }

  std::shared_ptr<const PreparedDirectory> files;
  bool has_record;    ///< Formats 3 to 5, and directories from Dataset::write, have none.
  DataRecord record;  ///< Without a stored one, it has only what the header tells.
};

/// Throws Error{kBadInput} if `path` is a prepared directory whose duplicates were merged by another rule.
void require_same_merging(const std::filesystem::path& path, Duplicates wanted, bool uses_values, ThreadPool& pool);

}  // namespace concerto
