// The launcher's command line.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <ostream>
#include <string>
#include <vector>

#include "comm/job_environment.hpp"
#include "monitor/metrics_server.hpp"

namespace concerto {

struct LauncherOptions {
  std::optional<std::uint32_t> nodes;
  std::optional<std::uint32_t> node_rank;
  std::optional<std::string> rendezvous;  ///< "HOST:PORT", or "etcd://HOST:PORT[,HOST:PORT...]"
  StoreFiles store_files;                 ///< of etcd; absolute paths
  bool is_trusted_fabric = false;
  std::optional<std::uint32_t> ranks_per_node;
  std::string job;
  std::string devices = "auto";  ///< "auto", "none" or a list
  std::string bind = "auto";     ///< "auto", "none"
  std::string log_folder;
  std::uint32_t log_size_mib = 64;  ///< 0: any
  std::string join_file;
  std::chrono::milliseconds join_limit{300'000};
  std::optional<std::chrono::milliseconds> lost_after;  ///< nothing: by the size of the job
  std::chrono::milliseconds store_silence{60'000};
  std::chrono::milliseconds grace{10'000};
  bool is_grace_given = false;
  std::chrono::milliseconds time_limit{0};
  bool fails_on_sigterm = false;
  bool leaves_on_sigterm = false;
  bool is_dry_run = false;
  std::optional<std::uint32_t> max_restarts;  ///< these three: nothing where they are not given
  std::optional<Rank> min_ranks;
  std::optional<Rank> max_ranks;
  bool joins = false;
  bool has_coordinator = false;
  bool dies_with_parent = false;
  std::string control_file;
  monitor::MetricsOptions metrics;
  std::optional<std::uint32_t> certificate_life_s;
  std::vector<std::string> command;  ///< the program to run and its arguments, never empty
};

/// Whether launchers and ranks meet in etcd rather than in the first launcher.
[[nodiscard]] inline bool is_etcd(const std::string& rendezvous) {
  return rendezvous.starts_with("etcd://");
}

/// Nothing where help, the version or a token was asked for, which is then written to `out`. Error{kBadInput} with one
/// line for what is wrong.
[[nodiscard]] std::optional<LauncherOptions> parse_options(const std::vector<std::string>& words, std::ostream& out);

}  // namespace concerto
