// Interactions as the parser produced them, with their original ids. They come from a `.lines` file, which has them in
// their original order, or from a matrix of a prepared directory.
#pragma once

#include <cstdint>
#include <functional>
#include <limits>
#include <memory>
#include <string>
#include <string_view>

#include "base/team.hpp"
#include "data/prepared/prepared_directory.hpp"
#include "data/prepared/prepared_writer.hpp"

namespace concerto::builder {
struct Lines;
}

namespace concerto::prepared {

/// Marks a stored line whose value is missing and that `--missing skip` let pass. Such lines are skipped only if
/// training uses values.
inline constexpr float kMissingValue = std::numeric_limits<float>::min();

/// One worker's share of some stored lines. Reading throws Error{kCorrupt} if they are invalid.
struct StoredLines {
  using VisitBatch = std::function<void(RawRatings)>;
  using VisitLabel = std::function<void(std::string_view)>;

  RawRatings metadata;  ///< Everything except the interactions and the labels.
  EntryIndex size = 0;  ///< The most interactions that the share has.
  /// Calls its argument for each batch of the share, in order. A string id is represented by its position among the
  /// sorted labels.
  std::function<void(const VisitBatch&)> for_each_batch;
  /// Calls its last argument for each label in a range of positions, in order. The range may extend beyond the last
  /// label.
  std::function<void(Side, RowRange, const VisitLabel&)> for_each_label;

  /// Returns the interactions of the share, with all labels.
  [[nodiscard]] RawRatings read_all() const;
};

/// Opens the output of `write_lines` that starts at `offset`. `where` is the location for errors.
[[nodiscard]] StoredLines open_lines(PreparedDirectory::BlockReader file, std::uint64_t offset, std::string where,
                                     data::Share share = {});
/// Opens the `.lines` file `name` of a directory.
[[nodiscard]] StoredLines open_lines(const PreparedDirectory& files, const std::string& name, data::Share share = {});

/// Returns the training set, or the known interactions of the test set, as a file would have them: one user after
/// another. If the training set has times, each user's interactions are in the order in which they were read.
[[nodiscard]] StoredLines lines_of_matrix(const std::shared_ptr<const PreparedDirectory>& files, bool of_test = false,
                                          data::Share share = {});

/// Writes lines in the format of a `.lines` file.
void write_lines(const builder::Lines& lines, const IdSink& sink);
void write_lines(RawRatings lines, const IdSink& sink);

}  // namespace concerto::prepared
