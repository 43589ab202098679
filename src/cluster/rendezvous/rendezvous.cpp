// Meeting in the store.
#include "cluster/rendezvous/rendezvous.hpp"

#include <algorithm>
#include <array>
#include <map>
#include <span>
#include <utility>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "concerto/base/error.hpp"

#include "base/checksum.hpp"
#include "base/json_text.hpp"
#include "comm/patient_calls.hpp"
#include "comm/run_keys.hpp"

namespace concerto {
namespace {

using Clock = std::chrono::steady_clock;
using Json = nlohmann::ordered_json;

[[noreturn]] void refuse(const Failure& failure, const std::string& doing) {
  throw Error(ErrorCode::kIo, failure.message, "rendezvous store, " + doing);
}

std::string list_of(const std::vector<Rank>& ranks) {
  std::string text = ranks.size() == 1 ? "rank " : "ranks ";
  for (std::size_t i = 0; i < ranks.size(); ++i) {
    text += fmt::format("{}{}", i == 0 ? "" : (i + 1 == ranks.size() ? " and " : ", "), ranks[i]);
  }
  return text;
}

/// What a message calls the two ranks that are compared, and what it advises where their data differ.
struct ComparisonWords {
  std::string first;
  std::string other;
  std::string data_remedy;
};

ComparisonWords words_for_founder(Rank rank) {
  return {"rank 0", fmt::format("rank {}", rank), "use the same file on every machine"};
}

/// A joiner is compared with what rank 0 said at the start, and may have that number itself.
ComparisonWords words_for_joiner(Rank rank) {
  ComparisonWords words = words_for_founder(rank);
  if (rank == 0) {
    words.first = "the original rank 0";
    words.other = "this worker";
  }
  words.data_remedy =
      "the file may have changed since the job started: " + words.data_remedy + ", with its original contents";
  return words;
}

/// What differs between two configurations, the first key of it: "solver.epochs is 3 on rank 0 and 5 on rank 2".
std::string config_difference(const std::string& a, const std::string& b, const ComparisonWords& words) {
  const auto left = json_leaves(a, "configuration of " + words.first);
  const auto right = json_leaves(b, "configuration of " + words.other);
  for (const auto& [key, value] : left) {
    const auto other = std::ranges::find_if(right, [&name = key](const auto& leaf) { return leaf.first == name; });
    const std::string there = other == right.end() ? "absent" : other->second;
    if (there != value) return fmt::format("{} is {} on {} and {} on {}", key, value, words.first, there, words.other);
  }
  return "the configurations have different keys";
}

std::string config_key(Rank rank) {
  return fmt::format("details/{}/config", rank);
}

/// All ranks read the facts of all. So these have a digest in place of the configuration, which is read where it
/// differs.
std::string config_digest(const std::string& config_json) {
  return fmt::format("{:016x}", checksum(std::as_bytes(std::span(config_json))));
}

void introduce(Store& store, const JobEnvironment& job, const std::string& key, RankFacts mine, Clock::time_point end) {
  mine.config_json = config_digest(mine.config_json);
  const auto held = write_once(store, key, facts_to_json(mine), end);
  if (!held) refuse(held.failure(), "registering this worker");
  const RankFacts other = parse_facts(held.value());
  if (other == mine) return;
  throw Error(ErrorCode::kBadInput,
              fmt::format("two processes registered as rank {} of job {}: process {} on {} and process {} on {}; one "
                          "of them may belong to an earlier run with the same job name",
                          job.rank, job.job, other.process, other.place.host, mine.process, mine.place.host),
              "CONCERTO_RANK");
}

/// The facts of the ranks that have come by `end`.
std::map<Rank, RankFacts> await_ranks(Store& store, Rank world_size, Clock::time_point end) {
  std::map<std::string, Rank> writers;
  for (Rank r = 0; r < world_size; ++r) writers[facts_key(r)] = r;
  std::map<Rank, RankFacts> come;
  const Result<void> followed = follow_until(store, "ranks/", end, [&](const StoreEntry& entry) {
    const auto writer = writers.find(entry.key);
    if (writer == writers.end()) return false;
    const Rank rank = writer->second;

    come[rank] = parse_facts(entry.value);
    return come.size() == world_size;
  });
  if (!followed) refuse(followed.failure(), "waiting for workers");
  return come;
}

/// Puts configurations in place of their digests.
void fetch_configs(Store& store, const std::string& mine, std::vector<RankFacts>& ranks) {
  std::map<std::string, std::string> known{{config_digest(mine), mine}};
  for (Rank r = 0; r < ranks.size(); ++r) {
    const auto [config, is_new] = known.try_emplace(ranks[r].config_json, "{}");
    if (is_new) {
      const auto entry = store.get(config_key(r));
      if (!entry) refuse(entry.failure(), "comparing configurations");
      if (entry.value()) config->second = entry.value()->value;
    }
    ranks[r].config_json = config->second;
  }
}

/// The key of the first part of the data that differs, and how.
std::pair<std::string, std::string> data_difference(const RankFacts& first, const RankFacts& other,
                                                    const ComparisonWords& words) {
  const auto [here, there] = std::ranges::mismatch(first.data, other.data);
  const DataPart left = here == first.data.end() ? DataPart{there->key, 0, "none"} : *here;
  const std::string right = there == other.data.end() || there->key != left.key ? "none" : there->words;
  return {left.key, fmt::format("{} on {} has {}, but {} on {} has {}{}; {}", words.first, first.place.host, left.words,
                                words.other, other.place.host, right,
                                left.words == right ? " with different contents" : "", words.data_remedy)};
}

void require_like_first(const RankFacts& first, const RankFacts& other, const ComparisonWords& words) {
  const auto differ = [](std::string what, const char* where) {
    throw Error(ErrorCode::kBadInput, "the workers of this job do not match: " + std::move(what), where);
  };
  if (other.world_size != first.world_size) {
    differ(fmt::format("{} expects a world size of {}, but {} expects {}", words.first, first.world_size, words.other,
                       other.world_size),
           "CONCERTO_WORLD_SIZE");
  }
  if (other.version != first.version) {
    differ(fmt::format("{} on {} runs version {}, but {} on {} runs version {}", words.first, first.place.host,
                       first.version, words.other, other.place.host, other.version),
           "version");
  }
  if (other.command != first.command) {
    differ(fmt::format("{} runs {}, but {} on {} runs {}", words.first, first.command, words.other, other.place.host,
                       other.command),
           "command line");
  }
  if (other.config_json != first.config_json) {
    differ(config_difference(first.config_json, other.config_json, words), "configuration");
  }
  if (other.data != first.data) {
    const auto [key, how] = data_difference(first, other, words);
    differ(how, key.c_str());
  }
}

}  // namespace

std::string facts_key(Rank rank) {
  return fmt::format("ranks/{}/facts", rank);
}

std::string facts_to_json(const RankFacts& facts) {
  Json parts = Json::array();
  for (const DataPart& part : facts.data) parts.push_back(Json::array({part.key, part.digest, part.words}));
  return Json{{"version", facts.version},
              {"command", facts.command},
              {"world_size", facts.world_size},
              {"config", facts.config_json},
              {"parts", parts},
              {"authority", facts.place.authority},
              {"store_at", facts.place.store_at},
              {"host", facts.place.host},
              {"process", facts.process},
              {"incarnation", facts.incarnation},
              {"capacity", facts.capacity},
              {"uses_gpu", facts.place.uses_gpu},
              {"why_not_gpu", facts.why_not_gpu},
              {"network", facts.place.network},
              {"address", facts.place.address},
              {"no_address", facts.place.why},
              {"device", facts.place.device},
              {"no_device", facts.place.no_device}}
      .dump();
}

RankFacts parse_facts(const std::string& text) {
  try {
    const Json json = Json::parse(text);
    RankFacts facts;
    facts.version = json.at("version").get<std::string>();
    facts.command = json.value("command", facts.command);
    facts.world_size = json.at("world_size").get<Rank>();
    facts.config_json = json.at("config").get<std::string>();
    for (const Json& part : json.value("parts", Json::array())) {
      facts.data.push_back(
          {part.at(0).get<std::string>(), part.at(1).get<std::uint64_t>(), part.at(2).get<std::string>()});
    }
    facts.place = {json.at("host").get<std::string>(),    json.at("network").get<std::string>(),
                   json.at("address").get<std::string>(), json.at("no_address").get<std::string>(),
                   json.at("device").get<std::string>(),  json.at("no_device").get<std::string>()};
    facts.place.store_at = json.value("store_at", "");
    facts.place.authority = json.value("authority", "");
    facts.process = json.at("process").get<std::uint64_t>();
    facts.incarnation = json.at("incarnation").get<Incarnation>();
    facts.capacity = json.value("capacity", Rank{0});
    facts.place.uses_gpu = json.value("uses_gpu", false);
    facts.why_not_gpu = json.value("why_not_gpu", "");
    return facts;
  } catch (const nlohmann::json::exception& error) {
    throw Error(ErrorCode::kCorrupt, "cannot parse the registration of a worker", "rendezvous store", error.what());
  }
}

std::string comparable_config(const std::string& config_json) {
  constexpr std::array kOwn = {std::pair("compute", "threads"),      std::pair("compute", "memory_limit_bytes"),
                               std::pair("security", "authority"),   std::pair("security", "certificate"),
                               std::pair("security", "private_key"), std::pair("security", "credentials"),
                               std::pair("output", "report"),        std::pair("cluster", "ports")};
  Json json = Json::parse(config_json);
  for (const auto& [table, key] : kOwn) {
    if (json.contains(table)) json[table].erase(key);
  }
  return json.dump();
}

void require_alike(const std::vector<RankFacts>& ranks) {
  for (Rank r = 1; r < ranks.size(); ++r) require_like_first(ranks[0], ranks[r], words_for_founder(r));
}

void require_like_founder(const RankFacts& founder, Rank rank, RankFacts joiner) {
  joiner.world_size = founder.world_size;  // its own only bounds its rank
  require_like_first(founder, joiner, words_for_joiner(rank));
}

std::string compare_backends(const std::multimap<Rank, RankFacts>& workers, bool is_deterministic) {
  constexpr std::size_t kMostNamed = 4;
  std::string named;
  std::size_t on_cpu = 0;
  for (const auto& [rank, facts] : workers) {
    if (facts.place.uses_gpu || ++on_cpu > kMostNamed) continue;
    named += fmt::format("{}rank {} on {} runs on the CPU ({})", named.empty() ? "" : ", ", rank, facts.place.host,
                         facts.why_not_gpu);
  }
  if (on_cpu == 0 || on_cpu == workers.size()) return "";
  if (on_cpu > kMostNamed) named += fmt::format(", and so do {} more", on_cpu - kMostNamed);
  named += ", but other workers use a GPU";
  if (is_deterministic) {
    throw Error(ErrorCode::kUnsupported,
                named + R"(; their results differ, so give every worker a usable GPU or set compute.backend = "cpu")",
                "compute.deterministic");
  }
  return named + R"(; this slows down the whole job; set compute.backend = "cuda" to make it an error)";
}

std::vector<RankFacts> meet_founders(Store& store, Rank count, Rank rank, const RankFacts& mine,
                                     std::chrono::milliseconds limit) {
  const auto listing = repeat_until(Clock::now() + limit, [&] { return store.list("ranks/"); });
  if (!listing) refuse(listing.failure(), "listing the initial workers");
  std::map<std::string, std::string> values;
  for (const StoreEntry& entry : listing.value().entries) values[entry.key] = entry.value;
  std::vector<RankFacts> founders(count);
  for (Rank r = 0; r < count; ++r) founders[r] = parse_facts(values[facts_key(r)]);
  fetch_configs(store, mine.config_json, founders);
  // A worker that has loaded its data has compared itself with the settled run instead.
  if (mine.data.empty() || !founders.front().data.empty()) require_like_founder(founders.front(), rank, mine);
  return founders;
}

void apply_to_join(Store& store, const JobEnvironment& job, const RankFacts& mine, std::chrono::milliseconds limit) {
  introduce(store, job, run_keys::application(job.rank, job.incarnation), mine, Clock::now() + limit);
}

std::optional<RankFacts> read_facts(Store& store, Rank rank, Incarnation life) {
  for (const std::string& key : {facts_key(rank), run_keys::application(rank, life)}) {
    const auto entry = store.get(key);
    if (!entry) refuse(entry.failure(), "reading the registration of a worker");
    if (!entry.value()) continue;
    if (RankFacts facts = parse_facts(entry.value()->value); facts.incarnation == life) return facts;
  }
  return std::nullopt;
}

std::vector<RankFacts> meet(Store& store, const JobEnvironment& job, const RankFacts& mine,
                            std::chrono::milliseconds limit) {
  const Clock::time_point end = Clock::now() + limit;
  const auto configured = write_once(store, config_key(job.rank), mine.config_json, end);
  if (!configured) refuse(configured.failure(), "registering this worker");
  introduce(store, job, facts_key(job.rank), mine, end);
  std::map<Rank, RankFacts> come = await_ranks(store, job.world_size, end);
  std::vector<RankFacts> ranks;
  std::vector<Rank> missing;
  for (Rank r = 0; r < job.world_size; ++r) {
    if (come.contains(r)) {
      ranks.push_back(std::move(come[r]));
    } else {
      missing.push_back(r);
    }
  }
  if (!missing.empty()) {
    throw Error(ErrorCode::kIo,
                fmt::format("{} did not join the rendezvous within {:.0f} s; {} of {} workers joined", list_of(missing),
                            std::chrono::duration<double>(limit).count(), ranks.size(), job.world_size),
                fmt::format("job {}", job.job));
  }
  fetch_configs(store, mine.config_json, ranks);
  require_alike(ranks);
  return ranks;
}

}  // namespace concerto
