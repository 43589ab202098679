// One function a check. Each says something of every rank, if only that all is well.
#include "cli/doctor/judge.hpp"

#include <algorithm>
#include <array>
#include <cmath>
#include <string_view>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "concerto/base/error.hpp"

#include "base/system/processors.hpp"
#include "cluster/membership/connections.hpp"
#include "comm/communicators.hpp"
#include "config/parsing/gpu_name.hpp"
#include "machine/memory.hpp"
#include "run/disk_space.hpp"

namespace concerto::doctor {
namespace {

constexpr double kHoursOfADay = 24.0;

/// Errors end with their remedy; the page has a line of its own for that.
std::string without_advice(const std::string& error) {
  return error.substr(0, error.find(';'));
}

/// Collects findings; equal ones of several ranks become one.
class Findings {
 public:
  void ok(std::string check, Rank rank, std::string what) { add(Level::kOk, std::move(check), rank, std::move(what)); }
  void warn(std::string check, Rank rank, std::string what, std::string mend = "") {
    add(Level::kWarning, std::move(check), rank, std::move(what), std::move(mend));
  }
  void problem(std::string check, Rank rank, std::string what, std::string mend = "") {
    add(Level::kProblem, std::move(check), rank, std::move(what), std::move(mend));
  }

  std::vector<Finding> take() {
    constexpr std::array<std::string_view, 19> kOrder{
        "ranks",  "interfaces", "name", "store",      "certificates", "ports",   "links",
        "clock",  "encryption", "gpu",  "gpu memory", "nccl",         "threads", "memory",
        "sizing", "open files", "data", "output",     "disk"};
    const auto place_of = [&](const Finding& finding) { return std::ranges::find(kOrder, finding.check); };
    std::ranges::stable_sort(all_, [&](const Finding& a, const Finding& b) {
      return place_of(a) != place_of(b) ? place_of(a) < place_of(b) : a.level > b.level;
    });
    return std::move(all_);
  }

 private:
  void add(Level level, std::string check, Rank rank, std::string what, std::string mend = "") {
    // Where all is well the words of the first do for all, unless they say what each will do.
    const bool is_any_word_good = level == Level::kOk && check != "name" && check != "ports" && check != "threads";
    const auto same = std::ranges::find_if(all_, [&](const Finding& one) {
      return one.level == level && one.check == check && (is_any_word_good || (one.what == what && one.mend == mend));
    });
    if (same != all_.end()) {
      if (same->ranks.back() != rank) same->ranks.push_back(rank);
      return;
    }
    all_.push_back({level, std::move(check), {rank}, std::move(what), std::move(mend)});
  }

  std::vector<Finding> all_;
};

class Judge {
 public:
  Judge(const Expectations& expected, const std::vector<Facts>& ranks) : expected_(expected), ranks_(ranks) {
    for (const Facts& facts : ranks_) places_.push_back(facts.place);
    is_one_network_ = is_one_network(places_);
  }

  std::vector<Finding> judge() {
    came();
    for (const Facts& facts : ranks_) {
      interfaces(facts);
      name(facts);
      store(facts);
      certificates(facts);
      ports(facts);
      links(facts);
      clock(facts);
      gpu(facts);
      if (!facts.gpu_memory.empty()) gpu_memory(facts);
      nccl(facts);
      threads(facts);
      memory(facts);
      if (!facts.can_be_sized) {
        found_.warn("sizing", facts.rank, facts.sizing, "use machines with more memory, or lower model.rank");
      } else if (!facts.sizing.empty()) {
        found_.ok("sizing", facts.rank, facts.sizing);
      }
      open_files(facts);
      if (expected_.has_config) data(facts);
    }
    if (expected_.has_config) output();
    all_links();
    if (!has_gloo()) found_.ok("gloo", 0, "this build has no Gloo, so jobs use unencrypted channels in its place");
    encryption();
    return found_.take();
  }

