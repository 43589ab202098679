// Serves parts of the prepared data to other workers, and reads missing parts from them. Without a shared folder, each
// part is normally stored on only two machines, so a machine has the parts of its own workers and those of one other
// machine.
//
// When a machine is lost, the next one in the order of `PartHomes::homes_in_copy_order` copies its parts. A worker that
// finds no copy of a part prepares all the data again.
#pragma once

#include <filesystem>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "concerto/base/log.hpp"

#include "base/team.hpp"
#include "cluster/membership/roster.hpp"
#include "comm/channel.hpp"
#include "comm/ports.hpp"
#include "data/prepared/part_files.hpp"

namespace concerto {

/// How a worker reaches the others.
struct WorkerLinks {
  Identity self;
  std::function<std::unique_ptr<Network>()> make_network;
  std::string host;  ///< The address at which this worker may listen, or empty if the job has no port to spare.
  std::optional<PortRange> ports;
  std::chrono::milliseconds timeout{};  ///< How long a member of the job may take to answer.
};

/// This class is thread-safe after `open`.
class PartService {
 public:
  /// Prepares all the data again, and returns a directory that has the complete files.
  using PrepareAll = std::function<std::filesystem::path()>;

  virtual ~PartService() = default;

  [[nodiscard]] virtual const std::filesystem::path& directory() const = 0;
  /// Starts serving. All members call this together. Returns false, and serves nothing, unless all of them can listen.
  /// On success, each worker with `is_home` (one per directory) stores all addresses beside its directory.
  [[nodiscard]] virtual bool listen(const data::Team& team, bool is_home) = 0;
  /// Returns whether some of the directory's data must be fetched from workers that have called `listen`.
  [[nodiscard]] static bool needs_remote_parts(const std::filesystem::path& directory);

  /// Call this once the directory exists, and before `read` and `update_peers`.
  virtual void open(prepared::PartTable table, SharedKey key) = 0;
  /// Reads bytes of a range that is not stored on this machine (see `prepared::RemoteRangeReader`).
  virtual void read(const prepared::FileRange& range, std::uint64_t first, std::uint64_t offset,
                    std::span<std::byte> bytes) = 0;
  /// Updates which workers are still in the job. Does not block.
  virtual void update_peers(const Roster& roster) = 0;
};

/// `directory` is the job's prepared directory on this machine, which need not exist yet.
[[nodiscard]] std::shared_ptr<PartService> make_part_service(std::filesystem::path directory, WorkerLinks links,
                                                             PartService::PrepareAll prepare_all, Log log);

}  // namespace concerto
