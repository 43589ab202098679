// The internal options and results with which the data loader extends a `SpilledPreparation`, such as several workers,
// a validation split and additional files.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>

#include "base/team.hpp"
#include "data/prepared/part_table.hpp"
#include "data/prepared/prepared_writer.hpp"
#include "data/prepared/summary.hpp"
#include "data/spill/spill.hpp"

namespace concerto::spill {

struct SpilledRatings;
struct StoredSource;
class Workspace;

struct JobPreparation {
  data::Team team;
  /// Where the parts are kept. A team writes its directory in parts, one for each worker.
  prepared::PartHomes homes{{0}};
  std::optional<SplitOptions> validation{};
  bool stores_source = false;  ///< Whether to store the input lines as they were read. Requires a team of one worker.
  /// Called just before the directory is committed, on one worker of each file system (see `writes_directory`).
  std::function<void(prepared::Writer&)> complete{};
  /// If set, supplies the training interactions instead of the training file.
  std::function<StoredSource(const ReadOptions&)> stored{};
  /// If set, called after each read of the training file. It may add or remove interactions.
  std::function<void(SpilledRatings&, Workspace&)> amend{};
  double largest_share = 1.0;  ///< Output: the largest fraction of the training file that one worker parsed.
  prepared::BuildResults results{};

  [[nodiscard]] bool writes_directory() const { return homes.homes.at(team.index()) == team.index(); }
};

}  // namespace concerto::spill
