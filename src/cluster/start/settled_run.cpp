// Writes a run's final settings to the store, and reads them for a joining worker (see settled_run.hpp).
#include "cluster/start/settled_run.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

#include <fmt/format.h>
#include <unistd.h>

#include "concerto/base/at_rest_key.hpp"

#include "base/checksum.hpp"
#include "base/codec/record.hpp"
#include "cluster/membership/run_records.hpp"
#include "comm/patient_calls.hpp"
#include "comm/run_keys.hpp"

namespace concerto {
namespace {

std::string final_settings_key(Rank rank) {
  return fmt::format("details/{}/settled", rank);
}

std::chrono::steady_clock::time_point store_call_deadline(const ClusterConfig& cluster) {
  return std::chrono::steady_clock::now() + std::chrono::milliseconds(cluster.meet_limit_ms);
}

template <class Call>
auto call_store_or_throw(const ClusterConfig& cluster, const char* doing, const Call& call) {
  auto result = repeat_until(store_call_deadline(cluster), call);
  if (!result) throw Error(ErrorCode::kIo, result.failure().message, std::string("rendezvous store, ") + doing);
  return std::move(result).value();
}

/// Returns the records once they have the membership view `epoch` or a failure, or after cluster.meet_limit_ms.
RunRecords await_records(Store& store, std::size_t epoch, const ClusterConfig& cluster, const std::stop_token& stop) {
  const auto is_enough = [key = run_keys::roster(static_cast<std::uint32_t>(epoch))](const StoreEntry& entry) {
    return entry.key == key || entry.key == run_keys::kFailure;
  };
  (void)follow_until(store, std::string(run_keys::kAll), store_call_deadline(cluster), is_enough, stop);
  if (stop.stop_requested()) throw Error(ErrorCode::kCancelled, "stopped before this worker joined");
  RunRecords records;
  records.take(call_store_or_throw(cluster, "looking up the run", [&] { return store.list(run_keys::kAll); }));
  return records;
}

}  // namespace

RankFacts facts_of_worker(const JobEnvironment& job, const JobStore& meeting_place, const Config& config,
                          Engine& engine) {
  RankFacts facts;
  facts.version = CONCERTO_VERSION;
  facts.world_size = job.world_size;
  Config compared = config;  // Compare the key's id, because machines may store it at different paths.
  const SharedKey key = AtRestKey::held_or_read(compared.security.at_rest_key);
  compared.security.at_rest_key = key ? "the key " + checksum_text(key->id()) : "";
  facts.config_json = comparable_config(config_to_json(compared));
  facts.place = place_of_this_process(config.cluster);
  find_way_to_store(facts.place, config.cluster, job.store.empty() ? config.cluster.store : job.store);
  facts.place.authority = meeting_place.own_authority();
  facts.why_not_gpu = engine.why_not_gpu();
  find_device(facts.place, config.cluster, engine.backend().name() == "cuda");
  facts.process = static_cast<std::uint64_t>(getpid());
  facts.incarnation = job.incarnation;
  return facts;
}

void record_final_settings(Store& store, Rank rank, const ClusterConfig& cluster, const FinalRunSettings& run) {
  RecordEncoder record;
  record(run.settings, facts_to_json(run.facts), run.choices);
  (void)call_store_or_throw(cluster, "recording the settings",
                            [&] { return store.put(final_settings_key(rank), record.text()); });
}

bool replaces_loading_founder(Store& store, const JobEnvironment& job, const ClusterConfig& cluster,
                              const std::stop_token& stop) {
  if (job.incarnation == 1) return false;
  const RunRecords records = await_records(store, 1, cluster, stop);
  const std::vector<Roster>& rosters = records.rosters();
  return !rosters.empty() && rosters.back().is_first_start() && rosters.front().index_of(job.rank) &&
         rosters.front().members.size() == job.world_size;
}

std::optional<FinalRunSettings> await_final_settings(Store& store, const ClusterConfig& cluster,
                                                     const std::stop_token& stop) {
  for (std::size_t known = 0;;) {
    const RunRecords records = await_records(store, known + 1, cluster, stop);
    const std::vector<Roster>& rosters = records.rosters();
    if (rosters.empty() || records.failure()) return std::nullopt;
    known = rosters.size();
    const auto begun = std::ranges::find(rosters, RunStage::kTraining, &Roster::stage);
    if (begun == rosters.end()) continue;
    const std::string key = final_settings_key(begun->members.front().rank);
    const auto entry = call_store_or_throw(cluster, "reading the settings", [&] { return store.get(key); });
    if (!entry) return std::nullopt;  // The run uses a different version of Concerto.
    RecordDecoder record(entry->value);
    std::string settings;
    std::string facts;
    std::string choices;
    record(settings, facts, choices);
    record.require_whole("settings of the run");
    return FinalRunSettings{settings, parse_facts(facts), choices, parse_origin(begun->note).founder,
                            static_cast<Rank>(rosters.front().members.size())};
  }
}

}  // namespace concerto
