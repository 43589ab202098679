// Looks up the settings of a configuration in the table of what each solver supports.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "concerto/config/config.hpp"

#include "train/solvers/support.hpp"

namespace concerto::config {

[[nodiscard]] inline const SolverInfo& solver_of(const Config& config) {
  return solver_named(config.model.loss, config.solver.kind);
}

/// Returns the keys that no solver of a loss accepts. There are none for "auto".
[[nodiscard]] std::vector<std::string_view> keys_unsupported_by(std::string_view loss);

/// Returns true if `config` uses the setting in `row`: the key has `row.value` or, if that is empty, any non-default
/// value.
[[nodiscard]] bool is_in_use(const SettingSupport& row, Config config);

/// Returns the settings that select a solver which supports the setting in `row`, such as `solver.kind = "als" or
/// "sgd"`.
[[nodiscard]] std::string solvers_that_support(const SettingSupport& row);

}  // namespace concerto::config
