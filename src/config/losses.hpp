// The keys that belong to one of the two losses of implicit feedback.
#pragma once

#include <array>
#include <span>
#include <string_view>

namespace concerto::config {

inline constexpr std::array<std::string_view, 4> kSoftmaxKeys{"model.temperature", "model.balance", "model.popularity",
                                                              "solver.negatives"};
inline constexpr std::array<std::string_view, 16> kSquaredKeys{"model.regularization",
                                                               "model.regularization_exponent",
                                                               "model.unobserved_weight",
                                                               "model.alpha",
                                                               "model.confidence",
                                                               "model.init_stddev",
                                                               "solver.kind",
                                                               "solver.inner",
                                                               "solver.cg_steps",
                                                               "solver.cg_tolerance",
                                                               "solver.slice",
                                                               "solver.momentum",
                                                               "solver.accelerate",
                                                               "solver.learning_rate",
                                                               "solver.decay",
                                                               "solver.value_scale"};

/// The keys that have no meaning under this value of model.loss.
[[nodiscard]] constexpr std::span<const std::string_view> keys_foreign_to(std::string_view loss) noexcept {
  if (loss == "auto") return {};
  return loss == "softmax" ? std::span<const std::string_view>(kSquaredKeys) : kSoftmaxKeys;
}

}  // namespace concerto::config
