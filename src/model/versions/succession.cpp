// Fences off a lost writer of a model, and completes its work.
#include "model/versions/succession.hpp"

#include <algorithm>
#include <string>
#include <system_error>
#include <vector>

#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"

#include "data/partition.hpp"
#include "io/folder.hpp"
#include "io/lock_file.hpp"
#include "io/storage/storage.hpp"
#include "model/adjustments.hpp"
#include "model/metadata.hpp"
#include "model/model_reader.hpp"
#include "model/version_files.hpp"

namespace concerto {
namespace {

namespace fs = std::filesystem;

/// Returns true if `read` returns the rows of `table`. Rows of a partial table may have been lost and recomputed since
/// they were stored, so one equal row that is not zero is enough. A worker may also have no such row to compare.
bool has_same_rows(const RowReader& read, const FactorTable& table) {
  bool has_other_row = false;
  for (const RowRange rows : cut_batches(table.rows(), table.stride() * sizeof(float))) {
    for (const RowRange held : rows_within(table.held(), rows)) {
      const FactorTable batch = read(rows);
      for (RowIndex row = held.begin; row < held.end; ++row) {
        const RowIndex place = row - rows.begin;
        const bool is_same =
            batch.bias(place) == table.bias(row) && std::ranges::equal(batch.row(place), table.row(row));
        if (table.is_partial() ? is_same && table.row(row).front() != 0.0F : !is_same) return is_same;
        has_other_row = has_other_row || !is_same;
      }
    }
  }
  return !has_other_row;
}

/// Returns true if the model stored at `place` equals `model`. Users that are read on demand are not compared. Of
/// partial items, the unadjusted factors are compared, because the others depend on the number of workers.
bool is_stored_at(const Model& model, const fs::path& place) {
  try {
    const bool is_spread = model.items.is_partial();
    const Model there = load_model_without_factors(place, SeenPart::kNone,
                                                   is_spread ? WhichFactors::kUnadjusted : WhichFactors::kAdjusted);
    // The text is compared, because invalid UTF-8 in a path has been replaced in the stored model.
    return json_line(provenance_json(there.trained)) == json_line(provenance_json(model.trained)) &&
           there.users.shape() == model.users.shape() && there.items.shape() == model.items.shape() &&
           has_same_rows(there.read_items, is_spread ? trained_items(model) : model.items) &&
           (model.read_users || has_same_rows(there.read_users, model.users));
  } catch (const Error&) {
    return false;
  }
}

/// Removes `turn`, the lock file of a lost writer, and the temporary files that this writer had staged to replace the
/// path `guarded`. `guarded` may be empty.
void break_lost_lock(const fs::path& turn, const fs::path& guarded, std::chrono::milliseconds patience) {
  std::error_code ignored;
  if (stays_locked(turn, patience)) {
    if (!guarded.empty()) revoke_staged_for(guarded, {});
    fs::remove(turn, ignored);
  } else if (fs::exists(turn, ignored)) {
    const LockFile of_the_dead(turn);  // Takes the dead writer's lock. The destructor removes the file.
    if (!guarded.empty()) remove_abandoned(guarded);
  }
}

}  // namespace

void revoke_staged(const fs::path& staged) {
  // Rename first, so that the creator cannot move a half-removed directory into place. Temporary names end in digits,
  // so with "0" appended the path is still recognized as a temporary.
  const fs::path revoked = staged.string() + "0";
  std::error_code error;
  fs::rename(staged, revoked, error);
  if (error && error != std::errc::no_such_file_or_directory) {
    throw Error(ErrorCode::kIo, "cannot take over this path from the lost worker: " + error.message(), staged.string());
  }
  fs::remove_all(revoked, error);
}

void revoke_staged_for(const fs::path& target, std::chrono::milliseconds patience) {
  // Object stores have no temporaries, and a late upload is still a complete file.
  if (storage::is_remote(target)) return;
  const fs::path real = model::resolved_path(fs::absolute(target));
  // The prefix that `StagedFile` and `StagedDirectory` use.
  const std::string prefix = "." + real.filename().string() + ".tmp-";
  std::vector<fs::path> found;
  std::error_code ignored;
  for (const fs::directory_entry& entry : fs::directory_iterator(real.parent_path(), ignored)) {
    const std::string name = entry.path().filename().string();
    if (name.starts_with(prefix) && name.find_first_not_of("0123456789", prefix.size()) == std::string::npos) {
      found.push_back(entry.path());
    }
  }
  for (const fs::path& staged : found) {
    // Waits for a live writer to finish. If it does, there is nothing left to revoke.
    (void)stays_locked(staged, patience);
    revoke_staged(staged);
  }
}

void fence_model_writers(const ModelTarget& target, std::chrono::milliseconds patience) {
  const fs::path& directory = target.directory;
  // Adding the first version replaces the whole directory, so a lost writer may have left a staged copy of it.
  break_lost_lock(model::replacement_lock_path(directory), target.tag.empty() ? fs::path() : directory, patience);
  break_lost_lock(model::version_lock_path(directory), directory / model::kCurrentVersionFile, patience);
}

bool is_in_place(const Model& model, const ModelTarget& target) {
  return is_stored_at(model, target.becomes_current ? target.directory : target.reference());
}

bool complete_if_placed(const Model& model, const ModelTarget& target) {
  if (!is_stored_at(model, target.reference())) return false;
  sync_directory(model_folder(target.reference()) / "..");
  if (target.tag.empty()) return true;
  sync_directory(target.directory);
  if (target.becomes_current) use_version(target.directory, target.tag);
  return true;
}

}  // namespace concerto
