// The builder, which turns lines into matrices: in memory or in a prepared directory, alone or as a team of workers.
//
// There is one order of steps. Each step works on batches of columns (columns.hpp). As long as the budget allows, the
// columns are in memory, there is one batch, and the steps pass it on without a copy. Beyond that, the columns are in
// temporary files, and 16 bytes for each id stay in memory. The result is bit-identical for any budget, any number of
// threads and any number of workers.
#pragma once

#include <filesystem>
#include <functional>
#include <optional>

#include "data/build/lines.hpp"
#include "data/input_lines.hpp"
#include "data/prepared/part_files.hpp"
#include "data/prepared/prepared_writer.hpp"
#include "data/prepared/summary.hpp"

namespace concerto::builder {

/// The lines from which a data set is built. A separate test set replaces one that is split from the training lines.
struct Inputs {
  Lines training;
  std::optional<Lines> test{};
  std::optional<Lines> validation{};
  bool is_test_filtered =
      false;  ///< Whether the limits on values were applied to `test` before its values were summed.
};

/// The prepared directory that the builder writes.
struct Destination {
  std::filesystem::path directory{};
  SharedKey key{};  ///< The encryption key, or null to write unencrypted files.
  /// Where the parts are kept. A team writes its directory in parts, one for each worker.
  prepared::PartHomes homes{{0}};
  bool stores_source = false;  ///< Whether to store the input lines as they were read. Requires a team of one worker.
  /// Called just before the directory is committed, on one worker of each file system.
  std::function<void(const prepared::BuildResults&, prepared::Writer&)> complete{};
};

/// The facts about a data set, and the data set itself unless it was written to a directory.
struct Built : prepared::BuildResults {
  std::optional<Dataset> train;
  std::optional<HeldOut> test;
  std::optional<HeldOut> validation;
  /// With `DataSpec::keep_left_out`, the pairs that are not trained on but count as seen. Those whose user or
  /// item has no row are in `unknown_left_out`.
  std::optional<HeldOut> left_out;
  RawRatings unknown_left_out;
  std::optional<InputLines> input;  ///< See `Selection::input`.
};

/// Filters and splits the lines, assigns rows from the training interactions, merges duplicates, and builds both
/// orientations. All workers of `space` must call this together. Without a destination, `space` must be one process
/// that is not spilling, and without a split the peak memory is then about that of the result.
///
/// With `stops_at_repeat`, timestamps replace no duplicates, and nothing is written or returned if there are any.
/// Throws Error{kBadInput} if a set becomes empty, a duplicate is refused, or an id does not fit a declared count. Also
/// throws `MemoryShortage`, Error{kCancelled}, and Error{kIo} if the disk is full.
[[nodiscard]] std::optional<Built> build(Inputs inputs, DataSpec spec, const Workspace& space,
                                         const Destination* to = nullptr, bool stops_at_repeat = false);

/// Moves the interactions of another file into the rows of existing id maps, with the filters and the rule for
/// duplicates of `options`. `space` must be one process.
[[nodiscard]] HeldOut build_held_out(Lines& file, const IdMap& users, const IdMap& items, const DataSpec& options,
                                     const Workspace& space);

}  // namespace concerto::builder
