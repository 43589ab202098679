// The simulation of one protocol, with the bugs that can be planted in it. concerto-sim runs each with every seed.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "planted_node.hpp"

namespace concerto::sim {

struct PlantableBug {
  template <class Bug>
  PlantableBug(Bug bug, std::string words) : plant([bug] { planted_of<Bug> = bug; }), name(std::move(words)) {}
  std::function<void()> plant;
  std::string name;
};

struct ProtocolTrial {
  std::string name;  ///< for --only
  /// What is violated in the run that the seed draws; nothing: all is well.
  std::function<std::optional<std::string>(std::uint64_t seed)> simulate;
  std::vector<PlantableBug> bugs;
};

/// All that have registered.
inline std::vector<ProtocolTrial>& protocol_trials() {
  static std::vector<ProtocolTrial> trials;
  return trials;
}

/// A constant of this type, in the trial's file, registers it.
struct RegisteredTrial {
  explicit RegisteredTrial(ProtocolTrial trial) { protocol_trials().push_back(std::move(trial)); }
};

}  // namespace concerto::sim
