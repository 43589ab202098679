// Point-to-point transfers that are not part of a ring. NCCL needs all workers to issue operations in the same order
// (nccl_lane.hpp), and these transfers have no place in that order. They are therefore copied from the GPU to the host,
// sent between the hosts, and copied to the other GPU.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "comm/communicator.hpp"
#include "comm/nccl/nccl_work.hpp"
#include "comm/nccl/staging.hpp"

namespace concerto {

/// Must be used by one thread. That thread waits for the GPU copies, so the GPU accesses no buffer between two calls. A
/// GPU error is recorded as the failure of `book`. The caller must check the communicator `hosts` for failures itself.
class HostTransfers {
 public:
  HostTransfers(NcclDevice& device, Communicator& hosts, OperationBook& book)
      : device_(&device), hosts_(&hosts), operations_(&book) {}

  void push(NcclWork work);
  /// Advances the queued transfers as far as possible without waiting for other workers.
  void poll();
  [[nodiscard]] bool is_idle() const noexcept;
  /// Drops all queued transfers. Call this only after the host communicator has been aborted.
  void drop_all();

 private:
  struct QueuedTransfer {
    NcclWork work;
    std::vector<std::byte> bytes;
    OperationHandle between_hosts;  ///< Null until the transfer between the hosts has begun.
  };
  [[nodiscard]] bool advance(QueuedTransfer& passage);
  [[nodiscard]] StagingPath& path();

  NcclDevice* device_;
  Communicator* hosts_;
  OperationBook* operations_;
  std::unique_ptr<StagingPath> path_;  ///< Created on first use, because it pins memory.
  /// One FIFO queue for each partner and direction.
  std::map<std::pair<Rank, bool>, std::deque<QueuedTransfer>> queues_;
};

}  // namespace concerto