 private:
  void came() {
    if (expected_.ranks == 1) return;
    for (Rank rank = 0; rank < expected_.ranks; ++rank) {
      const bool is_here = std::ranges::any_of(ranks_, [rank](const Facts& facts) { return facts.rank == rank; });
      if (!is_here) found_.problem("ranks", rank, "did not report", "check the worker's output for errors");
    }
    if (!is_whole()) return;
    for (const Facts& facts : ranks_) {
      if (facts.meeting_problem.empty()) {
        found_.ok("ranks", facts.rank, fmt::format("all {} workers joined", expected_.ranks));
      } else {
        found_.problem("ranks", facts.rank, facts.meeting_problem,
                       "use the same program, configuration and options on every machine");
      }
    }
  }

  void interfaces(const Facts& facts) {
    const std::string& wanted = expected_.config.cluster.network_interface;
    const std::string all = fmt::format("{}", fmt::join(facts.interfaces, ", "));
    if (wanted.empty()) {
      if (facts.interfaces.empty()) {
        found_.warn("interfaces", facts.rank, "no network interface is up, not even loopback");
      }
      if (!facts.interfaces.empty()) found_.ok("interfaces", facts.rank, all);
    } else if (facts.place.address.empty()) {
      found_.problem("interfaces", facts.rank, facts.place.why,
                     fmt::format("change cluster.network_interface = \"{}\"; available interfaces: {}", wanted, all));
    } else {
      found_.ok("interfaces", facts.rank, fmt::format("{} has address {}", wanted, facts.place.address));
    }
  }

  /// Where other machines reach a rank; empty: nowhere.
  std::string reached_at(const RankPlace& place) const {
    if (!place.address.empty() && !is_loopback(place.address)) return place.address;
    const auto guest = std::ranges::find_if(places_, [](const RankPlace& one) { return !one.store_at.empty(); });
    return guest != places_.end() && place.network == places_.front().network ? guest->store_at : "";
  }

  void name(const Facts& facts) {
    const std::vector<std::string>& addresses = facts.name_addresses;
    const std::string leads = addresses.empty()
                                  ? facts.place.host + " does not resolve"
                                  : fmt::format("{} resolves to {}", facts.place.host, fmt::join(addresses, ", "));
    if (!expected_.config.cluster.network_interface.empty()) {
      found_.ok("name", facts.rank, leads + "; cluster.network_interface is used instead");
    } else if (is_one_network_) {
      const bool leads_out = !std::ranges::all_of(addresses, is_loopback);
      found_.ok("name", facts.rank,
                leads + (leads_out ? "" : "; multi-node jobs use the local address of the route to the store"));
    } else if (const std::string address = reached_at(facts.place); !address.empty()) {
      found_.ok("name", facts.rank, fmt::format("{}; other machines connect to {}", leads, address));
    } else {
      found_.problem("name", facts.rank, leads + (addresses.empty() ? "" : ", which other machines cannot reach"),
                     "set cluster.network_interface, or correct the machine's line in /etc/hosts");
    }
  }

  void ports(const Facts& facts) {
    const std::uint32_t all = facts.local_size;
    const std::string need =
        all > 1 ? fmt::format("{0} workers need up to {0} ports", all) : "a worker needs up to 1 port";
    if (facts.ports.empty()) {
      found_.ok("ports", facts.rank, need + ", chosen by the system; behind a firewall, set a range in cluster.ports");
      return;
    }
    const auto counted = std::ranges::find_if(
        ranks_, [&](const Facts& one) { return one.ports_lacking > 0 && one.place.network == facts.place.network; });
    if (counted == ranks_.end()) {
      found_.ok("ports", facts.rank, fmt::format("{} in {}, and enough are free", need, facts.ports));
    } else {
      found_.problem("ports", facts.rank,
                     fmt::format("{} in {}, which has {} free", need, facts.ports, all - counted->ports_lacking),
                     "set a wider range in cluster.ports");
    }
  }

