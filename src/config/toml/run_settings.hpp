// The settings of a run as a command line gives them: a configuration file or a data file, flags, and --set.
#pragma once

#include <filesystem>
#include <functional>
#include <string>
#include <vector>

#include "concerto/config/config.hpp"

#include "config/parsing/value_kind.hpp"

namespace concerto::config {

/// A flag that stands for a key, as `--factors 32` stands for model.rank.
struct KeyFlag {
  std::string flag;
  std::string key;
  std::string value;
};

/// Stores the value of a flag in `config`. Throws Error{kBadInput} if its key does not take the value.
void assign_flag(const KeyFlag& flag, Config& config);

struct RunSettings {
  std::string input;                   ///< The path of a configuration file or of the training data. May be empty.
  std::vector<KeyFlag> flags;          ///< Flags that override the file.
  std::vector<std::string> overrides;  ///< Strings "table.key=value" that override the file and the flags.
  /// If set, returns the model.defaults of the run that is resumed, or an empty string. It applies unless the key is
  /// set. The argument has only the given keys.
  std::function<std::string(const Config&)> resumed_defaults{};
};

struct RunConfig {
  Config config;
  std::string file;    ///< The path of the configuration file, or empty if there is none.
  std::string note{};  ///< Says which objective was inferred from the data, if any.
};

/// A local file is a configuration if it is a device or named *.toml. A file of at most `kMostDocumentBytes` is also
/// one if it is valid TOML, or has a line that starts one of Concerto's tables or sets one of its keys. `if_empty` is
/// the answer for a file of nothing but comments.
[[nodiscard]] bool is_configuration(const std::filesystem::path& input, bool if_empty);

/// Combines all settings into one configuration. An input that is not a configuration file becomes `data.train`, which
/// is required for every `use`. If neither `model.objective` nor `data.events` is set, `look` is called to find out
/// what kind of values the data has. `look` may be empty. Throws the same errors as `load_config`.
[[nodiscard]] RunConfig load_run_config(const RunSettings& settings, ConfigUse use = ConfigUse::kTraining,
                                        const std::function<ValueKind(const Config&)>& look = {});

}  // namespace concerto::config
