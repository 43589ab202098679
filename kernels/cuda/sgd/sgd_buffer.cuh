// What the cuda backend keeps of a grid of SGD, which epochs walk (sgd.cu) and losses are summed over (loss.cu).
#pragma once

#include <list>
#include <vector>

#include "core/cuda_backend.hpp"
#include "sgd/sgd_grid.hpp"

namespace concerto::cuda {

/// n^(nu - 1) for each row. It is 0 exactly for the rows that have no interactions in the grid.
struct DecayWeights {
  double exponent = 1.0;
  DeviceArray<float> users;
  DeviceArray<float> items;
};

/// Penalties of the rows of either side.
struct GridTerms {
  RowTerms users;
  RowTerms items;
};

/// The grid on the device: 8 bytes an entry, 8 a run, 16 a part, and 4 a row for weights. With the first
/// loss, penalties: 4 bytes a row, 12 with biases.
struct GridBuffer final : Buffer {
  [[nodiscard]] std::uint64_t bytes() const noexcept override {
    std::uint64_t total = entries.bytes() + runs.bytes() + parts.bytes();
    for (const DecayWeights& known : weights) total += known.users.bytes() + known.items.bytes();
    for (const GridTerms& known : terms) total += known.users.bytes() + known.items.bytes();
    return total;
  }
  std::uint32_t side = 1;
  unsigned parts_per_block = 1;
  std::vector<EntryIndex> user_counts;  ///< n of each row, of the whole matrix
  std::vector<EntryIndex> item_counts;
  std::vector<bool> has_user;  ///< whether each row has interactions in this grid
  std::vector<bool> has_item;
  DeviceArray<SgdEntry> entries;
  DeviceArray<SgdRun> runs;
  DeviceArray<SgdPart> parts;

  // Filled by the first epoch and the first loss; they do not change the grid.
  mutable std::list<DecayWeights> weights;
  mutable std::list<GridTerms> terms;
};

/// Builds the entries, runs and parts of a grid. They do not depend on `batch_entries`.
[[nodiscard]] std::unique_ptr<GridBuffer> cut_sgd_grid(MemoryPool& pool, const Stream& stream,
                                                       const CompressedRows& by_user, const CompressedRows& by_item,
                                                       EntryIndex batch_entries);

inline void check_grid(const GridBuffer& grid, const TableBuffer& users, const TableBuffer& items) {
  CONCERTO_CHECK(users.shape.rows == grid.user_counts.size() && items.shape.rows == grid.item_counts.size(),
                 "the grid and the tables differ in size");
  CONCERTO_CHECK(users.shape.rank == items.shape.rank && users.shape.biases == items.shape.biases,
                 "the tables differ in rank or biases");
}

}  // namespace concerto::cuda
