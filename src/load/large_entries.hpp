// Reads a text file into the rows of a model when the file and its ids may not fit in memory.
#pragma once

#include <filesystem>
#include <functional>

#include "concerto/model/model.hpp"

#include "load/entry_files.hpp"

namespace concerto {

/// Returns true if the file should be spilled to disk. The estimate assumes that it has no more users than `users`.
[[nodiscard]] bool is_large_text(const std::filesystem::path& path, const IdMap& users, const FileRules& rules);

/// Does the work of `load_with_id_maps` through a prepared directory in the system's temporary directory, and leaves
/// `HeldOut::visits` empty. Besides the result, it needs only as much memory as `prepare`.
[[nodiscard]] HeldOut load_large_text(const std::filesystem::path& path, const IdMap& users, const IdMap& items,
                                      const FileRules& rules, ThreadPool& pool);

/// Works like `load_large_text`, but ignores values and keeps users that the model does not know. `check` receives the
/// pairs of the known users and items, as `map_pairs_to_rows` would return them. The result equals that of
/// `with_unknown_users`.
[[nodiscard]] UserItems load_large_pairs(const std::filesystem::path& path, const IdMap& users, const IdMap& items,
                                         const FileRules& rules, ThreadPool& pool,
                                         const std::function<void(const HeldOut&)>& check);

}  // namespace concerto
