// The files of a model that have a part for each user or item, as the member of a team that owns some rows sees them.
#pragma once

#include <cstdint>
#include <functional>
#include <span>
#include <string_view>
#include <vector>

#include "concerto/model/model.hpp"

#include "data/owners/own_users.hpp"
#include "model/manifest.hpp"

namespace concerto::model {

struct OwnFile {
  using Write = std::function<void(std::uint64_t offset, std::span<const std::byte> bytes)>;

  FileRecord record;  ///< It is that of the whole file, without checksums.
  /// Together, they write the member's bytes in ascending order. They throw Error{kBadInput} for factors that are not
  /// finite.
  std::vector<std::function<void(const Write&)>> tasks;
};

/// All members call this together, and get the same files. `items` are the rows of the items that this member writes,
/// and Model::seen has the users of `own`. A task writes about `task_bytes`. The tasks refer to `model`.
[[nodiscard]] std::vector<OwnFile> own_files(const Model& model, bool keeps_seen, const data::OwnUsers& own,
                                             std::span<const RowRange> items, std::uint64_t task_bytes);

/// Returns the size of the pieces of a file that has no chunks of rows, or 0 if it is one piece.
[[nodiscard]] constexpr std::uint64_t piece_bytes_of(std::uint64_t file_bytes) noexcept {
  constexpr std::uint64_t kPieceBytes = std::uint64_t{1} << 20U;
  return file_bytes > kPieceBytes ? kPieceBytes : 0;
}

}  // namespace concerto::model
