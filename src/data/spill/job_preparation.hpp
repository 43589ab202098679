// What the loader adds to a spilled preparation: several workers, a validation split, and further files.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>

#include "concerto/data/spill.hpp"

#include "data/prepared/prepared_writer.hpp"
#include "data/prepared/summary.hpp"
#include "data/team/team.hpp"

namespace concerto::spill {

struct JobPreparation {
  data::Team team;
  bool writes = true;  ///< Whether this member writes a directory. All that do write the same bytes.
  std::optional<SplitOptions> validation{};
  bool stores_source = false;  ///< Whether to store the lines as they were read. The team must have one member.
  /// Is called on the members that write, before the directory is committed.
  std::function<void(prepared::Writer&)> complete{};
  double largest_share = 1.0;        ///< Becomes the largest fraction of the training file that one member has parsed.
  prepared::BuildResults results{};  ///< They are complete only on the members that write.
};

}  // namespace concerto::spill