  void store(const Facts& facts) {
    if (!facts.store_problem.empty()) {
      found_.problem("store", facts.rank, facts.store_problem, "check cluster.store or concerto-launch --rendezvous");
    } else if (facts.store.empty()) {
      found_.ok("store", facts.rank, "not needed for a single process");
    } else {
      constexpr double kSlow_ms = 100.0;
      const std::string what = fmt::format("{} responds in {:.1f} ms", facts.store, facts.store_ms);
      if (facts.store_ms > kSlow_ms) {
        found_.warn("store", facts.rank, what, "use a store nearer to the workers; every heartbeat has this latency");
      } else {
        found_.ok("store", facts.rank, what);
      }
    }
  }

  void certificates(const Facts& facts) {
    for (const CertificateFacts& one : facts.certificates) {
      const std::string mend =
          one.what == kRanksCertificate ? "synchronize the clocks of the machines" : "install a new certificate";
      if (!one.problem.empty()) {
        found_.problem("certificates", facts.rank, fmt::format("{}: {}", one.what, one.problem),
                       "check the certificate files in the [security] section");
      } else if (one.hours_left <= 0.0) {
        found_.problem("certificates", facts.rank, fmt::format("{} expired {:.0f} h ago", one.what, -one.hours_left),
                       mend);
      } else if (one.hours_until_begin > 0.0) {
        found_.problem("certificates", facts.rank,
                       fmt::format("{} becomes valid in {:.1f} h", one.what, one.hours_until_begin), mend);
      } else if (one.hours_left < kHoursOfADay) {
        found_.warn("certificates", facts.rank, fmt::format("{} expires in {:.1f} h", one.what, one.hours_left), mend);
      } else {
        found_.ok("certificates", facts.rank,
                  fmt::format("{} is valid for {:.0f} days", one.what, std::floor(one.hours_left / kHoursOfADay)));
      }
    }
  }

  std::string way_to_connect() const {
    if (std::ranges::any_of(ranks_, [](const Facts& one) { return one.ports_lacking > 0; })) {
      return "see the ports check";
    }
    const bool lacks_address = std::ranges::any_of(places_, [](const RankPlace& one) { return one.address.empty(); });
    if (lacks_address && !expected_.config.cluster.network_interface.empty()) return "see the interfaces check";
    if (is_one_network_) return "check cluster.network_interface and the resource limits of this machine";
    return "set cluster.ports to a range that every firewall allows, or change cluster.network_interface";
  }

  void links(const Facts& facts) {
    if (!facts.links_problem.empty()) {
      found_.problem("links", facts.rank, without_advice(facts.links_problem), way_to_connect());
    }
    for (const LinkFacts& link : facts.links) {
      constexpr double kShare = 0.25;  // of the usual speed
      // Within a machine the speed tells only how busy its processors were.
      if (!leaves(facts, link) || link.megabytes_per_second >= kShare * usual_speed()) continue;
      found_.warn("links", facts.rank,
                  fmt::format("with rank {}: {}, while the median link reaches {:.0f} MB/s", link.peer, text_of(link),
                              usual_speed()),
                  "check the cables, switches and network interfaces of both machines");
    }
  }

  /// That they are there, and the slowest of them: of those between machines, where there are several.
  void all_links() {
    const Facts* of = nullptr;
    const LinkFacts* slowest = nullptr;
    std::size_t count = 0;
    for (const Facts& facts : ranks_) {
      for (const LinkFacts& link : facts.links) {
        ++count;
        if (!is_one_network_ && !leaves(facts, link)) continue;
        if (slowest != nullptr && slowest->megabytes_per_second <= link.megabytes_per_second) continue;
        of = &facts;
        slowest = &link;
      }
    }
    if (slowest == nullptr) return;
    found_.ok("links", of->rank,
              fmt::format("{} measured; the slowest is between ranks {} and {}: {}", count, of->rank, slowest->peer,
                          text_of(*slowest)));
  }
  static std::string text_of(const LinkFacts& link) {
    return fmt::format("{:.2f} ms, {:.0f} MB/s", link.round_trip_ms, link.megabytes_per_second);
  }

