// The table of the settings that each solver supports. It drives the rejection of unsupported settings, the warnings
// about settings without effect, the table in the manual, and the test of setting combinations.
#pragma once

#include <algorithm>
#include <array>
#include <string_view>

#include "model/losses.hpp"
#include "train/trainer.hpp"

namespace concerto {

struct SolverInfo {
  SolverKind kind;
  std::string_view loss;
  std::string_view key;  ///< The solver is selected by setting this key to `name`.
  std::string_view name;
};

/// The solvers, in the order of `SolverKind`. They are the columns of `kSupportTable`.
inline constexpr std::array kSolverTable{SolverInfo{SolverKind::kAls, "squared", "solver.kind", "als"},
                                         SolverInfo{SolverKind::kSubspace, "squared", "solver.kind", "subspace"},
                                         SolverInfo{SolverKind::kSgd, "squared", "solver.kind", "sgd"},
                                         SolverInfo{SolverKind::kSoftmax, "softmax", "model.loss", "softmax"}};

enum class Support : std::uint8_t {
  kNo,  ///< The setting is rejected. This is the default for a solver that a table row omits.
  kYes,
  kOnGpu,     ///< On a CPU, the setting is ignored with a warning.
  kWithBf16,  ///< On a CPU that does not multiply in bf16, the setting is ignored with a warning.
  kIgnored,   ///< The setting is ignored with a warning.
};

struct SettingSupport {
  std::string_view key;
  std::array<Support, kSolverTable.size()> by_solver;
  std::string_view value{};  ///< If this is not empty, the row applies only to this value of the key.

  [[nodiscard]] constexpr Support for_solver(SolverKind solver) const {
    return by_solver.at(static_cast<std::size_t>(solver));
  }
};

/// `supports()` returns true for the settings that are not listed.
inline constexpr auto kSupportTable = [] {
  using enum Support;
  return std::to_array<SettingSupport>({
      {"model.objective", {kYes, kYes, kYes, kNo}, "explicit"},
      {"model.objective", {kYes, kYes, kNo, kYes}, "implicit"},
      {"model.regularization", {kYes, kYes, kYes, kNo}},
      {"model.regularization_exponent", {kYes, kYes, kYes, kNo}},
      {"model.unobserved_weight", {kYes, kYes, kNo, kNo}},
      {"model.alpha", {kYes, kYes, kNo, kNo}},
      {"model.confidence", {kYes, kYes, kNo, kNo}},
      {"model.init_stddev", {kYes, kYes, kYes, kNo}},
      {"model.nonnegative", {kYes, kNo, kYes, kNo}},
      {"model.feature_strength", {kYes, kIgnored, kIgnored, kIgnored}},
      {"model.temperature", {kNo, kNo, kNo, kYes}},
      {"model.balance", {kNo, kNo, kNo, kYes}},
      {"model.popularity", {kNo, kNo, kNo, kYes}},
      {"solver.kind", {kYes, kYes, kYes, kNo}},
      {"solver.inner", {kYes, kIgnored, kIgnored, kNo}},
      {"solver.cg_steps", {kYes, kIgnored, kIgnored, kNo}},
      {"solver.cg_tolerance", {kYes, kNo, kNo, kNo}},
      {"solver.tolerance", {kYes, kIgnored, kIgnored, kNo}},
      {"solver.momentum", {kYes, kNo, kNo, kNo}},
      {"solver.accelerate", {kYes, kNo, kNo, kNo}},
      {"solver.slice", {kIgnored, kYes, kIgnored, kNo}},
      {"solver.learning_rate", {kIgnored, kIgnored, kYes, kNo}},
      {"solver.decay", {kIgnored, kIgnored, kYes, kNo}},
      {"solver.value_scale", {kIgnored, kIgnored, kYes, kNo}},
      {"solver.negatives", {kNo, kNo, kNo, kYes}},
      {"compute.gather", {kYes, kOnGpu, kIgnored, kWithBf16}, "bf16"},
      {"replication.collective", {kYes, kNo, kNo, kYes}, "grams"},
  });
}();

[[nodiscard]] constexpr bool supports(SolverKind solver, std::string_view key, std::string_view value = {}) {
  return std::ranges::all_of(kSupportTable, [&](const SettingSupport& row) {
    return row.key != key || row.value != value || row.for_solver(solver) == Support::kYes;
  });
}

/// Returns whether the solver regularizes rows toward a linear map of their side features.
[[nodiscard]] constexpr bool takes_priors(SolverKind solver) {
  return supports(solver, "model.feature_strength");
}

/// Returns the solver that these values of model.loss and solver.kind select.
[[nodiscard]] constexpr const SolverInfo& solver_named(std::string_view loss, std::string_view kind) {
  const std::string_view known = loss_named(loss).name;
  for (const SolverInfo& solver : kSolverTable) {
    if (solver.loss == known && solver.name == kind) return solver;
  }
  return *std::ranges::find(kSolverTable, known, &SolverInfo::loss);
}

}  // namespace concerto
