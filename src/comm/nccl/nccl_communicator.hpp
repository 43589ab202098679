// The communicator of devices: one NCCL communicator, one of the hosts beside it, and one thread that drives both.
#pragma once

#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string_view>
#include <thread>
#include <utility>
#include <vector>

#include "comm/collectives/operation_book.hpp"
#include "comm/communicators.hpp"
#include "comm/nccl/device_collectives.hpp"
#include "comm/nccl/nccl_device.hpp"
#include "comm/nccl/nccl_lane.hpp"
#include "comm/nccl/nccl_library.hpp"
#include "comm/rendezvous.hpp"

namespace concerto {

class NcclCommunicator final : public Communicator, public DeviceCollectives {
 public:
  /// Connects in its thread: see await_connected(). `hosts` has the same ranks, and a longer limit for operations.
  NcclCommunicator(NcclLibrary library, std::shared_ptr<NcclDevice> device, std::unique_ptr<Communicator> hosts,
                   const nccl::UniqueId& id, const NcclOptions& options, const CommLimits& limits);
  ~NcclCommunicator() override;
  /// A failure is final.
  [[nodiscard]] Result<void> await_connected(Deadline deadline);

  [[nodiscard]] std::string_view name() const noexcept override { return "nccl"; }
  [[nodiscard]] Rank rank() const noexcept override { return rank_; }
  [[nodiscard]] Rank size() const noexcept override { return size_; }
  [[nodiscard]] Rank rank_at(Rank place) const noexcept override { return book_.formation().rank_at(place); }
  [[nodiscard]] OperationHandle exchange(const OperationTag& tag, const Pieces& pieces) override;
  [[nodiscard]] OperationHandle send(const OperationTag& tag, Rank to, std::span<const std::byte> buffer) override;
  [[nodiscard]] OperationHandle receive(const OperationTag& tag, Rank from, std::span<std::byte> buffer) override;
  [[nodiscard]] Mailbox& mailbox() override { return hosts_->mailbox(); }
  [[nodiscard]] Result<void> wait(const OperationHandle& operation) override { return book_.wait(operation); }
  void on_change(std::function<void()> notify) override { book_.set_notify(std::move(notify)); }
  void abort(std::string_view reason) noexcept override;
  [[nodiscard]] std::optional<CommFailure> failure() const override { return book_.failure(); }
  [[nodiscard]] CommCounters counters() const noexcept override;

  [[nodiscard]] OperationHandle exchange_in_place(const OperationTag& tag, const Pieces& pieces,
                                                  StreamOrder order) override;
  [[nodiscard]] OperationHandle agree_on_rounds(const OperationTag& tag, std::uint32_t rounds,
                                                std::span<const std::uint64_t> digests) override;
  [[nodiscard]] std::string_view host_transport() const noexcept override { return hosts_->name(); }
  [[nodiscard]] bool is_waiting_for_peers() const noexcept override { return lane_.is_waiting_for_peers(); }

 private:
  /// An operation on host memory, which NCCL never sees.
  struct HostOperation {
    Record record;
    OperationHandle of_hosts;
    std::uint64_t sent = 0;
    std::uint64_t received = 0;
  };

  OperationHandle start_on_hosts(const OperationTag& tag, std::uint64_t sent, std::uint64_t received,
                                 const std::function<OperationHandle()>& start);
  void queue(NcclTurn turn);
  void complete_on_hosts();
  void run();
  [[nodiscard]] bool take_arrivals();
  void finish();
  void give_up() noexcept;
  [[nodiscard]] bool abort_in_time(nccl::Comm comm) const;
  void tell_of_hung_abort() noexcept;
  void ring();

  const NcclLibrary library_;
  const std::shared_ptr<NcclDevice> device_;  ///< shared with an abort that hangs
  const Rank rank_;
  const Rank size_;
  const NcclOptions options_;
  OperationBook book_;
  std::once_flag hung_abort_;

  std::uint32_t announced_rounds_ = 0;  ///< It belongs to the thread that starts operations.

  std::mutex mutex_;
  std::condition_variable changed_;
  std::vector<NcclTurn> arrivals_;
  std::vector<HostOperation> on_hosts_;
  bool is_rung_ = false;  ///< the thread has something to look at
  bool is_connected_ = false;
  bool is_stopping_ = false;
  bool is_ended_ = false;  ///< NCCL has nothing of ours any more

  // Of the thread.
  const std::unique_ptr<Communicator> hosts_;  ///< ends before what it rings
  NcclLane lane_;
  std::optional<Deadline> finish_deadline_;
  std::thread thread_;
};

}  // namespace concerto
