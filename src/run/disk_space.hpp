// Predicts before training whether the model will fit on its disk. The size and the free space are both estimated
// optimistically, so that a model that would fit is never rejected. No space is reserved, so writing can still fail if
// the disk fills up later.
#pragma once

#include <cstdint>
#include <filesystem>
#include <string>

#include "concerto/base/log.hpp"
#include "concerto/config/config.hpp"

#include "data/dataset.hpp"
#include "train/trainer.hpp"

namespace concerto {

/// The predicted size of a model's files. It excludes the manifest, which takes a few KiB plus 32 bytes per chunk of
/// rows.
struct ModelSize {
  std::uint32_t rank = 0;
  std::uint64_t column_bytes = 0;  ///< The bytes per factor, for all users and items together.
  /// The bytes that do not depend on the rank, such as ids, biases, counts and the sample of training pairs.
  std::uint64_t other_bytes = 0;
  [[nodiscard]] std::uint64_t bytes() const noexcept { return rank * column_bytes + other_bytes; }
};

/// Predicts the size of the model in O(rows) time. For a prepared data set it reads the ids from disk, and throws if
/// that fails.
[[nodiscard]] ModelSize predict_model_size(const Dataset& train, const TrainOptions& options,
                                           const Config& config = {});

/// The file system on which a model is staged before it is moved into place.
struct ModelDisk {
  std::string folder;     ///< An absolute path with symbolic links resolved.
  bool is_known = false;  ///< False if the file system reports no size, as can happen with a mounted object store.
  std::uint64_t free_bytes = 0;
  bool may_compress = false;  ///< Whether the file system may compress, so that more than `free_bytes` may fit.
  bool has_old_model = false;
  bool has_versions = false;  ///< Whether the model is a directory of versions. If so, `folder` is that directory.
};

/// Queries the file system that `model` will be written to. If the query fails, the result's `is_known` is false.
[[nodiscard]] ModelDisk disk_of_model(const std::filesystem::path& model);

struct DiskVerdict {
  std::string what;    ///< A message such as "the model needs 55.5 MiB, and 12.0 MiB is free in /data".
  std::string remedy;  ///< Advice for the user. Empty if the model fits or the free space is unknown.
};
/// Compares the model's size with the free space. Does no I/O.
[[nodiscard]] DiskVerdict check_disk_space(const ModelSize& size, const ModelDisk& disk);

/// Throws Error{kBadInput} naming `output.model` if the model does not fit. Only warns if the file system may compress.
void require_disk_space(const ModelSize& size, const ModelDisk& disk, const Log& log);

}  // namespace concerto
