// See shared_settings.hpp.
#include "cluster/rendezvous/shared_settings.hpp"

#include <chrono>
#include <string_view>

#include "concerto/comm/patient_calls.hpp"
#include "concerto/comm/run_keys.hpp"

namespace concerto {
namespace {

constexpr std::string_view kSettingsKey = "run/ranks/0/settings";

}  // namespace

void share_settings(Store& store, const Config& config) {
  Config shared;
  shared.model = config.model;
  shared.solver = config.solver;
  shared.model.warm_start.clear();
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::milliseconds(config.cluster.meet_limit_ms);
  (void)write_once(store, std::string(kSettingsKey), config_to_json(shared), deadline);
}

std::string await_settings(Store& store, const ClusterConfig& cluster, const std::stop_token& stop) {
  std::string settings;
  const auto is_enough = [&](const StoreEntry& entry) {
    if (entry.key == kSettingsKey) settings = entry.value;
    return entry.key == kSettingsKey || entry.key == run_keys::kFailure;
  };
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::milliseconds(cluster.meet_limit_ms);
  (void)follow_until(store, std::string(run_keys::kAll), deadline, is_enough, stop);
  return settings;
}

}  // namespace concerto
