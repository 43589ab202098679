// What the loader adds to a spilled preparation: several workers, a validation split, and further files.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>

#include "concerto/data/spill.hpp"

#include "data/prepared/parts/part_table.hpp"
#include "data/prepared/prepared_writer.hpp"
#include "data/prepared/summary.hpp"
#include "data/team/team.hpp"

namespace concerto::spill {

struct SpilledRatings;
struct StoredSource;
class Workspace;

struct JobPreparation {
  data::Team team;
  prepared::PartHomes homes{{0}};  ///< A team writes its directory in parts, one for each member.
  std::optional<SplitOptions> validation{};
  bool stores_source = false;  ///< Whether to store the lines as they were read. The team must have one member.
  /// Is called on the homes, before the directory is committed.
  std::function<void(prepared::Writer&)> complete{};
  /// If it is set, it supplies the training lines in place of their file.
  std::function<StoredSource(const ReadOptions&)> stored{};
  /// May add lines to the training file, or remove some, each time that it has been read.
  std::function<void(SpilledRatings&, Workspace&)> amend{};
  double largest_share = 1.0;  ///< Becomes the largest fraction of the training file that one member has parsed.
  prepared::BuildResults results{};

  [[nodiscard]] bool is_home() const { return homes.homes.at(team.index()) == team.index(); }
};

}  // namespace concerto::spill
