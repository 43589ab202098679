// The rows of one side that each member sorts and writes. They are consecutive whole chunks.
#pragma once

#include <vector>

#include "data/prepared/prepared_writer.hpp"
#include "data/spill/buckets.hpp"

namespace concerto::spill {

class RowOwners {
 public:
  /// Gives the members about equal sums of `work_of`, which is called with the first row of each chunk.
  RowOwners(Side side, RowIndex rows, const CountOf& work_of, const Workspace& space);

  [[nodiscard]] RowRange own() const noexcept { return own_; }
  [[nodiscard]] prepared::WrittenRows written() const noexcept { return {own_.size(), rows_of_chunk_}; }
  /// All members call this together. It replaces their entries, which are in rows, with those of their own rows.
  void send(EntryFile& entries) const;

 private:
  Side side_;
  const Workspace* space_;
  RowIndex rows_of_chunk_;
  std::vector<std::uint32_t> owners_;  ///< by chunk
  RowRange own_;
};

}  // namespace concerto::spill
