// Transfers between two ranks that are no part of a ring. They have no place in an order that all ranks share, which
// NCCL needs (nccl_lane.hpp), so they go from the device to the host, between the hosts, and to the other device.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "concerto/comm/communicator.hpp"

#include "comm/nccl/nccl_work.hpp"
#include "comm/nccl/staging.hpp"

namespace concerto {

/// For one thread, which waits for the copies: between two calls the device touches no buffer. What the device refuses
/// becomes the failure of the book; failures of the hosts are for the caller to see.
class HostTransfers {
 public:
  HostTransfers(NcclDevice& device, Communicator& hosts, OperationBook& book)
      : device_(&device), hosts_(&hosts), book_(&book) {}

  void push(NcclWork work);
  /// Does what can be done now.
  void poll();
  [[nodiscard]] bool is_idle() const noexcept;
  /// Drops what is queued. After the hosts have been aborted.
  void drop_all();

 private:
  struct Passage {
    NcclWork work;
    std::vector<std::byte> bytes;
    OperationHandle between_hosts;  ///< null: not begun
  };
  [[nodiscard]] bool advance(Passage& passage);
  [[nodiscard]] StagingPath& path();

  NcclDevice* device_;
  Communicator* hosts_;
  OperationBook* book_;
  std::unique_ptr<StagingPath> path_;                            ///< made when it is needed: it pins memory
  std::map<std::pair<Rank, bool>, std::deque<Passage>> queues_;  ///< by partner and direction; each goes in its order
};

}  // namespace concerto
