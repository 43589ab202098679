// Whether the model will fit on its disk, said before it is trained. Both sides of the comparison err in favour of
// training, so that what would fit is not refused. Nothing is reserved: a disk that fills later fails the writing.
#pragma once

#include <cstdint>
#include <filesystem>
#include <string>

#include "concerto/base/log.hpp"
#include "concerto/config/config.hpp"
#include "concerto/data/dataset.hpp"
#include "concerto/train/trainer.hpp"

namespace concerto {

/// The files of a model, but for its manifest: some KiB, and 32 bytes for each chunk of rows.
struct ModelSize {
  std::uint32_t rank = 0;
  std::uint64_t column_bytes = 0;  ///< of one column of both tables
  std::uint64_t other_bytes = 0;   ///< ids, biases, counts, the sample of pairs
  [[nodiscard]] std::uint64_t bytes() const noexcept { return rank * column_bytes + other_bytes; }
};

/// O(rows). Reads the ids of opened data, with the errors of that.
[[nodiscard]] ModelSize predict_model_size(const Dataset& train, const TrainOptions& options,
                                           const Config& config = {});

/// Where a model is written before it takes its place.
struct ModelDisk {
  std::string folder;     ///< absolute, links followed
  bool is_known = false;  ///< false: the file system tells no size, as those over object stores may not
  std::uint64_t free_bytes = 0;
  bool may_compress = false;  ///< so that more may fit than is free
  bool has_old_model = false;
  bool has_versions = false;  ///< `folder` is the model's own then
};

/// What cannot be asked is not known, and no error.
[[nodiscard]] ModelDisk disk_of_model(const std::filesystem::path& model);

struct DiskVerdict {
  std::string what;    ///< "the model needs 55.5 MiB, and 12.0 MiB is free in /data"
  std::string remedy;  ///< empty: it fits, or nothing is known
};
/// Pure.
[[nodiscard]] DiskVerdict judge_disk(const ModelSize& size, const ModelDisk& disk);

/// Error{kBadInput} naming output.model where there is need of a remedy; a warning where the disk may compress.
void require_disk(const ModelSize& size, const ModelDisk& disk, const Log& log);

}  // namespace concerto
