// The processor time of a round of data, in which each worker sends a piece to every other over loopback.
//
//   bench_exchange gloo|plain|tls WORKERS
//
// Workers are processes. The times are sums of user and system time over all their threads, so they depend little on
// the number of cores. The last figure is what a worker uses while it waits in a round for one that is late.
#include <algorithm>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <ctime>
#include <exception>
#include <memory>
#include <numeric>
#include <span>
#include <string>
#include <thread>
#include <vector>

#include <fmt/format.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/check.hpp"
#include "comm/communicators.hpp"
#include "comm/tls/networks.hpp"
#include "comm/trust.hpp"
#include "support/folder_store.hpp"

namespace concerto::bench {
namespace {

constexpr double kBytesOfACase = 2e9;
constexpr double kMostRounds = 500;

class Worker {
 public:
  explicit Worker(Communicator& communicator) : communicator_(&communicator) {}

  void measure() {
    const double workers = communicator_->size();
    for (const std::size_t bytes : {1U << 10U, 32U << 10U, 256U << 10U, 4U << 20U}) {
      const double round_bytes = workers * (workers - 1) * static_cast<double>(bytes);
      const auto rounds = static_cast<int>(std::min(kMostRounds, kBytesOfACase / round_bytes + 1));
      const double seconds = seconds_of_all(bytes, rounds, std::chrono::seconds(0)) / rounds;
      print(fmt::format("pieces of {:4} KiB: {:8.0f} us per round and worker, {:6.2f} s per GB", bytes >> 10U,
                        1e6 * seconds / workers, 1e9 * seconds / round_bytes));
    }
    constexpr std::chrono::seconds kLate{2};
    const double seconds = seconds_of_all(1, 1, kLate);
    print(fmt::format("waiting: {:.3f} % of a core per worker", 100 * seconds / workers / kLate.count()));
  }

 private:
  void print(const std::string& line) const {
    if (communicator_->rank() == 0) fmt::print("{}\n", line);
  }
  [[nodiscard]] OperationTag next_tag() { return {1, Purpose::kLinkProbe, operations_++, 0}; }
  void wait(const OperationHandle& operation) const {
    const Result<void> done = communicator_->wait(operation);
    CONCERTO_CHECK(done.ok(), done.failure().message.c_str());
  }

  double seconds_of_all(std::size_t bytes, int rounds, std::chrono::seconds delay_of_first) {
    const std::size_t workers = communicator_->size();
    const std::vector<std::byte> given(workers * bytes, std::byte{1});
    std::vector<std::byte> received(given.size());
    std::vector<std::size_t> sizes(workers * workers, bytes);
    for (std::size_t worker = 0; worker < workers; ++worker) sizes[worker * workers + worker] = 0;
    const auto round = [&] {
      wait(communicator_->all_to_all(next_tag(), std::span(given).subspan(bytes), std::span(received).subspan(bytes),
                                     sizes));
    };
    round();
    wait(communicator_->barrier(next_tag()));
    const std::clock_t begin = std::clock();
    if (communicator_->rank() == 0) std::this_thread::sleep_for(delay_of_first);
    for (int k = 0; k < rounds; ++k) round();
    wait(communicator_->barrier(next_tag()));
    std::vector<double> seconds(workers, static_cast<double>(std::clock() - begin) / CLOCKS_PER_SEC);
    std::vector<GatherBlock> blocks(workers);
    for (Rank owner = 0; owner < workers; ++owner) blocks[owner] = {owner, owner * sizeof(double), sizeof(double)};
    wait(communicator_->all_gather(next_tag(), std::as_writable_bytes(std::span(seconds)), blocks));
    return std::reduce(seconds.begin(), seconds.end());
  }

  Communicator* communicator_;
  std::uint64_t operations_ = 0;
};

void run_worker(const std::string& transport, Rank rank, Rank workers, Store& store, JobAuthority& authority) {
  const Identity self{"bench", Role::kRank, rank, 1};
  const std::unique_ptr<Network> network =
      transport == "tls" ? make_tls_network(authority.issue(self)) : make_plain_network(self);
  ChannelOptions options;
  options.self = self;
  options.size = workers;
  const auto made = transport == "gloo" ? make_gloo_communicator(store, rank, workers, {"", "127.0.0.1"}, {})
                                        : make_channel_communicator(*network, store, options, {});
  CONCERTO_CHECK(made.ok(), made.failure().message.c_str());
  Worker(*made.value()).measure();
}

int run(const std::string& transport, Rank workers) {
  const TemporaryFolder folder;
  JobAuthority authority("bench");
  for (Rank rank = 0; rank < workers; ++rank) {
    if (::fork() != 0) continue;
    FolderStore store(folder.path());
    run_worker(transport, rank, workers, store, authority);
    (void)std::fflush(stdout);
    ::_exit(0);
  }
  bool has_failed = false;
  for (int status = 0; ::wait(&status) > 0;) has_failed = has_failed || status != 0;
  return has_failed ? 1 : 0;
}

}  // namespace
}  // namespace concerto::bench

int main(int count, char** given) try {
  const std::vector<std::string> words(given, given + count);
  const long workers = count == 3 ? std::strtol(words[2].c_str(), nullptr, 10) : 0;
  if (workers < 2 || (words[1] != "gloo" && words[1] != "plain" && words[1] != "tls")) {
    fmt::print(stderr, "usage: bench_exchange gloo|plain|tls WORKERS\n");
    return 2;
  }
  return concerto::bench::run(words[1], static_cast<concerto::Rank>(workers));
} catch (const std::exception& error) {
  (void)std::fputs(error.what(), stderr);
  return 1;
}
