// `concerto snapshot list|show|verify|rollback`: what they are given. Each returns the exit status or throws Error.
#pragma once

#include <string>

#include "app/process/log.hpp"

namespace concerto {

struct SnapshotArguments {
  std::string folder;
  std::string name;  ///< of a snapshot, or its number
  bool is_json = false;
  std::string audit_log{};  ///< rollback
};
[[nodiscard]] int run_snapshot_list(const SnapshotArguments& arguments, Console& console);
/// Without a name: the one that `list` marks.
[[nodiscard]] int run_snapshot_show(const SnapshotArguments& arguments, Console& console);
/// Without a name: all. 2 where one is damaged.
[[nodiscard]] int run_snapshot_verify(const SnapshotArguments& arguments, Console& console);
[[nodiscard]] int run_snapshot_rollback(const SnapshotArguments& arguments, Console& console);

}  // namespace concerto
