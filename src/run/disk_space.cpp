// Predicts the sizes of the files that src/model/model_writer.cpp writes, and gets the free space from statfs.
#include "run/disk_space.hpp"

#include <algorithm>
#include <system_error>

#include <fmt/format.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "concerto/base/error.hpp"
#include "concerto/model/model.hpp"
#include "concerto/model/versions.hpp"

#include "config/paths.hpp"
#include "io/storage/storage.hpp"
#include "machine/memory.hpp"

namespace concerto {

ModelSize predict_model_size(const Dataset& train, const TrainOptions& options, const Config& config) {
  const std::uint64_t items = train.items().size();
  ModelSize size{options.rank, (train.users().size() + items) * sizeof(float), items * sizeof(std::uint32_t)};
  if (options.objective.biases) size.other_bytes += size.column_bytes;
  for (const IdMap* ids : {&train.users(), &train.items()})
    ids->write_image(true, [&size](std::span<const std::byte> piece) { size.other_bytes += piece.size(); });
  size.other_bytes += std::min<std::uint64_t>(train.entries(), PairSample::kMost) * sizeof(std::uint64_t);
  // The item factors from before the trend adjustment are stored too.
  if (!config.model.trend.empty()) size.column_bytes += items * sizeof(float);
  if (config.model.recency > 0.0) size.column_bytes += train.users().size() * sizeof(float);
  if (config.output.keep_seen && (config.model.uses_times() || !train.times().empty()))
    size.other_bytes += train.entries() * sizeof(double);
  if (config.output.keep_seen && config.model.repeats) size.other_bytes += train.entries() * sizeof(float);
  if (config.output.keep_seen)
    size.other_bytes += train.entries() * (train.has_values() ? 8 : 4) + 2 * sizeof(EntryIndex) * train.users().size();
  return size;
}

ModelDisk disk_of_model(const std::filesystem::path& model) {
  constexpr std::int64_t kBtrfs = 0x9123683e;
  constexpr std::int64_t kZfs = 0x2fc12fc1;
  const std::filesystem::path named = normalized_absolute_path(model);
  std::error_code error;
  const std::filesystem::path real = std::filesystem::weakly_canonical(named, error);
  ModelDisk disk;
  const std::filesystem::path& place = error ? named : real;
  if (storage::is_remote(model)) {
    disk.folder = storage::folder_beside(model).string();  // A remote model is staged in this local directory.
  } else {
    disk.has_versions = has_versions(model);
    disk.folder = (disk.has_versions ? place : place.parent_path()).string();
    disk.has_old_model = !disk.has_versions && is_model(model);
  }
  struct statfs told {};
  if (::statfs(disk.folder.c_str(), &told) != 0 || told.f_blocks == 0) return disk;
  const std::uint64_t blocks = geteuid() == 0 ? told.f_bfree : told.f_bavail;  // Root may also use the reserved blocks.
  disk.is_known = !__builtin_mul_overflow(blocks, told.f_frsize, &disk.free_bytes);
  disk.may_compress = told.f_type == kBtrfs || told.f_type == kZfs;
  return disk;
}

DiskVerdict check_disk_space(const ModelSize& size, const ModelDisk& disk) {
  const std::string need = "the model needs " + bytes_text(size.bytes());
  if (!disk.is_known) return {fmt::format("{}; the free space in {} is unknown", need, disk.folder), ""};
  DiskVerdict verdict{fmt::format("{}, and {} is free in {}", need, bytes_text(disk.free_bytes), disk.folder), ""};
  if (size.bytes() <= disk.free_bytes) return verdict;
  if (disk.has_old_model) verdict.what += " (the old model is kept until the new one is complete)";
  if (disk.has_versions) verdict.what += " (old versions are kept until you run `concerto versions MODEL remove NAME`)";
  // Unlike the check above, the advice includes a margin for the manifest and for partly filled disk blocks.
  const std::uint64_t spare = (std::uint64_t{64} << 10U) + size.column_bytes / 64;
  const std::uint64_t for_factors = disk.free_bytes - std::min(disk.free_bytes, size.other_bytes + spare);
  const std::uint64_t fitting = for_factors / std::max<std::uint64_t>(size.column_bytes, 1);
  verdict.remedy = fmt::format("free up {}, {}or put output.model on another disk",
                               bytes_text(size.bytes() + spare - disk.free_bytes),
                               fitting > 0 ? fmt::format("lower model.rank to {}, ", fitting) : "");
  return verdict;
}

void require_disk_space(const ModelSize& size, const ModelDisk& disk, const Log& log) {
  const DiskVerdict verdict = check_disk_space(size, disk);
  if (verdict.remedy.empty()) return;
  if (!disk.may_compress) throw Error(ErrorCode::kBadInput, verdict.what + "; " + verdict.remedy, "output.model");
  log.warn(fmt::format("{}; unless the file system compresses the model enough, {}", verdict.what, verdict.remedy));
}

}  // namespace concerto
