// Merges new lines into the interactions of a model, with the result that training on all the lines would have.
//
// Each pair that the new lines touch is built again from all of its lines, by the builder's rules. A timed line
// replaces the stored lines of the same user, item and time, so an export may be given again, grown or corrected.
// Returns and other lines do not replace each other. An untimed line and a stored event are always new.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "data/input_lines.hpp"
#include "data/outliers/extremes.hpp"
#include "data/times/log_end.hpp"
#include "model/adjustments.hpp"
#include "recommend/update/update.hpp"

namespace concerto {

/// A line in the rows of a model.
struct InputLine {
  RowIndex user;
  RowIndex item;
  std::int64_t time;  ///< In ticks, or `data::kMissingTime`.
  float value;
  bool is_event = false;
};

/// Returns the lines of `raw` whose ids `model` has, sorted by user and item and otherwise in their order.
[[nodiscard]] std::vector<InputLine> lines_in_rows(const RawRatings& raw, const Model& model, ThreadPool& pool,
                                                   EntryIndex events = 0);

/// The interactions of a model, which may lack its last rows and columns.
struct KnownPairs {
  SharedRows trained{CompressedMatrix{0, 0, {0}, {}, {}}};
  SharedTimestamps seconds{};  ///< The latest time of each entry, if it is stored.
  SharedRows counts{};         ///< The own count of each entry, if it is stored.
  std::shared_ptr<const InputLines> lines{};
  CompressedRows untrained{};
  std::optional<double> reference_time{};  ///< See `ModelMetadata`.
  std::optional<double> merged_until{};    ///< See `Provenance`.
  double end = data::kUndated;             ///< The end of the log, in seconds.
};

struct MergeSettings {
  const Model& model;  ///< It has the ids of all lines.
  DataSpec rules;      ///< `min_item_entries` needs all earlier lines in `KnownPairs::lines`.
  data::OrdinaryRange caps;
  double end;        ///< The end of the log after the update. Untimed lines get this time.
  std::string name;  ///< The name of the lines in messages.
};

struct MergedPairs {
  KnownPairs all;
  std::shared_ptr<CompressedMatrix> matrix;            ///< The memory of `all.trained`.
  std::shared_ptr<const std::vector<double>> seconds;  ///< That of `all.seconds`.
  float decay = 1.0F;                                  ///< The factor by which the earlier weights have aged.
  CompressedMatrix touched;                            ///< The pairs of the new lines.
  CompressedMatrix fresh;                              ///< Those with an untimed line or an event.
  CompressedMatrix rejected;                           ///< Those with a line that is not learned but counts as seen.
};

/// Throws Error{kBadInput} if `before` lacks the lines that it takes to tell what a new line changes, if the weights
/// would age to nothing, or if a duplicate is refused.
[[nodiscard]] MergedPairs merge_lines(const KnownPairs& before, std::span<const InputLine> added,
                                      const MergeSettings& settings, ThreadPool& pool);

}  // namespace concerto
