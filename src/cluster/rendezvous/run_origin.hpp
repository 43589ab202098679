// What the members of a run agreed on at its start, and a joining worker must learn. It is stored in `Roster::note`.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "cluster/control/dial.hpp"

namespace concerto {

struct SnapshotOrigin {
  std::uint64_t run = 0;          ///< The `SnapshotFolder::run()` of the run's first coordinator.
  std::string data{};             ///< Identifies the training data (see `SnapshotHead::data`).
  std::int64_t began = 0;         ///< The start time in seconds since 1970.
  std::uint64_t last_number = 0;  ///< The highest checkpoint number in the folder when the run resumed, or 0.
  std::string resumed_from{};     ///< The checkpoint that the run resumed from, or empty.
  std::uint32_t resumed_epoch = 0;
  bool operator==(const SnapshotOrigin&) const = default;
};

/// Facts about the rank 0 that began the run.
struct FounderOrigin {
  double began = 0.0;           ///< The start time of that worker's process in seconds since 1970.
  double load_seconds = 0.0;    ///< The time that the worker took to load the data, for the report.
  std::string model{};          ///< The worker's `model_address()`.
  std::uint32_t warm_rank = 0;  ///< The number of factors of the warm start model, or 0 if there is none.
  bool has_biases = false;
  std::optional<std::uint64_t> replaced_digest{};  ///< A digest of `output.model`, if the run started from that model.
  double gpu_link = 0.0;                           ///< The `gpu_link_speed()` for which the layout was chosen.
  bool operator==(const FounderOrigin&) const = default;
};

/// The consistency settings that `concerto job` needs, since it has no access to the configuration.
struct LevelControlOrigin {
  std::string control{};
  std::string placement{};
  DialSetting setting{};  ///< The setting before any change.
  bool operator==(const LevelControlOrigin&) const = default;
};

struct RunOrigin {
  double mean = 0.0;  ///< The mean rating of the objective.
  SnapshotOrigin snapshots{};
  FounderOrigin founder{};
  double training_began = 0.0;  ///< When training first began, in seconds since 1970.
  LevelControlOrigin level_control{};
  /// Whether the job is partitioned only because some initial worker lacks the memory for the replicated layout.
  std::uint32_t thrift = 0;  ///< The most `Thrift` that any initial worker needs.
  /// With fewer workers, some initial worker would lack the memory for its part of the job.
  std::uint32_t least_workers = 1;
  std::uint32_t refit_epochs = 0;  ///< Positive once the run has begun its refit.
  bool has_left_gpu = false;       ///< Whether some worker has fallen back to the CPU.
  bool operator==(const RunOrigin&) const = default;
};

/// Returns "HOST:PATH" for this process's `output.model`, truncated to fit into `Roster::note`.
[[nodiscard]] std::string model_address(const std::string& model);

/// Encodes the origin in about 400 bytes.
[[nodiscard]] std::string encode_origin(const RunOrigin& origin);
/// Parses the output of `encode_origin`. Throws Error{kCorrupt} if the bytes are malformed.
[[nodiscard]] RunOrigin parse_origin(std::string_view bytes);

}  // namespace concerto
