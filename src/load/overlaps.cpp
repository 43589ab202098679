// Counts the interactions that data sets share, and warns about the effect on the results.
#include "load/overlaps.hpp"

#include <algorithm>
#include <cmath>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "data/pair_sample.hpp"
#include "load/entry_files.hpp"

namespace concerto {
namespace {

/// If a smaller fraction of a file matches, it probably has other ids or swapped columns.
constexpr double kMinKnownFraction = 0.05;
constexpr double kHalf = 0.5;
/// Unrelated data with similar ids, such as small numbers, is assumed to share less than this fraction of pairs by
/// chance.
constexpr double kMaxChanceOverlap = 0.25;
/// A sample with fewer interactions is too small to estimate a fraction from.
constexpr std::uint64_t kMinSampleSize = 20;

std::string percent(double share) {
  return share > 0.0 && share < 0.01 ? "less than 1%" : fmt::format("about {:.0f}%", 100.0 * share);
}

}  // namespace

void MismatchReporter::report_mismatch(const std::string& line, bool is_most) const {
  if (is_most && is_strict_) throw Error(ErrorCode::kBadInput, line, "--strict");
  log_.warn(line);
}

EntryIndex count_common(const CompressedRows& entries, const CompressedRows& others) {
  EntryIndex common = 0;
  for (RowIndex row = 0; row < entries.rows; ++row) {
    const auto known = others.row_columns(row);
    if (known.empty()) continue;
    const auto is_known = [&](RowIndex column) { return std::ranges::binary_search(known, column); };
    common += static_cast<EntryIndex>(std::ranges::count_if(entries.row_columns(row), is_known));
  }
  return common;
}

void log_known_fraction(const std::filesystem::path& path, const HeldOut& entries, const std::string& whose,
                        const MismatchReporter& log) {
  log_unknown_ids(path, entries.user_ids, entries.item_ids, log.log());
  log_known_fraction(path, entries.known.columns.size(), entries.entries(), whose, log);
}

void log_known_fraction(const std::filesystem::path& path, EntryIndex known, EntryIndex entries,
                        const std::string& whose, const MismatchReporter& log) {
  const auto share = static_cast<double>(known) / static_cast<double>(std::max<EntryIndex>(entries, 1));
  const std::string line = fmt::format("{}: {} of {} interactions have a user and an item that are in {}",
                                       path.string(), known, entries, whose);
  if (share < kMinKnownFraction) {
    log.report_mismatch(line + "; check that the file uses the same ids and that its columns are in the right order",
                        true);
  } else {
    log.info(line);
  }
}

void warn_of_trained_entries(const std::string& part, const CompressedRows& held_out, const IdMap& users,
                             const IdMap& items, const PairSample& trained, const std::string& who, ThreadPool& pool,
                             const MismatchReporter& log) {
  warn_of_trained_entries(part, overlap(trained, held_out, users, items, pool), who, log);
}

void warn_of_trained_entries(const std::string& part, const Overlap& shared, const std::string& who,
                             const MismatchReporter& log) {
  if (shared.common == 0) return;
  const bool can_tell = shared.compared >= kMinSampleSize;
  log.report_mismatch(fmt::format("{} was trained on {} of the interactions in {}, so the metrics are too optimistic",
                                  who, can_tell ? percent(shared.of_entries()) : "some", part),
                      can_tell && shared.of_entries() > kHalf);
}

Overlap overlap_of_team(Overlap own, const data::Team& team) {
  return {team.sum(own.compared), team.sum(own.common), team.max(own.sampled)};
}

void check_covers_training_data(const std::filesystem::path& path, const CompressedRows& seen, const Model& model,
                                bool needs_all, ThreadPool& pool, const MismatchReporter& log) {
  constexpr double kNearlyAll = 0.95;
  if (model.trained_pairs.empty()) return;
  const Overlap shared = overlap(model.trained_pairs, seen, model.user_ids, model.item_ids, pool);
  if (shared.of_sample() >= kNearlyAll) return;
  const bool is_foreign = shared.compared >= kMinSampleSize && shared.of_entries() < kMaxChanceOverlap &&
                          shared.of_sample() < kMaxChanceOverlap;
  const std::string line = fmt::format(
      "{} contains {} of the interactions that the model was trained on; the others are not excluded, so "
      "recommendations may include items that users have already seen",
      path.string(), percent(shared.of_sample()));
  if (is_foreign) throw Error(ErrorCode::kBadInput, line + "; pass the training data, or allow seen items", "exclude");
  needs_all ? log.log().warn(line) : log.info(line);
}

}  // namespace concerto
