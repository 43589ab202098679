// Ranks over the fake NCCL, for the tests of this folder.
#pragma once

#include <functional>
#include <memory>
#include <mutex>
#include <thread>
#include <vector>

#include <gtest/gtest.h>

#include "comm/communicators.hpp"
#include "comm/nccl/nccl_factory.hpp"
#include "support/fake_nccl/fake_device.hpp"
#include "support/fake_nccl/fake_nccl.hpp"
#include "support/folder_store.hpp"

namespace concerto {

using std::chrono::milliseconds;
using Bytes = std::vector<std::byte>;

inline void access(const std::function<void(FakeNcclOrders&, FakeNcclReport&)>& body) {
  const SharedLibrary library(CONCERTO_FAKE_NCCL);
  FakeNcclAccess function = nullptr;
  library.resolve("fake_nccl_access", function);
  function(body);
}

class Nccl : public ::testing::Test {
 protected:
  Nccl() {
    options.address = "127.0.0.1";
    options.ring_purpose = Purpose::kItemParts;
    access([](FakeNcclOrders& orders, FakeNcclReport& report) {
      orders = {};
      report = {};
    });
  }

  virtual Result<std::unique_ptr<Communicator>> make(Rank rank, Rank size) {
    FolderStore store(folder.path());
    return connect_nccl(store, NcclLibrary(CONCERTO_FAKE_NCCL), std::make_unique<FakeDevice>(), rank, size, options,
                        limits);
  }
  void make_all(Rank size) {
    ranks.resize(size);
    each([&](Rank rank) {
      auto made = make(rank, size);
      ASSERT_TRUE(made) << made.failure().message;
      ranks[rank] = std::move(made.value());
    });
  }
  void each(const std::function<void(Rank)>& body) const {
    std::vector<std::thread> threads;
    for (Rank rank = 0; rank < ranks.size(); ++rank) threads.emplace_back([&, rank] { body(rank); });
    for (std::thread& thread : threads) thread.join();
  }
  static FakeNcclReport report() {
    FakeNcclReport copy;
    access([&](FakeNcclOrders&, const FakeNcclReport& now) { copy = now; });
    return copy;
  }

  TemporaryFolder folder;
  NcclOptions options;
  CommLimits limits{milliseconds(60'000), milliseconds(60'000)};
  std::vector<std::unique_ptr<Communicator>> ranks;
};

inline OperationTag tag(std::uint64_t index) {
  return {1, Purpose::kUserRows, 0, index};
}

/// What even a group of one rank needs NCCL for.
inline OperationHandle gather_alone(Communicator& alone, Bytes& buffer) {
  return alone.all_gather(tag(0), buffer, std::vector<GatherBlock>{{0, 0, buffer.size()}});
}

}  // namespace concerto
