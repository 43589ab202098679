// Ranks over the fake NCCL, for the tests of this folder.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <thread>
#include <vector>

#include <gtest/gtest.h>

#include "comm/communicators.hpp"
#include "comm/nccl/device_collectives.hpp"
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
    access([](FakeNcclOrders& orders, FakeNcclReport& report) {
      orders = {};
      report = {};
    });
  }

  Result<std::unique_ptr<Communicator>> make(Rank rank, Rank size) {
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

/// One worker's buffers and events for an exchange in place. Worker k sends `bytes` of the value k + 1 to each worker.
class GpuRound {
 public:
  explicit GpuRound(Communicator& communicator, std::size_t bytes = 10)
      : given(bytes, static_cast<std::byte>(communicator.rank() + 1)),
        taken(communicator.size(), Bytes(bytes)),
        communicator_(&communicator) {}

  [[nodiscard]] OperationHandle start(std::uint64_t index) {
    Pieces pieces;
    pieces.to.assign(taken.size(), given);
    pieces.from.assign(taken.begin(), taken.end());
    return device_collectives(*communicator_)->exchange_in_place(tag(index), pieces, {&ready, &done});
  }
  /// Waits until the GPU has passed the exchange, and returns whether all bytes have arrived.
  [[nodiscard]] bool finish(const OperationHandle& operation) {
    if (!communicator_->wait(operation)) return false;
    done.mark().await();
    for (std::size_t peer = 0; peer < taken.size(); ++peer) {
      if (taken[peer] != Bytes(given.size(), static_cast<std::byte>(peer + 1))) return false;
    }
    return !communicator_->failure();
  }
  [[nodiscard]] bool run(std::uint64_t index) { return finish(start(index)); }

  Bytes given;
  std::vector<Bytes> taken;
  FakeEvent ready;
  FakeEvent done;

 private:
  Communicator* communicator_;
};

}  // namespace concerto
