// The properties of each loss that matter outside its solver.
#pragma once

#include <algorithm>
#include <array>
#include <span>
#include <string_view>

#include "concerto/model/objective.hpp"

namespace concerto {

struct LossParameter {
  const char* name;  ///< The parameter's name in a manifest, and its key in the `[model]` table.
  double Objective::*member;
};

struct LossInfo {
  std::string_view name;  ///< The value of model.loss.
  /// The parameters that a model stores in addition to those of the squared loss.
  std::span<const LossParameter> parameters{};
  std::string_view stabilizing_key;  ///< Raising this setting prevents divergence.
  std::uint32_t min_factors = 1;
  /// The number of trailing factors that have a special meaning. If it is positive, the other factors of a trained row
  /// form a unit vector.
  std::uint32_t reserved_factors = 0;
  bool is_annealed = false;  ///< The loss changes over the planned epochs, so only finished runs can be compared.
  bool is_sampled = false;   ///< Rows depend on random samples, which differ slightly between backends.
  bool accepts_dislikes = false;
  bool explanations_add_up = false;
};

inline constexpr std::array kSoftmaxParameters{LossParameter{"temperature", &Objective::temperature},
                                               LossParameter{"balance", &Objective::balance},
                                               LossParameter{"popularity", &Objective::popularity}};

/// The first loss is the default.
inline constexpr std::array kLossTable{LossInfo{.name = "squared",
                                                .stabilizing_key = "model.regularization",
                                                .accepts_dislikes = true,
                                                .explanations_add_up = true},
                                       LossInfo{.name = "softmax",
                                                .parameters = kSoftmaxParameters,
                                                .stabilizing_key = "model.temperature",
                                                .min_factors = 3,
                                                .reserved_factors = 1,
                                                .is_annealed = true,
                                                .is_sampled = true}};

/// The names of the objectives in a manifest.
inline constexpr std::array<std::pair<ObjectiveKind, std::string_view>, 4> kObjectiveNames{
    {{ObjectiveKind::kExplicit, "explicit"},
     {ObjectiveKind::kImplicitUnobserved, "implicit_unobserved"},
     {ObjectiveKind::kImplicitAlpha, "implicit_alpha"},
     {ObjectiveKind::kImplicitSoftmax, "implicit_softmax"}}};

/// Returns the loss called `name`, or the default loss if `kLossTable` has no such name, as for "auto".
[[nodiscard]] constexpr const LossInfo& loss_named(std::string_view name) noexcept {
  const auto* const found = std::ranges::find(kLossTable, name, &LossInfo::name);
  return found == kLossTable.end() ? kLossTable.front() : *found;
}

[[nodiscard]] constexpr const LossInfo& loss_of(const Objective& objective) noexcept {
  return loss_named(objective.is_softmax() ? "softmax" : "squared");
}

}  // namespace concerto
