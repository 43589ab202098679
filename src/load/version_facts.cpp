// Describes and compares model versions, using only their manifests and ids.
#include "load/version_facts.hpp"

#include <algorithm>

#include "concerto/base/error.hpp"
#include "concerto/model/model.hpp"
#include "concerto/model/versions.hpp"

#include "io/storage/listing_cache.hpp"
#include "machine/memory.hpp"

namespace concerto {
namespace {

namespace fs = std::filesystem;

VersionFacts facts_of_version(const fs::path& folder) {
  const std::string manifest = read_manifest(folder);
  return {.name = folder.filename().string(),
          .bytes = predict_model_bytes(folder),
          .problem = {},
          .trained_json = json_object(manifest, "/trained"),
          .metrics_json = json_object(manifest, "/metrics"),
          .config_json = json_object(manifest, "/config")};
}

ExclusiveIds ids_only_in(const IdMap& ids, const IdMap& other, std::uint32_t most) {
  ExclusiveIds only;
  for (const RowIndex row : ids.row_order()) {
    if (!ids.is_used(row)) continue;
    const std::optional<RowIndex> there = other.find(ids, row);
    if (there && other.is_used(*there)) continue;
    if (++only.count <= most) only.first.push_back(ids.text(row));
  }
  return only;
}

IdChanges id_changes(const fs::path& from, const fs::path& to, Side side, std::uint32_t most) {
  const IdMap before = load_model_ids(from, side);
  const IdMap after = load_model_ids(to, side);
  IdChanges changes{0, ids_only_in(after, before, most), ids_only_in(before, after, most)};
  changes.kept = after.used() - changes.gained.count;
  return changes;
}

}  // namespace

VersionList list_versions(const fs::path& directory) {
  const storage::ListingCache listings;
  VersionList list;
  try {
    list.current = current_version(directory);
  } catch (const Error& error) {
    if (error.code() != ErrorCode::kCorrupt) throw;
    list.problem = error.what();
  }
  for (const std::string& name : version_names(directory)) {
    try {
      list.versions.push_back(facts_of_version(version_folder(directory, name)));
    } catch (const Error& error) {
      storage::forget_listings();
      const bool was_removed = std::ranges::count(version_names(directory), name) == 0;
      if (!was_removed) list.versions.push_back({.name = name, .problem = error.what()});
    }
  }
  std::ranges::sort(list.versions, {}, [](const VersionFacts& one) {
    return json_string_at(one.trained_json, "/at").value_or("") + " " + one.name;
  });
  return list;
}

VersionDifference compare_versions(const fs::path& directory, const std::string& from, const std::string& to,
                                   std::uint32_t most_ids) {
  const fs::path from_folder = version_folder(directory, from);
  const fs::path to_folder = version_folder(directory, to);
  const VersionFacts before = facts_of_version(from_folder);
  const VersionFacts after = facts_of_version(to_folder);
  VersionDifference difference{before.name,
                               after.name,
                               json_changes(before.config_json, after.config_json),
                               json_changes(before.trained_json, after.trained_json),
                               json_changes(before.metrics_json, after.metrics_json),
                               id_changes(from_folder, to_folder, Side::kUsers, most_ids),
                               id_changes(from_folder, to_folder, Side::kItems, most_ids)};
  std::erase_if(difference.settings, [](const JsonChange& one) { return one.name == "output.tag"; });
  return difference;
}

}  // namespace concerto
