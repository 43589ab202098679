// What a job adds to a spilled preparation: several workers, and results that a stored directory does not have.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "concerto/data/dataset.hpp"
#include "concerto/data/spill.hpp"

#include "data/team/team.hpp"

namespace concerto::spill {

/// It is complete only on the members that write.
struct JobResults {
  std::vector<NamedEntry> named_test;
  std::vector<NamedEntry> named_validation;
  PreparedTestFacts validation;
  std::uint64_t unknown_validation_users = 0;
  RawRatings unknown_left_out;  ///< The left-out pairs whose user or item has no row.
  std::optional<double> reference_time;
  std::vector<MergedEntry> merged;
  bool lacks_unknown_left_out = false;  ///< This and the next one are set if those entries did not fit in memory.
  bool lacks_merged = false;
  std::vector<std::int64_t> sampled_times;  ///< Some times of the training set, including the latest.
};

struct JobPreparation {
  data::Team team;
  bool writes = true;  ///< Whether this member writes a directory. All that do write the same bytes.
  std::optional<SplitOptions> validation{};
  double largest_share = 1.0;  ///< Becomes the largest fraction of the training file that one member has parsed.
  JobResults results{};
};

}  // namespace concerto::spill
