// Fencing off a lost writer, and completing its work (see succession.hpp).
#include "concerto/model/succession.hpp"

#include <algorithm>
#include <string>
#include <system_error>
#include <vector>

#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"
#include "concerto/base/folder.hpp"
#include "concerto/base/lock_file.hpp"
#include "concerto/base/lock_probe.hpp"
#include "concerto/data/partition.hpp"

#include "base/storage/storage.hpp"
#include "model/version_files.hpp"

namespace concerto {
namespace {

namespace fs = std::filesystem;

/// Compares the held rows of `table` among `rows` with `batch`, which has just `rows`.
bool has_same_rows(const FactorTable& batch, RowRange rows, const FactorTable& table) {
  for (const RowRange held : rows_within(table.held(), rows)) {
    for (RowIndex row = held.begin; row < held.end; ++row) {
      const RowIndex place = row - rows.begin;
      if (batch.bias(place) != table.bias(row) || !std::ranges::equal(batch.row(place), table.row(row))) return false;
    }
  }
  return true;
}

/// Users that are read on demand may have been lost and computed again since. Equal items then have to do.
bool stands_at(const Model& model, const fs::path& place) {
  try {
    const Model there = load_model_lazily(place, SeenPart::kNone);
    const auto is_same = [&](RowRange rows) { return has_same_rows(user_rows(there, rows), rows, model.users); };
    return there.trained_json == model.trained_json && there.users.shape() == model.users.shape() &&
           there.items.shape() == model.items.shape() &&
           has_same_rows(there.items, {0, there.items.rows()}, model.items) &&
           (model.read_users || std::ranges::all_of(user_batches(there), is_same));
  } catch (const Error&) {
    return false;
  }
}

/// `guarded`: what the holder of the turn stages; empty: nothing.
void end_lost_turn(const fs::path& turn, const fs::path& guarded, std::chrono::milliseconds patience) {
  std::error_code ignored;
  if (stays_locked(turn, patience)) {
    if (!guarded.empty()) revoke_staged_for(guarded, {});
    fs::remove(turn, ignored);
  } else if (fs::exists(turn, ignored)) {
    const LockFile of_the_dead(turn);  // removed with this
    if (!guarded.empty()) remove_abandoned(guarded);
  }
}

}  // namespace

void revoke_staged(const fs::path& staged) {
  // Renamed first, or its maker might put in place what is half removed. With one more digit it is still temporary.
  const fs::path revoked = staged.string() + "0";
  std::error_code error;
  fs::rename(staged, revoked, error);
  if (error && error != std::errc::no_such_file_or_directory) {
    throw Error(ErrorCode::kIo, "cannot take over this path from the lost worker: " + error.message(), staged.string());
  }
  fs::remove_all(revoked, error);
}

void revoke_staged_for(const fs::path& target, std::chrono::milliseconds patience) {
  if (storage::is_remote(target)) return;  // nothing is staged there, and a late upload is complete
  const fs::path real = model::real_place(fs::absolute(target));
  const std::string prefix = "." + real.filename().string() + ".tmp-";  // as StagedFile and StagedDirectory name them
  std::vector<fs::path> found;
  std::error_code ignored;
  for (const fs::directory_entry& entry : fs::directory_iterator(real.parent_path(), ignored)) {
    const std::string name = entry.path().filename().string();
    if (name.starts_with(prefix) && name.find_first_not_of("0123456789", prefix.size()) == std::string::npos) {
      found.push_back(entry.path());
    }
  }
  for (const fs::path& staged : found) {
    (void)stays_locked(staged, patience);  // a living writer leaves nothing to revoke
    revoke_staged(staged);
  }
}

void fence_model_writers(const ModelTarget& target, std::chrono::milliseconds patience) {
  const fs::path& directory = target.directory;
  // The first version stages the directory that is to hold versions.
  end_lost_turn(model::file_of_turn_to_replace(directory), target.tag.empty() ? fs::path() : directory, patience);
  end_lost_turn(model::file_of_turn_to_change(directory), directory / model::kPointerName, patience);
}

bool is_in_place(const Model& model, const ModelTarget& target) {
  return stands_at(model, target.becomes_current ? target.directory : target.reference());
}

bool complete_if_placed(const Model& model, const ModelTarget& target) {
  if (!stands_at(model, target.reference())) return false;
  sync_directory(model_folder(target.reference()) / "..");
  if (target.tag.empty()) return true;
  sync_directory(target.directory);
  if (target.becomes_current) use_version(target.directory, target.tag);
  return true;
}

}  // namespace concerto
