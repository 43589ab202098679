// A checkpoint on S3 is a pointer to its parts, so renaming it copies nothing.
#include "model/snapshot/remote_snapshots.hpp"

#include <charconv>
#include <set>
#include <string>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "io/storage/remote_directory.hpp"
#include "io/storage/storage.hpp"
#include "model/snapshot/snapshot.hpp"

namespace concerto::snapshots {
namespace {

constexpr const char* kPartsFolder = ".parts";

}  // namespace

std::filesystem::path remote_parts_path(const std::filesystem::path& folder, std::uint64_t run, std::uint64_t turn) {
  return folder / kPartsFolder / fmt::format("{:016x}-{}", run, turn);
}

void move_remote_snapshot(const std::filesystem::path& from, const std::filesystem::path& to) {
  const std::filesystem::path contents = storage::resolve_contents(from);
  if (contents.parent_path().filename() != kPartsFolder) {
    throw Error(ErrorCode::kUnsupported,
                "a checkpoint that another program has uploaded cannot be renamed; remove it from the folder instead",
                from.string());
  }
  storage::link_directory(contents, to);
  if (contents != from) storage::remove_tree(from);
}

void remove_unused_parts(const std::filesystem::path& folder,
                         const std::function<bool(std::uint64_t, std::uint64_t)>& is_chosen) {
  const std::vector<storage::Entry> uploaded = storage::list(folder / kPartsFolder);
  std::set<std::filesystem::path> used;
  for (const SnapshotEntry& entry : list_snapshots(folder))
    used.insert(storage::resolve_contents(entry.path).filename());
  for (const storage::Entry& entry : uploaded) {
    std::uint64_t run = 0;
    std::uint64_t turn = 0;
    const char* const end = entry.name.data() + entry.name.size();
    if (const char* const dash = std::from_chars(entry.name.data(), end, run, 16).ptr; dash != end)
      std::from_chars(dash + 1, end, turn);
    const std::filesystem::path parts = remote_parts_path(folder, run, turn);
    if (parts.filename() == entry.name && !used.contains(entry.name) && is_chosen(run, turn))
      storage::remove_tree(parts);
  }
}

}  // namespace concerto::snapshots
