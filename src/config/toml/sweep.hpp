// A sweep: which runs `concerto bench` compares, as its TOML file says. Plain structs, units in names; src/config reads
// TOML into them. docs/comparing-levels.md documents the file.
#pragma once

#include <cstdint>
#include <filesystem>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "data/synth/synth.hpp"

namespace concerto {

/// For SweepLimit::against: in each repeat the fastest level that has no control and no leases.
inline constexpr std::string_view kBestFixed = "best-fixed";

/// What the time to the target must be at most, as a multiple of another level's in the same repeat.
struct SweepLimit {
  std::string level;
  double at_most = 1.0;
  std::optional<double> aim;  ///< what is hoped for
  std::string against{};      ///< a level, or kBestFixed; empty: the baseline
};

/// Of every connection among ranks and each of its directions.
struct SweepNetwork {
  double delay_ms = 0.0;   ///< one way
  double jitter_ms = 0.0;  ///< besides, uniform from 0 to this
  double rate_mbit = 0.0;  ///< 0: any
  /// The baseline computes so many times as long as its bytes take: the runner finds emulation.pace for it, whatever
  /// the machine. 0: the pace is that of the settings.
  double compute_to_bytes = 0.0;

  /// Another network from a moment on, until the next phase. What its file does not name is as above.
  struct Phase {
    double from_seconds = 0.0;  ///< since training began
    double delay_ms = 0.0;
    double jitter_ms = 0.0;
    double rate_mbit = 0.0;
  };
  std::vector<Phase> phases{};  ///< by rising time; before the first, the fields above hold
};

/// One way to run a case.
struct SweepLevel {
  std::string name;
  std::vector<std::string> settings;  ///< "table.key=value", after the case's
};

/// Levels compared on the same work.
struct SweepCase {
  std::string name;
  std::string title;  ///< by default the name
  std::string about;
  std::uint32_t ranks = 4;
  std::vector<std::string> settings;  ///< after the sweep's
  std::string baseline = "strong";    ///< the level that the others are held against
  std::vector<SweepLimit> limits;
  std::optional<SweepNetwork> network;
  std::vector<SweepLevel> levels;  ///< its own, or the sweep's
  /// The runner finds the emulation.pace at which a rank that is not slow computes so long in an epoch of the baseline:
  /// phases then meet the same epochs on every machine. 0: the pace is that of the settings.
  double epoch_seconds = 0.0;
};

struct Sweep {
  std::string name;
  std::string about;
  std::uint32_t repeats = 5;
  double target_within = 0.001;       ///< of the baseline's final metric, as a share of it
  std::string train;                  ///< the configuration of each run; relative to the working directory
  std::vector<std::string> settings;  ///< of every run
  std::vector<SweepCase> cases;
  std::optional<SynthOptions> generate{};  ///< If this is set, the benchmark generates its training and test sets.
};

/// Whether a setting is of a key that the runner decides itself: output.model, output.report, output.versions,
/// evaluate.every, and with a network where ranks listen and are reached.
[[nodiscard]] bool is_decided_by_runner(const std::string& setting, bool has_network);

/// Reads a sweep file. Every problem is Error{kBadInput} naming file and line and, for an unknown key, case or level,
/// the nearest known one. Names of cases, and of the levels of a case, are distinct and can be those of folders;
/// baselines and limits name levels of their case; settings name keys of the configuration that the runner does not
/// decide, but what they say is judged where the configuration is read. If `train` exists only relative to the folder
/// of `file`, the result refers to that file.
[[nodiscard]] Sweep load_sweep(const std::filesystem::path& file);

/// The same from text; `name` stands for the file in messages.
[[nodiscard]] Sweep parse_sweep(std::string_view text, std::string_view name);

}  // namespace concerto
