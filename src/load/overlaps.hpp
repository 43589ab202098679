// Measures how much an interaction file overlaps with a model's ids and training data. This detects files that were
// swapped or belong to another data set, which would otherwise give plausible but wrong metrics.
#pragma once

#include <filesystem>
#include <string>

#include "concerto/base/log.hpp"
#include "concerto/model/model.hpp"

#include "base/team.hpp"
#include "base/thread_pool.hpp"
#include "data/dataset.hpp"
#include "data/pair_sample.hpp"

namespace concerto {

/// Reports that a file does not match its purpose. A mismatch is normally a warning. With `is_strict`, a mismatch of
/// most of the file throws Error{kBadInput}.
class MismatchReporter {
 public:
  explicit MismatchReporter(const Log& log, bool is_strict = false) : log_(log), is_strict_(is_strict) {}
  void info(const std::string& line) const { log_.info(line); }
  void report_mismatch(const std::string& line, bool is_most) const;
  [[nodiscard]] const Log& log() const noexcept { return log_; }

 private:
  const Log& log_;
  bool is_strict_;
};

/// Counts the user-item pairs of `entries` that are also in `others`. Both must use the same row and column numbering,
/// with the columns of each row in ascending order.
[[nodiscard]] EntryIndex count_common(const CompressedRows& entries, const CompressedRows& others);

/// Logs how many interactions of a file have a known user and item, and reports a mismatch if almost none have. `whose`
/// names the reference in the message, such as "the model" or "the training data". Also calls `log_unknown_ids`.
void log_known_fraction(const std::filesystem::path& path, const HeldOut& entries, const std::string& whose,
                        const MismatchReporter& log);
/// Logs that `known` of a file's `entries` interactions have a known user and item, and reports a mismatch if almost
/// none have.
void log_known_fraction(const std::filesystem::path& path, EntryIndex known, EntryIndex entries,
                        const std::string& whose, const MismatchReporter& log);

/// Warns if the model was trained on some of the held-out interactions, judging by `trained`, its sample of training
/// pairs. `who` names the model in the message, such as "the model" or "the model of model.warm_start".
void warn_of_trained_entries(const std::string& part, const CompressedRows& held_out, const IdMap& users,
                             const IdMap& items, const PairSample& trained, const std::string& who, ThreadPool& pool,
                             const MismatchReporter& log);
/// Warns if `shared`, the overlap of a held-out set with a model's sample of training pairs, is not empty.
void warn_of_trained_entries(const std::string& part, const Overlap& shared, const std::string& who,
                             const MismatchReporter& log);

/// Combines the overlaps that the workers of `team` computed for their own users.
[[nodiscard]] Overlap overlap_of_team(Overlap own, const data::Team& team);

/// Checks that `seen`, which uses the model's rows, contains nearly all of the model's training interactions. If it
/// does not and `needs_all` is set, it warns, because ranking metrics must exclude all of them. Throws
/// Error{kBadInput} if `seen` looks like unrelated data.
void check_covers_training_data(const std::filesystem::path& path, const CompressedRows& seen, const Model& model,
                                bool needs_all, ThreadPool& pool, const MismatchReporter& log);

}  // namespace concerto
