// Without a shared folder, a machine keeps only two copies' worth of the prepared data: the parts of its own workers
// and those of one other machine. The workers read the other parts from each other.
//
// When a machine is lost, the next one in the order of PartHomes::keepers_of copies its parts. A worker that finds no
// copy of a part prepares all the data again.
#pragma once

#include <filesystem>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "concerto/base/log.hpp"
#include "concerto/comm/channel.hpp"
#include "concerto/comm/ports.hpp"
#include "concerto/node/roster.hpp"

#include "data/prepared/parts/part_files.hpp"
#include "data/team/team.hpp"

namespace concerto {

/// How a worker reaches the others.
struct WorkerLinks {
  Identity self;
  std::function<std::unique_ptr<Network>()> make_network;
  std::string host;  ///< Where it may listen. It is empty if the job has no port to spare.
  std::optional<PortRange> ports;
  std::chrono::milliseconds patience{};  ///< How long a member of the job may take to answer.
};

/// It is thread-safe after `open`.
class PartService {
 public:
  /// Returns a directory that has all files whole.
  using PrepareAll = std::function<std::filesystem::path()>;

  /// `directory` is the job's prepared directory on this machine, which need not exist yet.
  PartService(std::filesystem::path directory, WorkerLinks links, PrepareAll prepare_all, Log log);
  ~PartService();
  PartService(const PartService&) = delete;
  PartService& operator=(const PartService&) = delete;

  /// All members call this together. Returns false, and serves nothing, unless all of them can listen. Otherwise a
  /// home stores their addresses beside its directory.
  [[nodiscard]] bool listen(const data::Team& team, bool is_home);
  /// Whether the directory depends on workers that have called `listen`.
  [[nodiscard]] static bool needs_workers(const std::filesystem::path& directory);

  /// Must be called when the directory exists, and before the next two.
  void open(prepared::PartTable table, SharedKey key);
  /// See prepared::ReadElsewhere.
  void read(const prepared::FileRange& range, std::uint64_t first, std::uint64_t offset, std::span<std::byte> bytes);
  /// Tells who is still in the job. It does not block.
  void follow(const Roster& roster);

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace concerto
