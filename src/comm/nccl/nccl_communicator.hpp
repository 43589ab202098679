// The communicator of devices: one NCCL communicator, one of the hosts beside it, and one thread that drives both.
#pragma once

#include <atomic>
#include <condition_variable>
#include <deque>
#include <memory>
#include <mutex>
#include <optional>
#include <string_view>
#include <thread>
#include <utility>
#include <vector>

#include "comm/collectives/operation_book.hpp"
#include "comm/collectives/schedule.hpp"
#include "comm/communicators.hpp"
#include "comm/nccl/device_collectives.hpp"
#include "comm/nccl/host_transfers.hpp"
#include "comm/nccl/nccl_device.hpp"
#include "comm/nccl/nccl_lane.hpp"
#include "comm/nccl/nccl_library.hpp"
#include "comm/rendezvous.hpp"

namespace concerto {

class NcclCommunicator final : public Communicator, public DeviceCollectives {
 public:
  /// Connects in its thread: see await_connected(). `hosts` has the same ranks, and a longer limit for operations.
  NcclCommunicator(NcclLibrary library, std::unique_ptr<NcclDevice> device, std::unique_ptr<Communicator> hosts,
                   std::uint64_t group, const nccl::UniqueId& id, const NcclOptions& options, const CommLimits& limits);
  ~NcclCommunicator() override;
  /// A failure is final.
  [[nodiscard]] Result<void> await_connected(Deadline deadline);

  [[nodiscard]] std::string_view name() const noexcept override { return "nccl"; }
  [[nodiscard]] Rank rank() const noexcept override { return rank_; }
  [[nodiscard]] Rank size() const noexcept override { return size_; }
  [[nodiscard]] Rank rank_at(Rank place) const noexcept override { return book_.formation().rank_at(place); }
  [[nodiscard]] OperationHandle all_gather(const OperationTag& tag, std::span<std::byte> buffer,
                                           std::span<const GatherBlock> blocks) override;
  [[nodiscard]] OperationHandle gather(const OperationTag& tag, Rank root, std::span<const std::byte> mine,
                                       std::span<std::byte> received, std::span<const std::size_t> sizes) override;
  [[nodiscard]] OperationHandle all_to_all(const OperationTag& tag, std::span<const std::byte> given,
                                           std::span<std::byte> received, std::span<const std::size_t> sizes) override;
  [[nodiscard]] OperationHandle broadcast(const OperationTag& tag, Rank root, std::span<std::byte> buffer) override;
  [[nodiscard]] OperationHandle barrier(const OperationTag& tag) override;
  [[nodiscard]] OperationHandle send(const OperationTag& tag, Rank to, std::span<const std::byte> buffer) override;
  [[nodiscard]] OperationHandle receive(const OperationTag& tag, Rank from, std::span<std::byte> buffer) override;
  [[nodiscard]] Result<void> wait(const OperationHandle& operation) override { return book_.wait(operation); }
  void on_change(std::function<void()> notify) override { book_.set_notify(std::move(notify)); }
  void abort(std::string_view reason) noexcept override;
  [[nodiscard]] std::optional<CommFailure> failure() const override { return book_.failure(); }
  [[nodiscard]] CommCounters counters() const noexcept override { return book_.counters(); }

  /// While no operation is pending. The operations above then take host memory, and the hosts carry them.
  void take_host_buffers() noexcept { takes_host_buffers_ = true; }
  [[nodiscard]] bool takes_host_buffers() const noexcept { return takes_host_buffers_; }
  [[nodiscard]] OperationHandle all_gather_in_place(const OperationTag& tag, std::span<std::byte> buffer,
                                                    StreamOrder order) override;
  [[nodiscard]] OperationHandle all_to_all_in_place(const OperationTag& tag,
                                                    std::span<const std::span<const std::byte>> given,
                                                    std::span<std::byte> received, StreamOrder order) override;
  [[nodiscard]] OperationHandle send_in_place(const OperationTag& tag, Rank to, std::span<const std::byte> buffer,
                                              StreamOrder order) override;
  [[nodiscard]] OperationHandle receive_in_place(const OperationTag& tag, Rank from, std::span<std::byte> buffer,
                                                 StreamOrder order) override;
  [[nodiscard]] std::string_view host_transport() const noexcept override { return hosts_->name(); }
  [[nodiscard]] bool is_waiting_for_peers() const noexcept override { return lane_.is_waiting_for_peers(); }

 private:
  [[nodiscard]] NcclWork sending(const OperationTag& tag, Rank to, std::span<const std::byte> buffer) const;
  [[nodiscard]] NcclWork receiving(const OperationTag& tag, Rank from, std::span<std::byte> buffer) const;
  void complete_on_hosts();
  OperationHandle start(OperationKind kind, NcclWork work, const Schedule& schedule);
  void run();
  [[nodiscard]] bool take_arrivals();
  void advance();
  void finish();
  void give_up() noexcept;
  [[nodiscard]] bool abort_in_time(nccl::Comm comm) const;
  void tell_of_hung_abort() noexcept;
  void ring();

  const NcclLibrary library_;
  const std::shared_ptr<NcclDevice> device_;  ///< shared with an abort that hangs
  const Rank rank_;
  const Rank size_;
  const std::uint64_t group_;
  const NcclOptions options_;
  OperationBook book_;
  std::once_flag hung_abort_;
  bool takes_host_buffers_ = false;

  std::mutex mutex_;
  std::condition_variable changed_;
  std::vector<NcclWork> arrivals_;
  bool is_rung_ = false;  ///< the thread has something to look at
  bool is_connected_ = false;
  bool is_stopping_ = false;
  bool is_ended_ = false;  ///< NCCL has nothing of ours any more

  // Of the thread.
  const std::unique_ptr<Communicator> hosts_;  ///< ends before what it rings
  NcclLane lane_;
  HostTransfers transfers_;
  std::deque<std::pair<NcclWork, OperationHandle>> on_hosts_;
  std::optional<Deadline> finish_deadline_;
  std::thread thread_;
};

}  // namespace concerto
