// The arguments and entry points of `concerto checkpoint list|show|verify|rollback`. Each action returns the exit
// status or throws Error.
#pragma once

#include <string>

#include "cli/process/log.hpp"

namespace concerto {

struct SnapshotArguments {
  std::string folder;
  std::string name;  ///< The name or number of a checkpoint.
  bool is_json = false;
  std::string audit_log{};  ///< The audit log in which a rollback is recorded, or empty.
};
[[nodiscard]] int run_snapshot_list(const SnapshotArguments& arguments, Console& console);
/// Describes the named checkpoint, or by default the one that --resume would use.
[[nodiscard]] int run_snapshot_show(const SnapshotArguments& arguments, Console& console);
/// Verifies the named checkpoint, or by default all of them. Returns 2 if one is corrupt.
[[nodiscard]] int run_snapshot_verify(const SnapshotArguments& arguments, Console& console);
[[nodiscard]] int run_snapshot_rollback(const SnapshotArguments& arguments, Console& console);

}  // namespace concerto
