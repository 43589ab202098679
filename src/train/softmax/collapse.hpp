// Detecting a collapsed softmax model. With a balance above 1, the loss also falls if all items move away from all
// users. If that force wins, the items crowd around one direction and the ranking is lost.
#pragma once

#include <cstdint>
#include <string>

#include "concerto/model/factors.hpp"
#include "concerto/model/objective.hpp"

namespace concerto {

struct Collapse {
  enum class Degree : std::uint8_t { kNone, kPartial, kComplete };
  Degree degree = Degree::kNone;
  std::string advice;
};

[[nodiscard]] Collapse collapse_of(const FactorTable& items, const Objective& objective);

}  // namespace concerto
