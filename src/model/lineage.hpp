// Prevents a model that was derived from a stored one from overwriting the changes of another writer.
//
// A model remembers the checksum of the manifest at each path that it was read from or written to. Before a derived
// model replaces one of them, the writer compares the checksums under the directory's lock. No lock is held between
// reading and writing, so a process that is killed or suspended in between blocks no other.
#pragma once

#include <cstdint>
#include <filesystem>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>

namespace concerto {

/// The manifest checksums that a model remembers. This class is thread-safe.
class Lineage {
 public:
  using Digests = std::map<std::string, std::uint64_t>;  ///< Manifest checksums by absolute directory.
  struct State {
    Digests digests;
    bool is_derived = false;  ///< If false, the model is a copy or was trained from scratch, and may replace any model.
  };

  /// Returns the lineage of a model that is computed from another. `parent` may be null.
  [[nodiscard]] static std::shared_ptr<Lineage> derived_from(const std::shared_ptr<Lineage>& parent);

  [[nodiscard]] State state() const;
  void assign(State state);
  [[nodiscard]] std::optional<std::uint64_t> digest_at(const std::filesystem::path& directory) const;
  void record_digest(const std::filesystem::path& directory, std::uint64_t digest);
  /// Records the checksum of the current model in the directory of `reference` (MODEL or MODEL@NAME). Records nothing
  /// if there is no model or its manifest is damaged.
  void record_current_digest(const std::filesystem::path& reference);
  /// Throws Error{kIo} with `ErrorReason::kSuperseded` if the model is derived and the model in `directory` has been
  /// replaced by another since its checksum was recorded.
  void require_current(const std::filesystem::path& directory) const;

 private:
  mutable std::mutex mutex_;
  State state_;
};

}  // namespace concerto
