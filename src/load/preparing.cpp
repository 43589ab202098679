// See preparing.hpp.
#include "load/preparing.hpp"

#include <algorithm>
#include <array>
#include <optional>
#include <string>

#include <fmt/format.h>

#include "base/system/pages.hpp"
#include "data/build/builder.hpp"
#include "data/pair_sample.hpp"
#include "io/storage/storage.hpp"
#include "load/prepared_source.hpp"
#include "table/bytes/file_shares.hpp"

namespace concerto {
namespace {

/// Returns false if a validation file that is appended to the training data prevents spilling. A test split must not
/// take lines from that file, but spilled lines do not record which file they came from.
bool can_spill_validation(const Preparation& task) {
  return !task.joins_validation_file() ||
         (task.is_text(task.data.train) && task.is_text(task.data.validation_file) && !task.data.splits_test());
}

/// Returns the memory needed for a test set that cannot be spilled, or 0 if there is no such set.
std::uint64_t in_memory_test_bytes(const Preparation& task) {
  return task.data.test.empty() || task.is_text(task.data.test) ? 0 : 3 * predict_part_bytes(task.data.test, true);
}

/// Handles a `shortage` during spilling. Throws Error{kOutOfMemory} unless the data may fit in memory after all.
void require_room_without_spilling(const Preparation& task, const builder::MemoryShortage& shortage) {
  const DataConfig& data = task.data;
  release_freed_memory();
  const std::uint64_t left = memory_left(task.budget);
  // Computes a lower bound for preparing in memory. `needed_bytes` is an overestimate, so only half of it counts. Each
  // id takes `kMoreBytesOfId` more bytes in memory than when spilled.
  constexpr std::uint64_t kMoreBytesOfId = 30;
  const std::uint64_t least = predict_loading_bytes(data.train, task.rules.use_values, 0) +
                              shortage.needed_bytes() / 2 + kMoreBytesOfId * shortage.ids();
  if (least <= left) return;
  // A text test file may still have to be read, and may double the number of ids.
  const std::uint64_t needed = shortage.needed_bytes() * (task.is_text(data.test) ? 2 : 1) + in_memory_test_bytes(task);
  throw memory_error(needed, left, task.budget, fmt::format("preparing {} ({})", data.train, shortage.message()), "");
}

/// Returns the folder for temporary files, which is the parent of a local `directory`. Symbolic links are resolved,
/// because their target is the disk that has space for the data.
std::filesystem::path spill_folder_for(const std::filesystem::path& directory) {
  if (storage::is_remote(directory)) return storage::folder_beside(directory);
  const std::filesystem::path real = std::filesystem::weakly_canonical(std::filesystem::absolute(directory));
  return (real.has_filename() ? real : real.parent_path()).parent_path();
}

/// Returns the memory that the builder may use.
std::uint64_t room_for_building(const Preparation& task) {
  const std::uint64_t left = memory_left(task.budget);
  return left - std::min(left, in_memory_test_bytes(task));
}

DataRecord write_directory(const Preparation& task, std::uint64_t memory_bytes, bool spills_at_once,
                           const data::Team& team = {}, const prepared::PartHomes& homes = {{0}}) {
  (void)remove_abandoned(task.directory);  // Its disk space may be needed.
  builder::Workspace space(
      *task.pool,
      {memory_bytes, spills_at_once, spill_folder_for(task.directory), task.key != nullptr, task.stop, task.log}, team);
  const builder::Destination to{task.directory, task.key, homes, task.rules.is_for_any_run};
  return static_cast<DataRecord&&>(task.build({}, space, &to));
}

}  // namespace

DataRecord prepare_spilled(const Preparation& task) {
  return write_directory(task, room_for_building(task), true);
}

DataRecord prepare_together(const Preparation& task, const data::Team& team, const prepared::PartHomes& homes) {
  return write_directory(task, room_for_building(task), false, team, homes);
}

/// Returns false if the workers' files differ. Each directory is then prepared separately, and the later comparison of
/// the results reports the difference.
bool can_prepare_together(const Preparation& task, const data::Team& team) {
  const DataConfig& data = task.data;
  std::optional<PreparedSource> source;
  if (Dataset::is_prepared(data.train)) source.emplace(data.train, *task.pool);
  if (team.any(!(source || task.is_text(data.train)) || !can_spill_validation(task))) return false;
  const std::uint64_t digest = source ? source->files->digest() : 0;
  if (!team.agree(digest) || (!source && !data::have_same_files(team, data.train))) return false;
  return std::ranges::all_of(std::array{data.test, data.validation_file}, [&team](const std::string& file) {
    return !team.any(!file.empty() && !Dataset::is_prepared(file)) || data::have_same_files(team, file);
  });
}

DataRecord prepare(const Preparation& task) {
  // The ids and the compression ratio are not known yet, so the prediction has wide margins. Data that fits with any
  // ids needs no budget, and data that will probably exceed it is spilled from its first line on.
  constexpr std::uint64_t kTimesForAnyIds = 64;
  const std::uint64_t times = task.budget.configured_bytes > 0 ? 16 : 3;
  const DataConfig& data = task.data;
  std::uint64_t least = predict_loading_bytes(data.train, true, data.users + data.items);
  if (!data.test.empty()) least += predict_part_bytes(data.test, true);
  const std::uint64_t left = memory_left(task.budget);
  try {
    if (least > left / kTimesForAnyIds && task.is_text(data.train) && can_spill_validation(task))
      return write_directory(task, room_for_building(task), least > left / times);
  } catch (const builder::MemoryShortage& shortage) {
    require_room_without_spilling(task, shortage);
  }
  return write_directory(task, builder::Budget::kUnlimited, false);
}

}  // namespace concerto
