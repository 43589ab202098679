// `concerto serve`, `token`, `audit` and `key`: what they are given. Each throws Error when it cannot do its job.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "app/commands/commands.hpp"
#include "app/commands/job/job.hpp"
#include "app/process/log.hpp"

namespace concerto {

struct ServeArguments {
  std::string source;  ///< a model, or the name of a job
  JobPlace job;
  std::string listen = "127.0.0.1:8080";
  std::string certificate;
  std::string private_key;
  std::string tokens;
  std::vector<std::string> allowed_hosts;
  std::string audit_log;
  std::string exclude;  ///< as in RecommendArguments, like the next five
  std::string items_file;
  std::string exclude_items_file;
  std::uint32_t min_count = 1;
  bool include_seen = false;
  DataConfig files = as_in_training();
  ComputeConfig compute;
  std::string cache;  ///< "1GiB"; empty: a whole model, or that much for a job's users
  std::string snapshots;
  std::string refresh = "1s";
  std::string most_body = "1MiB";
  std::uint32_t most_list = 10'000;
  std::uint32_t most_connections = 1'024;
  std::uint32_t rate = 10'000;
  std::string time_limit = "10s";
  std::string drain_delay;  ///< empty: none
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
  std::string out;  ///< new: a file for the token; empty: it is printed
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
  std::string to;  ///< change: the source of the new key
};
void run_key(const KeyArguments& arguments, Console& console);
/// Of a folder of stored files.
void warn_of_plain_files(const std::string& folder, const Log& log);

}  // namespace concerto
