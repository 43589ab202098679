// What a file of entries has in common with what a model knows, was trained on or leaves out: files that are swapped or
// of another data set give numbers that look right.
#pragma once

#include <filesystem>
#include <string>

#include "concerto/base/log.hpp"
#include "concerto/base/thread_pool.hpp"
#include "concerto/data/dataset.hpp"
#include "concerto/model/model.hpp"

#include "data/team/team.hpp"

namespace concerto {

/// What is said of a file that is not what its option asks for: a warning, or, where most of it does not fit and
/// `is_strict`, Error{kBadInput}.
class FitLog {
 public:
  explicit FitLog(const Log& log, bool is_strict = false) : log_(log), is_strict_(is_strict) {}
  void info(const std::string& line) const { log_.info(line); }
  void misfit(const std::string& line, bool is_most) const;
  [[nodiscard]] const Log& log() const noexcept { return log_; }

 private:
  const Log& log_;
  bool is_strict_;
};

/// How many entries of one matrix are in the other too. Both have the same rows and columns, ascending.
[[nodiscard]] EntryIndex count_common(const CompressedRows& entries, const CompressedRows& others);

/// Says how many entries of a file are of users and items that `whose` has ("the model", "the training data"), with a
/// warning where next to nothing is, and what log_unknown_ids says.
void log_match(const std::filesystem::path& path, const HeldOut& entries, const std::string& whose, const FitLog& log);
/// What it says of entries, of which so many are `known`.
void log_match(const std::filesystem::path& path, EntryIndex known, EntryIndex entries, const std::string& whose,
               const FitLog& log);

/// Warns where the model has seen some of these held-out entries, as far as its sample of pairs shows. `who`: "the
/// model", "the model of model.warm_start".
void warn_of_trained_entries(const std::string& part, const CompressedRows& held_out, const IdMap& users,
                             const IdMap& items, const PairSample& trained, const std::string& who, ThreadPool& pool,
                             const FitLog& log);
/// The same from the overlap of the entries with that sample.
void warn_of_trained_entries(const std::string& part, const Overlap& shared, const std::string& who, const FitLog& log);

/// Adds up the overlaps of the members' own users.
[[nodiscard]] Overlap overlap_of_team(Overlap own, const data::Team& team);

/// Warns where `seen`, in the rows of the model, is not what it was trained on. `needs_all`: rankings are measured, for
/// which all of that has to be left out; else entries that were trained on will do.
void warn_of_foreign_entries(const std::filesystem::path& path, const CompressedRows& seen, const Model& model,
                             bool needs_all, ThreadPool& pool, const FitLog& log);

}  // namespace concerto