  /// The median of the links between machines, of which there is one at least.
  double usual_speed() const {
    std::vector<double> speeds;
    for (const Facts& one : ranks_) {
      for (const LinkFacts& other : one.links) {
        if (leaves(one, other)) speeds.push_back(other.megabytes_per_second);
      }
    }
    const auto middle = speeds.begin() + static_cast<std::ptrdiff_t>(speeds.size() / 2);
    std::ranges::nth_element(speeds, middle);
    return *middle;
  }
  bool leaves(const Facts& facts, const LinkFacts& link) const {
    const auto peer = std::ranges::find(ranks_, link.peer, &Facts::rank);
    return peer != ranks_.end() && peer->place.network != facts.place.network;
  }

  void clock(const Facts& facts) {
    if (!facts.has_clock) return;
    constexpr double kCertificates_ms = 3'600'000.0;
    constexpr double kLogs_ms = 1'000.0;
    const double least = std::max(0.0, std::abs(facts.clock_offset_ms) - facts.clock_uncertainty_ms);
    const std::string what = fmt::format("offset from rank 0 is {:+.1f} ms (+/- {:.1f} ms)", facts.clock_offset_ms,
                                         facts.clock_uncertainty_ms);
    if (least >= kCertificates_ms) {
      found_.problem("clock", facts.rank, what + "; certificates are rejected if the offset exceeds one hour",
                     "synchronize the clocks with NTP");
    } else if (least >= kLogs_ms) {
      found_.warn("clock", facts.rank, what + "; log timestamps are not comparable", "synchronize the clocks with NTP");
    } else if (is_one_network_ || facts.place.network != places_.front().network) {  // else it is rank 0's own
      found_.ok("clock", facts.rank, what);
    }
  }

  void gpu(const Facts& facts) {
    const std::string& backend = expected_.config.compute.backend;
    const std::string found = fmt::format("{}{}{}", facts.driver.empty() ? "no NVIDIA driver" : facts.driver,
                                          facts.cuda_driver.empty() ? "" : ", for CUDA up to " + facts.cuda_driver,
                                          facts.cuda_runtime.empty() ? "" : ", CUDA runtime " + facts.cuda_runtime);
    const std::string failure = fmt::format("{}; {}", found, facts.gpu_failure);
    if (!facts.gpu_failure.empty() && parse_gpu_index(backend)) {
      found_.problem("gpu", facts.rank, failure, "report this as a bug, and set compute.backend = \"cpu\" for now");
    } else if (!facts.gpu_failure.empty()) {
      found_.warn("gpu", facts.rank, failure, "report this as a bug; backend auto uses the CPU instead");
    } else if (facts.cuda_obstacle.empty()) {
      found_.ok("gpu", facts.rank, found + (facts.is_gpu_checked ? "; the self-check passed" : ""));
    } else if (parse_gpu_index(backend)) {
      found_.problem("gpu", facts.rank, fmt::format("{}; {}", found, facts.cuda_obstacle),
                     "set compute.backend = \"cpu\", or select a usable GPU");
    } else {
      const std::string need = backend == "auto" ? "backend auto uses the CPU" : "no GPU is required";
      found_.ok("gpu", facts.rank, fmt::format("{}; {}: {}", found, need, facts.cuda_obstacle));
    }
  }

  void gpu_memory(const Facts& facts) {
    if (facts.gpu_remedy.empty()) return found_.ok("gpu memory", facts.rank, facts.gpu_memory);
    if (parse_gpu_index(expected_.config.compute.backend))
      return found_.problem("gpu memory", facts.rank, facts.gpu_memory, facts.gpu_remedy);
    found_.warn("gpu memory", facts.rank, facts.gpu_memory, facts.gpu_remedy + "; otherwise backend auto uses the CPU");
  }

