// Lists the model files that the workers write together, with the tasks that write one worker's share of each.
#pragma once

#include <cstdint>
#include <functional>
#include <span>
#include <string_view>
#include <vector>

#include "concerto/model/model.hpp"

#include "data/own_users.hpp"
#include "model/manifest.hpp"

namespace concerto::model {

struct FileWritePlan {
  using Write = std::function<void(std::uint64_t offset, std::span<const std::byte> bytes)>;

  FileRecord record;  ///< Describes the whole file, without checksums.
  /// Run in order, these tasks write this worker's bytes at ascending offsets. They throw Error{kBadInput} for factors
  /// that are not finite.
  std::vector<std::function<void(const Write&)>> tasks;
};

/// Returns the files with this worker's tasks. This is a collective, and all workers get the same list of files.
/// `items` are the item rows that this worker writes, and `Model::seen` must hold the users of `own`. Each task writes
/// about `task_bytes`, and refers to `model`.
[[nodiscard]] std::vector<FileWritePlan> plan_file_writes(const Model& model, bool keeps_seen,
                                                          const data::OwnUsers& own, std::span<const RowRange> items,
                                                          std::uint64_t task_bytes);

/// Returns the size of the checksummed pieces of a file that is not divided into chunks of rows, or 0 if it is a single
/// piece.
[[nodiscard]] constexpr std::uint64_t checksum_piece_bytes(std::uint64_t file_bytes) noexcept {
  constexpr std::uint64_t kPieceBytes = std::uint64_t{1} << 20U;
  return file_bytes > kPieceBytes ? kPieceBytes : 0;
}

}  // namespace concerto::model
