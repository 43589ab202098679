// Assigns the user or item rows to the workers that sort and write them. Rows are grouped into chunks of `chunk_rows`
// rows, and each worker gets a consecutive range of chunks.
#pragma once

#include <vector>

#include "data/prepared/prepared_writer.hpp"
#include "data/spill/buckets.hpp"

namespace concerto::spill {

class RowOwners {
 public:
  /// Divides the chunks of rows so that all workers get about the same amount of work. `work_of(row)` returns the work
  /// for the chunk that starts at `row`.
  RowOwners(Side side, RowIndex rows, const KeyCountFunction& work_of, const Workspace& space);

  [[nodiscard]] RowRange own_rows() const noexcept { return own_; }
  [[nodiscard]] prepared::RowLayout row_layout() const noexcept { return {own_.size(), rows_of_chunk_}; }
  /// Redistributes `entries`, which must hold rows rather than ids, so that each worker has the interactions of its own
  /// rows. All workers must call this together.
  void send(EntryFile& entries) const;

 private:
  Side side_;
  const Workspace* space_;
  RowIndex rows_of_chunk_;
  std::vector<std::uint32_t> owners_;  ///< For each chunk of rows, the worker that owns it.
  RowRange own_;
};

}  // namespace concerto::spill