  void nccl(const Facts& facts) {
    const std::string version = facts.nccl.empty() ? "not found" : facts.nccl;
    const std::string& collectives = expected_.config.cluster.collectives;
    const bool is_there = facts.nccl_obstacle.empty();
    const std::string& obstacle = is_there ? facts.place.no_device : facts.nccl_obstacle;
    if (collectives == "nccl" && !obstacle.empty()) {
      found_.problem("nccl", facts.rank, fmt::format("{}; {}", version, obstacle),
                     "set cluster.collectives = \"auto\", or provide NCCL and one GPU per worker");
    } else if (is_there) {
      found_.ok("nccl", facts.rank, version);
    } else {
      found_.ok("nccl", facts.rank, fmt::format("{}; {}; NCCL is not used", version, facts.nccl_obstacle));
    }
  }

  void threads(const Facts& facts) {
    const unsigned named = expected_.config.compute.threads;
    const std::string fitting = describe(ThreadChoice{facts.threads, facts.threads_reason});
    if (named > facts.threads) {
      found_.warn("threads", facts.rank,
                  fmt::format("compute.threads = {}, but the available CPUs support only {}", named, fitting),
                  "set compute.threads = 0");
    } else {
      found_.ok("threads", facts.rank, named == 0 ? fitting : describe(ThreadChoice{named, "set by compute.threads"}));
    }
  }

  void memory(const Facts& facts) {
    const std::string within = facts.memory_limit > 0 ? " within a limit of " + bytes_text(facts.memory_limit) : "";
    if (facts.memory_needed == 0) {
      found_.ok("memory", facts.rank, bytes_text(facts.memory_available) + " available" + within);
      return;
    }
    const std::string each = facts.local_size > 1 ? fmt::format(" for each of {} workers", facts.local_size) : "";
    const std::uint64_t limit = expected_.config.compute.memory_limit_bytes;
    const std::uint64_t of_rank = facts.memory_held + facts.memory_needed;
    const std::uint64_t of_machine = facts.memory_needed * facts.local_size;
    const std::string need = fmt::format("{} needs about {} more", facts.memory_of, bytes_text(facts.memory_needed));
    const std::string workers = facts.enough_workers > expected_.ranks
                                    ? fmt::format("use {} workers with this much memory each, ", facts.enough_workers)
                                    : "";
    if (limit > 0 && of_rank > limit) {
      found_.problem("memory", facts.rank,
                     fmt::format("{}, which exceeds compute.memory_limit_bytes = {}", need, limit),
                     fmt::format("{}raise compute.memory_limit_bytes to at least {}, or lower model.rank", workers,
                                 limit_that_fits(facts.memory_held, facts.memory_needed)));
    } else if (of_machine > facts.memory_available) {
      found_.problem(
          "memory", facts.rank,
          fmt::format("{}{}, but only {} is available{}", need, each, bytes_text(facts.memory_available), within),
          fmt::format(
              "{}lower model.rank, {}or {}", workers, each.empty() ? "" : "run fewer workers per machine, ",
              within.empty() ? "use a machine with more memory" : "raise the memory limit of the container or job"));
    } else {
      found_.ok("memory", facts.rank,
                fmt::format("{}{}; {} is available{}", need, each, bytes_text(facts.memory_available), within));
    }
  }

  void open_files(const Facts& facts) {
    const std::uint64_t need = open_files_needed(expected_.ranks);
    const std::string what = fmt::format("up to {} may be needed, and the limit is {}", need, facts.open_files);
    if (facts.open_files >= need) {
      found_.ok("open files", facts.rank, what);
    } else if (facts.open_files_most >= need) {
      found_.problem("open files", facts.rank, what, fmt::format("run ulimit -n {} before concerto-launch", need));
    } else {
      found_.problem("open files", facts.rank, what,
                     fmt::format("raise nofile in /etc/security/limits.conf to at least {}", need));
    }
  }

