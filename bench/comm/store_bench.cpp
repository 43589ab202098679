// A store under as many clients as a large job has ranks, each with connections of its own over loopback, doing what
// ranks do: connect, publish facts, meet by one list and a watch, then each second keep a lease alive and write a
// heartbeat. Prints JSON.
//
//   bench_store embedded|etcd [CLIENTS [SECONDS [all]]]      1,000 clients, 10 seconds of heartbeats
//
// A client watches its own heartbeat, those of two others and a quiet prefix; with `all`, those of all. The embedded
// store is reached over TLS, etcd in the clear. The server is a process of its own, so that its processor time and
// memory are its own; clients are threads of this one, and times on the clock hold their work too.
// Of more than 316 clients of etcd only some (`readers`) read the facts of all, which would take its gateway minutes.
#include <algorithm>
#include <array>
#include <barrier>
#include <charconv>
#include <chrono>
#include <csignal>
#include <cstddef>
#include <cstdio>
#include <cstdlib>
#include <ctime>
#include <exception>
#include <fstream>
#include <functional>
#include <future>
#include <memory>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

#include <fmt/format.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <unistd.h>

#include "comm/stores.hpp"
#include "comm/tls/networks.hpp"
#include "comm/trust.hpp"
#include "support/etcd_process.hpp"

namespace concerto::bench {
namespace {

using namespace std::chrono_literals;
using Clock = std::chrono::steady_clock;

/// Of leases, of meeting and of calls to etcd: what is slow is to be measured, not to fail.
constexpr std::chrono::milliseconds kPatience = 300s;

struct Load {
  std::string store;
  Rank clients = 1'000;
  Rank readers = 0;  ///< those of them that read the facts of all
  unsigned seconds = 10;
  bool watches_all = false;
};

template <class T>
T must(Result<T> result) {
  if (!result) throw std::runtime_error(result.failure().message);
  return std::move(result).value();
}

double seconds_since(Clock::time_point begin) {
  return std::chrono::duration<double>(Clock::now() - begin).count();
}

double processor_seconds(pid_t process) {
  clockid_t clock{};
  timespec time{};
  if (clock_getcpuclockid(process, &clock) != 0 || clock_gettime(clock, &time) != 0)
    throw std::runtime_error("the server has ended");
  return static_cast<double>(time.tv_sec) + static_cast<double>(time.tv_nsec) * 1e-9;
}

double peak_mib(pid_t process) {
  std::ifstream status(fmt::format("/proc/{}/status", process));
  for (std::string word; status >> word;) {
    if (double kib = 0.0; word == "VmHWM:" && status >> kib) return kib / 1024;
  }
  throw std::runtime_error("the server has ended");
}

/// A rank, as far as the store sees it.
struct Client {
  Rank rank = 0;
  std::unique_ptr<Network> network;
  std::unique_ptr<Store> store;
  LeaseId lease = 0;
  std::vector<std::unique_ptr<StoreWatch>> watches;
  std::vector<double> keep_alive_ms;
  std::vector<double> put_ms;
  std::size_t heard = 0;
  std::size_t failed = 0;  ///< calls of heartbeats: a rank goes on too

