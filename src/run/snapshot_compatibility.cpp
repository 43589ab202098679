// Compares a checkpoint with a run (see snapshot_compatibility.hpp).
#include "run/snapshot_compatibility.hpp"

#include <algorithm>
#include <array>
#include <atomic>
#include <cstddef>
#include <map>
#include <span>
#include <utility>
#include <vector>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "concerto/base/error.hpp"

#include "base/checksum.hpp"
#include "base/json_text.hpp"
#include "data/partition.hpp"

namespace concerto {
namespace {

std::uint64_t sum_of_row_digests(const CompressedRows& rows, const LocalRows& numbers, std::uint64_t salt,
                                 ThreadPool& pool) {
  std::atomic<std::uint64_t> all = 0;
  pool.parallel_for(rows.rows, 1024, [&](std::size_t begin, std::size_t end, unsigned) {
    std::uint64_t sum = 0;
    for (auto r = static_cast<RowIndex>(begin); r < end; ++r) {
      if (rows.count(r) == 0) continue;
      const std::array<std::uint64_t, 4> row = {salt, numbers.global(r), checksum(std::as_bytes(rows.row_columns(r))),
                                                rows.values.empty() ? 0 : checksum(std::as_bytes(rows.row_values(r)))};
      sum += checksum(std::as_bytes(std::span(row)));
    }
    all += sum;
  });
  return all;
}

bool affects_training_state(const std::string& key, const Config& config) {
  // These two keys matter only with early stopping, because they affect how the best score was measured.
  if (key == "evaluate.clip" || key == "model.repeats") return config.solver.stop_after > 0;
  if (key == "solver.epochs" || key == "solver.tolerance" || key == "solver.refit" || key == "model.warm_start")
    return false;
  if (key == "model.calibrate" || key.starts_with("model.cold_") || key == "model.trend" || key == "model.recency")
    return false;
  if (key.starts_with("model.repeat_") || key == "model.bestseller_weight") return false;
  if (key == "model.init_stddev") return std::ranges::count(config.unnamed, key) == 0;
  // Ignore these two keys, because the settings that they determine are compared individually.
  if (key == "model.defaults" || key == "model.auto") return false;
  return key.starts_with("model.") || key.starts_with("solver.");
}

}  // namespace

std::vector<std::string> differing_settings(const Snapshot& snapshot, const Config& config) {
  std::map<std::string, std::pair<std::string, std::string>> values;
  // A key that was added after the checkpoint was written counts as having its default value.
  for (const auto& [key, value] : json_leaves(config_to_json(Config{}), "configuration")) values[key].first = value;
  for (const auto& [key, value] : json_leaves(snapshot.head.config, snapshot.path.string())) values[key].first = value;
  for (const auto& [key, value] : json_leaves(config_to_json(config), "configuration")) values[key].second = value;
  const auto shown = [](const std::string& value) { return value.empty() || value == "null" ? "not set" : value; };
  std::vector<std::string> found;
  for (const auto& [key, both] : values) {
    // A feature file may move or grow, because the mapping from features to factors is fitted again.
    const bool has_other_features =
        key.ends_with("_features") && (shown(both.first) == shown("")) != (shown(both.second) == shown(""));
    if (!has_other_features && (shown(both.first) == shown(both.second) || !affects_training_state(key, config)))
      continue;
    found.push_back(fmt::format("{} was {} and is now {}", key, shown(both.first), shown(both.second)));
  }
  return found;
}

void check_snapshot_folder_use(const OutputConfig& output, bool resumes) {
  if (resumes && output.snapshots.empty()) {
    throw Error(ErrorCode::kBadInput,
                "output.checkpoints is not set; set it to the directory of the checkpoints to resume from", "--resume");
  }
  if (resumes || output.snapshots.empty() ||
      std::ranges::all_of(list_snapshots(output.snapshots), &SnapshotEntry::is_set_aside))
    return;
  throw Error(ErrorCode::kBadInput,
              output.snapshots +
                  " contains checkpoints of an earlier run; pass --resume to continue that run, or remove the "
                  "directory or choose another one to start over; --auto-resume decides this by itself",
              "output.checkpoints");
}

std::uint64_t digest_of_users(const CompressedRows& train, const HeldOut* validation, const LocalRows& numbers,
                              ThreadPool& pool) {
  return sum_of_row_digests(train, numbers, 0, pool) +
         (validation != nullptr ? sum_of_row_digests(validation->known.view(), numbers, 1, pool) : 0);
}

std::string describe_training_data(const Dataset& train, EntryIndex validation_entries, std::uint64_t digest) {
  return fmt::format("{} users, {} items, {} entries{}, digest {}", train.lengths(Side::kUsers).rows,
                     train.lengths(Side::kItems).rows, train.entries(),
                     validation_entries > 0 ? fmt::format(", {} for validation", validation_entries) : "",
                     checksum_text(digest));
}

std::string describe_training_data(const Dataset& train, const SharedHeldOut& validation, ThreadPool& pool) {
  const RowLengths users = train.lengths(Side::kUsers);
  const std::uint64_t bytes_of_user = sizeof(EntryIndex) * (1 + train.entries() / std::max<RowIndex>(users.rows, 1));
  std::uint64_t digest = 0;
  for (const RowRange rows : cut_batches(users.rows, bytes_of_user)) {
    const LocalRows numbers(std::vector{rows});
    const std::optional<HeldOut> held_out =
        validation.is_there() ? std::optional(validation.of_users(numbers.ranges(), false, numbers)) : std::nullopt;
    digest += digest_of_users(train.local_rows(Side::kUsers, numbers.ranges()).view(), held_out ? &*held_out : nullptr,
                              numbers, pool);
  }
  return describe_training_data(train, validation.facts().entries(), digest);
}

void require_compatible_snapshot(const Snapshot& snapshot, const std::string& data, const Config& config) {
  std::vector<std::string> found = differing_settings(snapshot, config);
  if (snapshot.head.data != data) {
    found.insert(found.begin(), fmt::format("the data was ({}) and is now ({})", snapshot.head.data, data));
    if (!config.data.event_store.empty()) found.front() += ", perhaps because events were erased or pruned";
  }
  if (!found.empty()) {
    throw Error(ErrorCode::kBadInput,
                fmt::format("the checkpoint does not match this run: {}; restore the original data and settings, or "
                            "remove {} to start over",
                            fmt::join(found, "; "), config.output.snapshots),
                snapshot.path.string());
  }
  if (snapshot.head.epoch <= config.solver.epochs) return;
  throw Error(ErrorCode::kBadInput,
              fmt::format("the checkpoint is at epoch {}, but solver.epochs is {}; increase solver.epochs, or select "
                          "an earlier checkpoint with `concerto checkpoint rollback`",
                          snapshot.head.epoch, config.solver.epochs),
              snapshot.path.string());
}

}  // namespace concerto
