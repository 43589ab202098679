// The arguments and entry points of `concerto serve`, `token`, `audit` and `key`. Each command throws Error on failure.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "cli/commands/commands.hpp"
#include "cli/commands/job/job.hpp"
#include "cli/process/log.hpp"

namespace concerto {

struct ServeArguments {
  std::string source;  ///< The path of a model, or the name of a job.
  JobLocation job;
  std::string listen = "127.0.0.1:8080";
  std::string certificate;
  std::string private_key;
  std::string tokens;
  std::vector<std::string> allowed_hosts;
  std::string audit_log;
  /// This and the next five fields mean the same as the corresponding options of `concerto recommend`.
  std::string exclude;
  std::string items_file;
  std::string exclude_items_file;
  std::uint32_t min_count = 1;
  bool include_seen = false;
  DataConfig files = as_in_training();
  ComputeConfig compute;
  /// The memory for factors, such as "1GiB". If it is empty, a model is loaded completely, and a job's user factors get
  /// 1 GiB.
  std::string cache;
  std::string snapshots;
  std::string refresh = "1s";
  std::string max_body = "1MiB";
  std::uint32_t max_list_length = 10'000;
  std::uint32_t max_connections = 1'024;
  std::uint32_t rate = 10'000;
  std::string time_limit = "10s";
  std::string drain_delay;  ///< How long to keep serving after SIGTERM. Empty means no delay.
  CatalogArguments catalog;
  double overlap = 1.0;
  std::string event_store;
  std::string event_cache = "32MiB";
  std::string at_rest_key;
};
void run_serve(const ServeArguments& arguments, Console& console);

struct TokenArguments {
  std::string action;
  std::string file;
  std::string name;
  std::string role = "reader";
  std::string expires = "90 days";
  std::string out;  ///< For `token new`, the file to write the token to, or empty to print it.
};
void run_token(const TokenArguments& arguments, Console& console);

struct AuditArguments {
  std::string action;
  std::string log;
  std::vector<std::string> reports;
};
void run_audit(const AuditArguments& arguments, Console& console);

struct KeyArguments {
  std::string action;
  std::vector<std::string> paths;
  std::string to;  ///< For `key change`, where to read the new key from.
};
void run_key(const KeyArguments& arguments, Console& console);
/// Logs a warning if a model, prepared or checkpoint directory contains unencrypted files.
void warn_of_unencrypted_files(const std::string& folder, const Log& log);

}  // namespace concerto