  void meet(const Load& load) const {
    must(store->put(fmt::format("details/{}/config", rank), std::string(3'000, 'c')));
    must(store->compare_and_swap(fmt::format("ranks/{}/facts", rank), 0, std::string(400, 'f')));
    if (rank >= load.readers) return;
    auto listing = must(store->list("ranks/"));
    std::size_t met = std::exchange(listing.entries, {}).size();
    const auto watch = must(store->watch("ranks/", listing.revision));
    while (met < load.clients) {
      const auto batch = must(watch->next(kPatience));
      if (batch.events.empty()) throw std::runtime_error("not all clients have come");
      met = (batch.is_reset ? 0 : met) + batch.events.size();
    }
  }
  void follow(const Load& load) {
    const Revision now = must(store->list("nothing/")).revision;
    const auto of_next = [&](Rank step) { return fmt::format("details/{}/heartbeat", (rank + step) % load.clients); };
    using Prefixes = std::vector<std::string>;
    for (const auto& prefix :
         load.watches_all ? Prefixes{"details/", "ranks/"} : Prefixes{of_next(1), of_next(2), of_next(0), "ranks/"}) {
      watches.push_back(must(store->watch(prefix, now)));
      heard += must(watches.back()->next(100ms)).events.size();
    }
  }
  /// Waits for the first watch, and takes what the others have by then.
  void listen_until(Clock::time_point end) {
    while (Clock::now() < end) {
      heard +=
          must(watches.front()->next(std::chrono::ceil<std::chrono::milliseconds>(end - Clock::now()))).events.size();
    }
    for (const auto& watch : watches) {
      while (const std::size_t events = must(watch->next(0ms)).events.size()) heard += events;
    }
  }
  void beat(const Load& load, Clock::time_point begin) {
    const auto end = begin + 1s * load.seconds;
    for (auto due = begin + 1'000'000us * rank / load.clients; std::max(due, Clock::now()) < end; due += 1s) {
      listen_until(due);
      const auto keeping = Clock::now();
      if (!store->keep_alive(lease)) ++failed;
      keep_alive_ms.push_back(1e3 * seconds_since(keeping));
      const auto putting = Clock::now();
      if (!store->put(fmt::format("details/{}/heartbeat", rank), std::string(64, 'h'), lease)) ++failed;
      put_ms.push_back(1e3 * seconds_since(putting));
    }
    listen_until(end + 100ms);
  }
};

/// All clients do `work` at once, from the moment that it is told. What that took, as JSON.
std::string phase(std::vector<Client>& clients, pid_t server,
                  const std::function<void(Client&, Clock::time_point)>& work) {
  const double server_before = processor_seconds(server);
  const double clients_before = processor_seconds(getpid());
  Clock::time_point begin;
  std::barrier ready(std::ssize(clients), [&]() noexcept { begin = Clock::now(); });
  std::vector<std::future<void>> working;
  working.reserve(clients.size());
  try {
    for (Client& client : clients) {
      working.push_back(std::async(std::launch::async, [&] {
        ready.arrive_and_wait();
        work(client, begin);
      }));
    }
  } catch (const std::exception& error) {
    fmt::print(stderr, "bench_store: error: no thread for client {}: {}\n", working.size(), error.what());
    std::_Exit(1);  // the others would wait for it
  }
  for (auto& one : working) one.get();
  return fmt::format(R"({{"seconds": {:.2f}, "server_cpu_seconds": {:.2f}, "clients_cpu_seconds": {:.2f}}})",
                     seconds_since(begin), processor_seconds(server) - server_before,
                     processor_seconds(getpid()) - clients_before);
}

std::string percentiles(const std::vector<Client>& clients, std::vector<double> Client::*times) {
  std::vector<double> all;
  for (const Client& client : clients) all.insert(all.end(), (client.*times).begin(), (client.*times).end());
  if (all.empty()) return "null";
  std::ranges::sort(all);
  return fmt::format(R"({{"calls": {}, "p50": {:.2f}, "p90": {:.2f}, "p99": {:.2f}, "most": {:.2f}}})", all.size(),
                     all[all.size() / 2], all[all.size() * 9 / 10], all[all.size() * 99 / 100], all.back());
}

void measure(const Load& load, pid_t server, const std::function<void(Client&)>& equip) {
  std::vector<Client> clients(load.clients);
  for (Rank rank = 0; rank < load.clients; ++rank) {
    clients[rank].rank = rank;
    equip(clients[rank]);
  }
  const auto print = [](const char* name, const auto& json) { fmt::print(",\n \"{}\": {}", name, json); };
  fmt::print(R"({{"store": "{}", "clients": {}, "readers": {}, "watches_all": {})", load.store, load.clients,
             load.readers, load.watches_all);
  print("connect", phase(clients, server,
                         [](Client& client, auto) { client.lease = must(client.store->grant_lease(kPatience)); }));
  print("meet", phase(clients, server, [&](Client& client, auto) { client.meet(load); }));
  print("watch", phase(clients, server, [&](Client& client, auto) { client.follow(load); }));
  print("heartbeats", phase(clients, server, [&](Client& client, auto begin) { client.beat(load, begin); }));
  print("keep_alive_ms", percentiles(clients, &Client::keep_alive_ms));
  print("put_ms", percentiles(clients, &Client::put_ms));
  std::size_t heard = 0;
  std::size_t failed = 0;
  for (const Client& client : clients) {
    heard += client.heard;
    failed += client.failed;
  }
  print("failed_calls", failed);
  print("heartbeats_heard", heard);
  print("server_peak_mib", static_cast<int>(peak_mib(server)));
  fmt::print("}}\n");
}

/// Starts a server that ends with this process, which has no thread yet. Its process and its address.
std::pair<pid_t, std::string> start_embedded(const Credentials& credentials, const NetworkLimits& limits) {
  std::array<int, 2> ends{};
  const pid_t server = pipe(ends.data()) == 0 ? fork() : -1;
  if (server < 0) throw std::runtime_error("no process for the server");
  if (server == 0) {
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    const auto network = make_tls_network(credentials, limits);
    const auto serving = make_embedded_store_server(*network, "127.0.0.1:0", "bench");
    const std::string address = serving->address();
    if (write(ends[1], address.data(), address.size()) > 0) pause();
    std::_Exit(1);
  }
  close(ends[1]);
  std::array<char, 64> address{};
  if (read(ends[0], address.data(), address.size() - 1) <= 0) throw std::runtime_error("the server does not start");
  close(ends[0]);
  return {server, address.data()};
}

void measure_embedded(const Load& load) {
  const JobAuthority authority("bench");
  const Identity first{"bench", Role::kLauncher, 0, 0};
  const NetworkLimits limits{.handshake = store_patience(load.clients)};
  const auto server = start_embedded(authority.issue(first), limits);
  measure(load, server.first, [&](Client& client) {
    client.network = make_tls_network(authority.issue({"bench", Role::kRank, client.rank, 1}), limits);
    client.store = make_embedded_store(*client.network, server.second, first, {.call = store_patience(load.clients)});
  });
}

void measure_etcd(const Load& load) {
  if (const std::string why = test::EtcdProcess::why_not({}); !why.empty()) throw std::runtime_error(why);
  const test::EtcdProcess server({});
  EtcdConfig config;
  config.endpoints = {server.endpoint()};
  config.job = "bench";
  config.limits.call = kPatience;
  measure(load, server.process(), [&](Client& client) { client.store = make_etcd_store(config); });
}

void allow_descriptors(rlim_t needed) {
  rlimit limit{};
  getrlimit(RLIMIT_NOFILE, &limit);
  limit.rlim_cur = limit.rlim_max;
  if (limit.rlim_max < needed || setrlimit(RLIMIT_NOFILE, &limit) != 0)
    throw std::runtime_error(fmt::format("{} open files are needed, {} allowed (ulimit -Hn)", needed, limit.rlim_max));
}

bool read_count(const std::string& text, unsigned& count) {
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), count);
  return error == std::errc() && *end == '\0' && count > 0;
}

int run(const std::vector<std::string>& words) {
  Load load{words.empty() ? "" : words[0]};
  load.watches_all = words.size() == 4 && words[3] == "all";
  const bool is_etcd = load.store == "etcd";
  if ((!is_etcd && load.store != "embedded") || (words.size() > 1 && !read_count(words[1], load.clients)) ||
      (words.size() > 2 && !read_count(words[2], load.seconds)) || (words.size() > 3 && !load.watches_all)) {
    fmt::print(stderr, "usage: bench_store embedded|etcd [CLIENTS [SECONDS [all]]]\n");
    return 2;
  }
  constexpr Rank kMostFactsOfEtcd = 100'000;
  load.readers = is_etcd ? std::min(load.clients, kMostFactsOfEtcd / load.clients) : load.clients;
  allow_descriptors(rlim_t{load.clients} * (is_etcd ? 16 : 4) + 64);
  (is_etcd ? measure_etcd : measure_embedded)(load);
  return 0;
}

}  // namespace
}  // namespace concerto::bench

int main(int count, char** words) {
  try {
    return concerto::bench::run({words + 1, words + count});
  } catch (const std::exception& error) {
    (void)std::fprintf(stderr, "bench_store: error: %s\n", error.what());
    return 1;
  }
}
