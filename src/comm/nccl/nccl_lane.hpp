// A rank's one NCCL communicator and its stream, as a state machine that never blocks.
//
// A kernel of NCCL waits on the device for those of its peers, and a device need not run two at once. Workers that
// launch in different orders could therefore wait for each other forever. So NCCL sees only turns, which all workers
// launch in the same order. Each turn is one group of sends and receives.
//
// A turn ends when it has been launched, and the next one follows at once. The lane only watches that launched turns
// finish within the time limit.
#pragma once

#include <atomic>
#include <chrono>
#include <deque>
#include <exception>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>
#include <vector>

#include "base/gpu/stream_order.hpp"
#include "comm/collectives/operation_book.hpp"
#include "comm/nccl/nccl_api.hpp"
#include "comm/nccl/nccl_device.hpp"
#include "comm/nccl/round_agreement.hpp"

namespace concerto {

struct NcclTurn {
  Record record;
  std::optional<StreamOrder> order{};  ///< Empty if the turn is only an agreement.
  Pieces pieces{};
  std::unique_ptr<RoundAgreement> agreement{};  ///< Null if an earlier turn has announced this one.
};

/// For one thread, in which all calls are made. What goes wrong becomes the failure of the book. Before it is destroyed
/// the communicator must have been finished or released.
class NcclLane {
 public:
  NcclLane(const nccl::Api& api, NcclDevice& device, Rank rank, OperationBook& book, std::chrono::milliseconds limit);
  ~NcclLane();
  NcclLane(const NcclLane&) = delete;
  NcclLane& operator=(const NcclLane&) = delete;

  /// Begins to connect; poll until is_idle().
  void connect(const nccl::UniqueId& id, Rank size);
  void push(NcclTurn turn) { turns_.push_back(std::move(turn)); }
  /// Does what can be done now. Returns true if it is waiting for something that only another poll can notice.
  [[nodiscard]] bool poll();
  /// Connected, and no turn to do.
  [[nodiscard]] bool is_idle() const noexcept { return phase_ == Phase::kIdle && turns_.empty(); }
  /// From any thread: at the last poll, the device had reached a turn and was waiting for its peers.
  [[nodiscard]] bool is_waiting_for_peers() const noexcept { return is_waiting_; }

  /// Of an idle lane: begins the orderly end; poll until is_finished().
  void finish();
  [[nodiscard]] bool is_finished() const noexcept { return phase_ == Phase::kFinished; }
  /// The communicator, for somebody else to abort; the lane has none afterwards.
  [[nodiscard]] nccl::Comm release() noexcept;
  /// After an abort, waits until the launched turns have left the device, or the time is up.
  void drain(std::chrono::milliseconds limit) noexcept;

 private:
  enum class Phase : std::uint8_t { kConnecting, kIdle, kLaunching, kFinishing, kFinished };

  struct Launched {
    OwnedGpuEvent begun;
    OwnedGpuEvent ended;
    Record record;
    std::optional<std::chrono::steady_clock::time_point> deadline;  ///< from when it was seen to have begun
  };

  void watch_launched();
  void finish_launch();
  [[nodiscard]] bool step();
  [[nodiscard]] bool begin_turn();
  void launch(const NcclTurn& turn);
  void put_calls(const NcclTurn& turn);
  void complete();
  void call(nccl::Status status, const char* action) const;
  void fail(const std::exception& error);

  const nccl::Api& api_;
  NcclDevice& device_;
  const Rank rank_;
  OperationBook& book_;
  NcclDevice::Stream stream_;
  nccl::Comm comm_ = nullptr;
  Phase phase_ = Phase::kConnecting;
  std::chrono::milliseconds limit_;
  std::deque<Launched> launched_;
  std::chrono::steady_clock::time_point next_watch_;
  std::atomic<bool> is_waiting_{false};
  OwnedGpuEvent begun_;                ///< before the turn that is being launched
  OwnedGpuEvent last_in_place_;        ///< TransferGate::last_transfer
  std::unique_lock<std::mutex> gate_;  ///< held while a turn is being launched
  std::deque<NcclTurn> turns_;
};

}  // namespace concerto
