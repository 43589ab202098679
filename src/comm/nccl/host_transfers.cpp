// Advances the first transfer of each queue, one stage at a time.
#include "comm/nccl/host_transfers.hpp"

#include <algorithm>
#include <exception>

namespace concerto {

void HostTransfers::push(NcclWork work) {
  std::deque<QueuedTransfer>& queue = queues_[{work.partner, work.is_send()}];
  queue.push_back({std::move(work), {}, nullptr});
}

bool HostTransfers::is_idle() const noexcept {
  return std::ranges::all_of(queues_, [](const auto& way) { return way.second.empty(); });
}

void HostTransfers::poll() {
  for (auto& [way, queue] : queues_) {
    while (!queue.empty() && !operations_->failed()) {
      try {
        if (!advance(queue.front())) break;
      } catch (const std::exception& error) {
        (void)operations_->fail(*queue.front().work.record, FailureKind::kLost, error.what(), {});
        return;
      }
      const NcclWork work = std::move(queue.front().work);
      queue.pop_front();
      work.complete(*operations_);
    }
  }
}

/// Advances one transfer, and returns true if it is complete.
bool HostTransfers::advance(QueuedTransfer& passage) {
  const GivenUp never = [] { return false; };
  const NcclWork& work = passage.work;
  std::vector<std::byte>& bytes = passage.bytes;
  if (!passage.between_hosts) {
    if (work.ready && !device_->is_reached(work.ready.get())) return false;
    bytes.resize(work.header.bytes);
    if (work.is_send() && !bytes.empty()) (void)path().download(bytes, work.calls.front().source, never);
    passage.between_hosts = work.is_send() ? hosts_->send(work.header.tag, work.partner, bytes)
                                           : hosts_->receive(work.header.tag, work.partner, bytes);
    operations_->count_header(kHeaderBytes);
  }
  if (passage.between_hosts->state() != OperationState::kDone) return false;
  if (work.is_send() || bytes.empty()) return true;
  return path().upload(work.calls.front().destination, bytes, never) && path().finish_uploads(never);
}

StagingPath& HostTransfers::path() {
  if (!path_) path_ = std::make_unique<StagingPath>(*device_);
  return *path_;
}

void HostTransfers::drop_all() {
  for (auto& [way, queue] : queues_) {
    for (const QueuedTransfer& passage : std::exchange(queue, {})) operations_->drop(passage.work.record);
  }
}

}  // namespace concerto
