// Sends interactions on disk to the workers that own them.
#pragma once

#include <cstdint>
#include <functional>
#include <span>
#include <string_view>
#include <vector>

#include "data/spill/label_file.hpp"
#include "data/spill/workspace.hpp"

namespace concerto::spill {

/// A function that returns the destination worker of each interaction from `begin` to `end`. It is called from several
/// threads.
using DestinationFinder = std::function<std::vector<std::uint32_t>(EntryIndex begin, EntryIndex end)>;

/// The users of interactions whose string ids have not been numbered yet.
struct LabelledUsers {
  const LabelFile* labels;  ///< The string id of the user of each interaction.
  /// Returns a number for each received string id. `first` is the position of the first of these interactions in the
  /// receiver's file.
  std::function<std::vector<std::uint32_t>(EntryIndex first, std::span<const std::string_view>)> number;
};

/// Sends each interaction to its owner, and returns those that this worker receives. They are ordered by sender, and
/// keep each sender's order. All workers must call this together.
[[nodiscard]] EntryFile send_to_owners(const EntryFile& entries, const DestinationFinder& owners_of,
                                       const Workspace& space, const LabelledUsers* users = nullptr);

}  // namespace concerto::spill
