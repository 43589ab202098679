// Implements `concerto checkpoint list|show|verify|rollback`. All actions except rollback are safe while a run writes
// to the directory.
#include "cli/commands/models/snapshot.hpp"

#include <algorithm>
#include <ctime>
#include <filesystem>
#include <optional>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

#include <fmt/chrono.h>
#include <fmt/format.h>
#include <fmt/ranges.h>

#include "concerto/base/error.hpp"
#include "concerto/model/model.hpp"

#include "base/checksum.hpp"
#include "base/json_text.hpp"
#include "base/thread_pool.hpp"
#include "cli/output/summary.hpp"
#include "comm/audit/audit_log.hpp"
#include "io/storage/remote_directory.hpp"
#include "io/storage/storage.hpp"
#include "machine/memory.hpp"
#include "model/snapshot/snapshot.hpp"

namespace concerto {
namespace {

struct InspectedSnapshot {
  SnapshotEntry entry;
  std::optional<Snapshot> snapshot{};  ///< Unset if the manifest is invalid or a file has the wrong length.
  std::string damage{};
};

/// Returns the checkpoint that the arguments name, or all checkpoints if they name none.
std::vector<SnapshotEntry> chosen_snapshots(const SnapshotArguments& arguments) {
  const std::filesystem::path folder = arguments.folder;
  if (!storage::is_folder(folder)) {
    throw Error(ErrorCode::kBadInput,
                "not a directory; pass the checkpoint directory that is set in output.checkpoints", arguments.folder);
  }
  if (storage::is_present(storage::resolve_contents(folder) / "manifest.bin")) {
    throw Error(ErrorCode::kBadInput,
                "the path is a single checkpoint; pass its parent directory, followed by the checkpoint's name",
                arguments.folder);
  }
  if (arguments.name.empty()) return list_snapshots(folder);
  return {find_snapshot(folder, arguments.name)};
}

/// Reads the manifests of the selected checkpoints. If `pool` is not null, also verifies all their data. Checkpoints
/// that a run deletes in the meantime are skipped.
std::vector<InspectedSnapshot> inspect_snapshots(const SnapshotArguments& arguments, ThreadPool* pool) {
  std::vector<InspectedSnapshot> all;
  for (const SnapshotEntry& entry : chosen_snapshots(arguments)) {
    InspectedSnapshot seen{entry};
    try {
      seen.snapshot = read_snapshot(entry.path);
      if (pool != nullptr) load_snapshot(*seen.snapshot, {}, *pool);
    } catch (const Error& error) {
      if (error.code() == ErrorCode::kBadInput) throw;  // The encryption key is missing.
      std::error_code unknown;
      if (storage::is_remote(entry.path) ? !storage::is_present(entry.path)
                                         : !std::filesystem::exists(entry.path, unknown) && !unknown)
        continue;
      seen.damage = error.what();
    }
    all.push_back(std::move(seen));
  }
  return all;
}

std::string snapshot_time(const Snapshot& snapshot) {
  return fmt::format("{:%Y-%m-%dT%H:%M:%SZ}", fmt::gmtime(std::time_t{snapshot.finished}));
}

std::string snapshot_json_fields(const InspectedSnapshot& seen) {
  std::string text =
      fmt::format(R"("name":"{}","number":{},"set_aside":{},"damage":{})", seen.entry.name, seen.entry.number,
                  seen.entry.is_set_aside, seen.damage.empty() ? "null" : json_quote(seen.damage));
  if (const auto& one = seen.snapshot) {
    text += fmt::format(R"(,"epoch":{},"finished":"{}","run":"{}","ranks":{},"parts":{},"bytes":{})", one->head.epoch,
                        snapshot_time(*one), checksum_text(one->run), one->head.ranks, one->parts.size(), one->bytes());
  }
  return text;
}

/// Returns the checkpoint that --resume would use, or null. It is the first one that is not corrupt and was not set
/// aside, as by a rollback.
const InspectedSnapshot* find_resume_snapshot(const std::vector<InspectedSnapshot>& all) {
  const auto found = std::ranges::find_if(
      all, [](const InspectedSnapshot& one) { return one.damage.empty() && !one.entry.is_set_aside; });
  return found == all.end() ? nullptr : &*found;
}

void print_snapshots_json(std::ostream& out, const std::vector<InspectedSnapshot>& all, bool are_all) {
  std::vector<std::string> objects;
  objects.reserve(all.size());
  for (const InspectedSnapshot& seen : all) objects.push_back("{" + snapshot_json_fields(seen) + "}");
  out << fmt::format(R"({{"snapshots":[{}])", fmt::join(objects, ","));
  const InspectedSnapshot* const resumed = find_resume_snapshot(all);
  if (are_all) out << R"(,"resume":)" << (resumed != nullptr ? json_quote(resumed->entry.name) : "null");
  out << "}\n";
}

void print_snapshot_table(std::ostream& out, const std::vector<InspectedSnapshot>& all) {
  out << fmt::format("{:<22}{:<22}{:>7}{:>12}\n", "checkpoint", "finished", "workers", "size");
  for (const InspectedSnapshot& seen : all) {
    out << fmt::format("{:<22}", seen.entry.name);
    if (const auto& one = seen.snapshot) {
      out << fmt::format("{:<22}{:>7}{:>12}", snapshot_time(*one), one->head.ranks, bytes_text(one->bytes()));
    } else {
      out << "corrupt: " << seen.damage;
    }
    if (seen.entry.is_set_aside) out << "  set aside";
    if (&seen == find_resume_snapshot(all)) out << "  used by --resume";
    out << '\n';
  }
}

/// Returns the blocks of one matrix in row order, each with the worker that wrote it.
std::vector<std::pair<Rank, SnapshotBlock>> snapshot_blocks(const Snapshot& snapshot, const SnapshotTable& table) {
  std::vector<std::pair<Rank, SnapshotBlock>> blocks;
  for (const StoredPart& part : snapshot.parts) {
    for (const StoredBlock& stored : part.blocks) {
      if (stored.block.table == table.name) blocks.emplace_back(part.writer, stored.block);
    }
  }
  std::ranges::sort(blocks, {}, [](const auto& one) { return one.second.rows.begin; });
  return blocks;
}

std::string snapshot_tables_json(const Snapshot& snapshot) {
  std::vector<std::string> tables;
  for (const SnapshotTable& table : snapshot.head.tables) {
    std::string blocks;
    for (const auto& [writer, block] : snapshot_blocks(snapshot, table)) {
      blocks += fmt::format(R"({}{{"begin":{},"end":{},"term":{},"serial":{},"clock":{},"writer":{}}})",
                            blocks.empty() ? "" : ",", block.rows.begin, block.rows.end, block.term, block.serial,
                            block.clock, writer);
    }
    tables.push_back(fmt::format(R"({{"name":{},"rows":{},"width":{},"blocks":[{}]}})", json_quote(table.name),
                                 table.rows, table.width, blocks));
  }
  return fmt::format("[{}]", fmt::join(tables, ","));
}

void print_snapshot(std::ostream& out, const Snapshot& snapshot) {
  print_row(out, "checkpoint", snapshot.path.string());
  print_row(out, "epoch", std::to_string(snapshot.head.epoch));
  print_row(out, "finished", snapshot_time(snapshot));
  print_row(out, "run", checksum_text(snapshot.run));
  print_row(out, "workers", fmt::format("{}, of which {} wrote a part", snapshot.head.ranks, snapshot.parts.size()));
  print_row(out, "size", bytes_text(snapshot.bytes()));
  print_row(out, "data", snapshot.head.data);
  out << fmt::format("\n{:<20}{:>12}{:>8}{:>8}  clocks\n", "matrix", "rows", "width", "blocks");
  for (const SnapshotTable& table : snapshot.head.tables) {
    const auto blocks = snapshot_blocks(snapshot, table);
    out << fmt::format("{:<20}{:>12}{:>8}{:>8}", table.name, table.rows, table.width, blocks.size());
    const auto ends = std::ranges::minmax_element(blocks, {}, [](const auto& one) { return one.second.clock; });
    if (!blocks.empty()) out << fmt::format("  {} to {}", ends.min->second.clock, ends.max->second.clock);
    out << '\n';
  }
}

}  // namespace

int run_snapshot_list(const SnapshotArguments& arguments, Console& console) {
  const std::vector<InspectedSnapshot> all = inspect_snapshots(arguments, nullptr);
  if (arguments.is_json) {
    print_snapshots_json(console.out, all, true);
  } else if (all.empty()) {
    console.out << arguments.folder << " contains no checkpoints\n";
  } else {
    print_snapshot_table(console.out, all);
  }
  console.out << std::flush;
  return 0;
}

int run_snapshot_show(const SnapshotArguments& arguments, Console& console) {
  const std::vector<InspectedSnapshot> all = inspect_snapshots(arguments, nullptr);
  if (all.empty()) throw Error(ErrorCode::kBadInput, "the directory contains no checkpoints", arguments.folder);
  const InspectedSnapshot* const resumed = find_resume_snapshot(all);
  const InspectedSnapshot& seen = resumed != nullptr ? *resumed : all.front();
  if (!seen.snapshot) throw Error(ErrorCode::kCorrupt, seen.damage);
  const SnapshotHead& head = seen.snapshot->head;
  const std::string config = StoredConfig(head.config, seen.entry.path.string()).json();
  if (arguments.is_json) {
    console.out << fmt::format(R"({{{},"data":{},"tables":{},"config":{}}})", snapshot_json_fields(seen),
                               json_quote(head.data), snapshot_tables_json(*seen.snapshot), config)
                << '\n';
  } else {
    print_snapshot(console.out, *seen.snapshot);
    console.out << "\nconfiguration\n";
    for (const auto& [name, value] : json_leaves(config, "configuration")) print_setting(console.out, name, value);
  }
  console.out << std::flush;
  return 0;
}

int run_snapshot_verify(const SnapshotArguments& arguments, Console& console) {
  ThreadPool pool;
  const std::vector<InspectedSnapshot> all = inspect_snapshots(arguments, &pool);
  if (all.empty()) throw Error(ErrorCode::kBadInput, "the directory contains no checkpoints", arguments.folder);
  if (arguments.is_json) {
    print_snapshots_json(console.out, all, arguments.name.empty());
  } else {
    for (const InspectedSnapshot& seen : all) {
      console.out << fmt::format("{:<22}{}\n", seen.entry.name,
                                 seen.damage.empty() ? "intact" : "corrupt: " + seen.damage);
    }
  }
  console.out << std::flush;
  const bool are_whole = std::ranges::all_of(all, [](const InspectedSnapshot& one) { return one.damage.empty(); });
  return are_whole ? 0 : exit_status(ErrorCode::kCorrupt);
}

int run_snapshot_rollback(const SnapshotArguments& arguments, Console& console) {
  if (arguments.name.empty())
    throw Error(ErrorCode::kBadInput, "must not be empty; `concerto checkpoint list` shows the names", "NAME");
  const std::string name = chosen_snapshots(arguments).front().name;
  ThreadPool pool;
  std::optional<AuditLog> audit;
  if (!arguments.audit_log.empty())
    audit.emplace(arguments.audit_log, "snapshot rollback", arguments.folder, console.log);
  std::vector<std::string> set_aside = roll_back_snapshots(arguments.folder, name, pool);
  if (audit)
    audit->add({"rollback", "snapshot rollback", fmt::format("{} is rolled back to {}", arguments.folder, name)});
  console.begin_summary();
  if (arguments.is_json) {
    std::ranges::transform(set_aside, set_aside.begin(), json_quote);
    console.out << fmt::format(R"({{"resume":"{}","set_aside":[{}]}})", name, fmt::join(set_aside, ",")) << '\n';
  } else {
    console.out << fmt::format("`concerto train --resume` will resume from {}\n", name);
    if (!set_aside.empty())
      console.out << fmt::format("newer checkpoints were set aside, not deleted: {}\n", fmt::join(set_aside, ", "));
  }
  console.out << std::flush;
  return 0;
}

}  // namespace concerto
