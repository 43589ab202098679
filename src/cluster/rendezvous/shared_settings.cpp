// See shared_settings.hpp.
#include "cluster/rendezvous/shared_settings.hpp"

#include <chrono>
#include <string_view>

#include "concerto/comm/patient_calls.hpp"
#include "concerto/comm/run_keys.hpp"

namespace concerto {
namespace {

constexpr std::string_view kSettingsKey = "run/ranks/0/settings";

constexpr std::string_view kComparingKey = "run/ranks/0/comparing";

std::chrono::steady_clock::time_point meeting_deadline(const ClusterConfig& cluster) {
  return std::chrono::steady_clock::now() + std::chrono::milliseconds(cluster.meet_limit_ms);
}

}  // namespace

void announce_comparison(Store& store, const ClusterConfig& cluster) {
  (void)write_once(store, std::string(kComparingKey), "the losses", meeting_deadline(cluster));
}

void share_settings(Store& store, const Config& config, bool began_warm) {
  Config shared;
  shared.model = config.model;
  shared.solver = config.solver;
  shared.model.warm_start = began_warm ? "a model" : "";
  (void)write_once(store, std::string(kSettingsKey), config_to_json(shared), meeting_deadline(config.cluster));
}

std::string await_settings(Store& store, const ClusterConfig& cluster, const std::stop_token& stop) {
  std::string settings;
  bool is_comparing = false;
  bool is_over = false;
  const auto is_enough = [&](const StoreEntry& entry) {
    if (entry.key == kSettingsKey) settings = entry.value;
    is_comparing = is_comparing || entry.key == kComparingKey;
    is_over =
        is_over || entry.key == run_keys::kFailure || entry.key.starts_with(std::string(run_keys::kDeaths) + "0/");
    return entry.key == kSettingsKey || entry.key == run_keys::kFailure;
  };
  while (follow_until(store, std::string(run_keys::kAll), meeting_deadline(cluster), is_enough, stop)) {
    if (!settings.empty() || !is_comparing || is_over || stop.stop_requested()) break;
  }
  return settings;
}

}  // namespace concerto
