// The settings that the workers finalize while they load the data, and how a worker that starts later obtains them.
#pragma once

#include <optional>
#include <stop_token>
#include <string>

#include "concerto/config/config.hpp"

#include "cluster/rendezvous/job_store.hpp"
#include "cluster/rendezvous/rendezvous.hpp"
#include "cluster/rendezvous/run_origin.hpp"
#include "comm/store.hpp"
#include "machine/engine.hpp"

namespace concerto {

/// Returns what this worker tells the others about itself, except for its data.
[[nodiscard]] RankFacts facts_of_worker(const JobEnvironment& job, const JobStore& meeting_place, const Config& config,
                                        Engine& engine);

struct FinalRunSettings {
  std::string settings;  ///< The result of `TrainingSetup::shared_settings`.
  RankFacts facts;       ///< The first worker's facts, with its final configuration and its data.
  std::string choices;   ///< The encoded results of the trials of model.auto, for the report.
  FounderOrigin founder{};
  Rank founders = 1;
};

/// Writes `run` to the store. The coordinator calls this before training begins. Throws Error{kIo} if the store does
/// not answer.
void record_final_settings(Store& store, Rank rank, const ClusterConfig& cluster, const FinalRunSettings& run);

/// Returns whether this joining worker replaces an initial worker in a run that is still loading.
[[nodiscard]] bool replaces_loading_founder(Store& store, const JobEnvironment& job, const ClusterConfig& cluster,
                                            const std::stop_token& stop);

/// Waits for as long as the run is loading, and returns its settings. Returns nullopt if there is no run, or it has
/// failed or recorded no settings, which the attempt to join then reports. Throws Error{kCancelled} if a stop is
/// requested.
[[nodiscard]] std::optional<FinalRunSettings> await_final_settings(Store& store, const ClusterConfig& cluster,
                                                                   const std::stop_token& stop);

}  // namespace concerto