  void data(const Facts& facts) {
    const Facts& first = ranks_.front();
    const auto [mine, firsts] = std::ranges::mismatch(facts.data_parts, first.data_parts);
    if (!facts.data_problem.empty()) {
      found_.problem("data", facts.rank, facts.data_problem,
                     "check the path, permissions and contents of the file on " + facts.place.host);
    } else if (facts.meeting_problem.empty() && mine != facts.data_parts.end() && firsts != first.data_parts.end()) {
      found_.problem("data", facts.rank,
                     fmt::format("{} on {} ({}) differs from the file on {} ({})", mine->key, facts.place.host,
                                 mine->words, first.place.host, firsts->words),
                     "use the same file on every machine");
    } else {
      found_.ok("data", facts.rank, expected_.config.data.train + " exists");
    }
  }

  /// One finding for all ranks: the folder is rank 0's, and the others only see it or not.
  void output() {
    const Facts& first = ranks_.front();
    if (first.rank != 0) return;
    if (!first.output_problem.empty()) {
      found_.problem("output", 0, first.output_problem,
                     first.output_problem.starts_with("output.report") ? "check output.report" : "check output.model");
      return;
    }
    const bool is_seen = std::ranges::all_of(ranks_, &Facts::is_output_shared);
    const bool have_looked = is_whole() && first.meeting_problem.empty();
    for (const Facts& facts : ranks_) {
      if (is_seen) {
        found_.ok("output", facts.rank,
                  expected_.config.output.model + " can be written" + (have_looked ? " and is shared" : ""));
      } else if (!facts.is_output_shared) {
        found_.warn("output", facts.rank,
                    fmt::format("cannot access {} on {}; rank 0 will write the model there", first.disk.folder,
                                first.place.host),
                    "optional: to have the model on every machine, set output.model to a path in a shared directory");
      }
    }
    disk(first);
  }

  void disk(const Facts& facts) {
    if (facts.model_size.bytes() == 0) return;
    const DiskVerdict verdict = check_disk_space(facts.model_size, facts.disk);
    if (verdict.remedy.empty()) {
      found_.ok("disk", facts.rank, verdict.what);
    } else if (facts.disk.may_compress) {
      found_.warn("disk", facts.rank, verdict.what + "; the file system may compress it", verdict.remedy);
    } else {
      found_.problem("disk", facts.rank, verdict.what, verdict.remedy);
    }
  }

  void encryption() {
    if (!is_whole()) return;
    if (!must_encrypt(places_, expected_.config.security)) {
      return found_.ok("encryption", 0,
                       is_one_network_ ? "factors do not leave the machine"
                                       : "security.trusted_fabric allows unencrypted traffic between machines");
    }
    try {
      (void)choose_encrypted_collectives(expected_.config, places_);
      found_.ok("encryption", 0, "traffic between machines is encrypted");
    } catch (const Error& error) {
      const std::string message = error.what();
      found_.problem("encryption", 0, without_advice(message), message.substr(message.find("; ") + 2));
    }
  }

  bool is_whole() const { return ranks_.size() == expected_.ranks && expected_.ranks > 1; }

  const Expectations& expected_;
  const std::vector<Facts>& ranks_;
  std::vector<RankPlace> places_;
  bool is_one_network_ = true;
  Findings found_;
};

}  // namespace

std::vector<Finding> judge(const Expectations& expected, const std::vector<Facts>& ranks) {
  return Judge(expected, ranks).judge();
}

std::string_view to_string(Level level) {
  switch (level) {
    case Level::kOk:
      return "ok";
    case Level::kWarning:
      return "warning";
    case Level::kProblem:
      return "problem";
  }
  return "";
}

std::uint64_t open_files_needed(Rank ranks) {
  constexpr std::uint64_t kAlone = 64;
  constexpr std::uint64_t kForEach = 4;
  return kAlone + kForEach * ranks;
}

}  // namespace concerto::doctor
