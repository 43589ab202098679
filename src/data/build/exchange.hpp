// Moves interactions to the workers that own their ids or their rows.
#pragma once

#include "data/build/id_owners.hpp"
#include "data/prepared/prepared_writer.hpp"

namespace concerto::builder {

/// Redistributes `entries`, so that each worker has those whose id or row on `side` it owns according to `borders`.
/// They are ordered by sender, and keep each sender's order. Starts spilling if some worker has no room for them. All
/// workers must call this together.
void send_to_owners(EntryColumns& entries, Side side, const IdBorders& borders, const Workspace& space);

/// Assigns the user or item rows to the workers that sort and write them. Each gets a consecutive range of chunks.
struct RowOwners {
  /// Divides the chunks so that all workers get about the same number of rows and interactions. `counted` holds the row
  /// of each interaction of this worker, or is null if only rows count. All workers must call this together.
  RowOwners(RowIndex rows, const Column<std::uint32_t>* counted, const data::Team& team);

  IdBorders borders;
  RowRange own;
  prepared::RowLayout layout;
};

}  // namespace concerto::builder
