// How the ranks of a job meet: each says who and what it is in the store, waits for the others, and all compare. What
// would give a wrong model or a hang later is one clear error here.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "cluster/rendezvous/fabric.hpp"
#include "comm/job_environment.hpp"
#include "comm/store.hpp"
#include "load/training_data.hpp"

namespace concerto {

/// What must be the same on all ranks, and what is good to know of each.
struct RankFacts {
  std::string version;
  std::string command = "train";
  Rank world_size = 1;
  std::string config_json;     ///< in full, without what may differ from machine to machine
  std::vector<DataPart> data;  ///< the training part first; empty until the worker has loaded it
  RankPlace place;
  std::uint64_t process = 0;
  Incarnation incarnation = 1;
  Rank capacity = 0;          ///< all ranks of the run are below that of rank 0
  std::string why_not_gpu{};  ///< as Engine::why_not_gpu
  friend bool operator==(const RankFacts&, const RankFacts&) = default;
};

/// Key of a rank's facts in the store.
[[nodiscard]] std::string facts_key(Rank rank);
[[nodiscard]] std::string facts_to_json(const RankFacts& facts);
/// Error{kCorrupt} for what facts_to_json did not write.
[[nodiscard]] RankFacts parse_facts(const std::string& text);

/// Publishes `mine` under this rank's name and waits until every rank has, at most for `limit`. Returns the facts by
/// rank. Errors: the store's (kIo); another living process has this rank's name, ranks that differ in world size,
/// version, configuration or data (kBadInput, naming both ranks and what differs); ranks that did not come.
[[nodiscard]] std::vector<RankFacts> meet(Store& store, const JobEnvironment& job, const RankFacts& mine,
                                          std::chrono::milliseconds limit);

/// The facts of the `count` ranks that have met, for one that comes later. Errors as of meet(): the store's, and what
/// differs between them and `mine`.
[[nodiscard]] std::vector<RankFacts> meet_founders(Store& store, Rank count, Rank rank, const RankFacts& mine,
                                                   std::chrono::milliseconds limit);

/// Publishes `mine` as those of a life that asks to join. Errors as of meet(): the store's, and a name that is taken.
void apply_to_join(Store& store, const JobEnvironment& job, const RankFacts& mine, std::chrono::milliseconds limit);

/// What that life has published, with a digest for its configuration; nothing where it has not. Error{kIo, kCorrupt}.
[[nodiscard]] std::optional<RankFacts> read_facts(Store& store, Rank rank, Incarnation life);

/// Throws the first difference, if any, between the ranks' facts (see meet).
void require_alike(const std::vector<RankFacts>& ranks);
/// The same for a worker that joins later.
void require_like_founder(const RankFacts& founder, Rank rank, RankFacts joiner);

/// Returns a warning if some of these workers use a GPU and others do not, and otherwise nothing. It names the workers
/// that use the CPU, with their reasons. If the run must be deterministic, throws Error{kUnsupported} instead.
[[nodiscard]] std::string compare_backends(const std::multimap<Rank, RankFacts>& workers, bool is_deterministic);

/// A configuration without the keys that may differ between ranks: threads, memory limit, ports, report, files of
/// security.
[[nodiscard]] std::string comparable_config(const std::string& config_json);

}  // namespace concerto
