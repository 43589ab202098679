// Moves spilled entries to the members that own them. Every other step of a preparation works on one member's files.
#pragma once

#include <cstdint>
#include <functional>
#include <span>
#include <string_view>
#include <vector>

#include "data/spill/label_file.hpp"
#include "data/spill/workspace.hpp"

namespace concerto::spill {

/// Returns the member that gets each of the entries from `begin` to `end`. It is called from several threads.
using OwnersOf = std::function<std::vector<std::uint32_t>(EntryIndex begin, EntryIndex end)>;

/// The users of entries whose labels have no numbers yet.
struct LabelledUsers {
  const LabelFile* labels;  ///< It has one label for each entry.
  /// Numbers the labels of the received entries from `first` on.
  std::function<std::vector<std::uint32_t>(EntryIndex first, std::span<const std::string_view>)> number;
};

/// All members call this together. Each gets its entries in the order of their senders, and then in the order in which
/// these had them.
[[nodiscard]] EntryFile send_to_owners(const EntryFile& entries, const OwnersOf& owners_of, const Workspace& space,
                                       const LabelledUsers* users = nullptr);

}  // namespace concerto::spill
