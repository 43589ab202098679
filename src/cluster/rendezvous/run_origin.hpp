// What the members of a run have settled at its start, and a rank that joins must be told: the note of its rosters.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "concerto/node/dial.hpp"

namespace concerto {

struct SnapshotOrigin {
  std::uint64_t run = 0;          ///< SnapshotFolder::run() of the first term
  std::string data{};             ///< SnapshotHead::data
  std::int64_t began = 0;         ///< seconds since 1970
  std::uint64_t last_number = 0;  ///< in the folder then
  std::string resumed_from{};     ///< empty: the run began at the beginning
  std::uint32_t resumed_epoch = 0;
  bool operator==(const SnapshotOrigin&) const = default;
};

/// Of the rank 0 that began the run.
struct FounderOrigin {
  double began = 0.0;           ///< its process, in seconds since 1970
  double load_seconds = 0.0;    ///< as the report has them
  std::string model{};          ///< model_address() there
  std::uint32_t warm_rank = 0;  ///< of the model that it started from; 0: none
  bool has_biases = false;
  std::optional<std::uint64_t> replaced_digest{};  ///< Identifies output.model if the run started from it.
  double gpu_link = 0.0;                           ///< The layout was chosen for this gpu_link_speed().
  bool operator==(const FounderOrigin&) const = default;
};

/// What an operator, who has no configuration, is told of the dial.
struct DialOrigin {
  std::string control{};
  std::string placement{};
  DialSetting setting{};  ///< before any change
  bool operator==(const DialOrigin&) const = default;
};

struct RunOrigin {
  double mean = 0.0;                ///< of the objective
  std::uint32_t epochs_before = 0;  ///< in the state that it began with, or was last rolled back to
  std::string data_facts{};         ///< for ShardedTrainer::take_facts
  SnapshotOrigin snapshots{};
  FounderOrigin founder{};
  bool measures_epochs = false;  ///< of an asynchronous run, from its start: ranks may differ in which keys they name
  double training_began = 0.0;   ///< for the first time, in seconds since 1970
  DialOrigin dial{};
  bool lacks_memory = false;        ///< Some founder has no room for the replicated layout.
  std::uint32_t least_workers = 1;  ///< With fewer, some founder has no room for its share.
  std::uint32_t refit_epochs = 0;   ///< Positive once the run has begun its refit.
  bool has_left_gpu = false;        ///< See RankedInputs.
  bool operator==(const RunOrigin&) const = default;
};

/// "HOST:PATH" of this process's output.model, cut to what a roster's note has room for.
[[nodiscard]] std::string model_address(const std::string& model);

/// Some 400 bytes.
[[nodiscard]] std::string encode_origin(const RunOrigin& origin);
/// Error{kCorrupt} for other bytes.
[[nodiscard]] RunOrigin parse_origin(std::string_view bytes);

}  // namespace concerto
