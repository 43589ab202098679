// A rank's one NCCL communicator and its stream, as a state machine that never blocks.
//
// A kernel of NCCL waits on the device for those of its peers, and a device need not run two at once: ranks that launch
// in different orders can wait for each other for good. So all that NCCL sees are turns, in which every rank takes
// part, in one order, one at a time, each one group of calls. A turn is an operation among all ranks, or a rank's send
// to the next of a ring together with its receive from the one before.
//
// NCCL knows no tags and trusts its callers: ranks that do not agree on sizes hang, or write where they must not. So
// the hosts first exchange a turn's headers (operation_header.hpp), while earlier turns are on the device. A barrier is
// that exchange alone.
//
// A turn in place (device_collectives.hpp) ends when it has been launched, and the next one follows at once. The lane
// only watches that such turns finish within the time limit.
#pragma once

#include <atomic>
#include <chrono>
#include <deque>
#include <exception>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "comm/communicator.hpp"
#include "comm/nccl/nccl_api.hpp"
#include "comm/nccl/nccl_work.hpp"

namespace concerto {

/// For one thread, in which all calls are made. What goes wrong becomes the failure of the book. Before it is destroyed
/// the communicator must have been finished or released.
class NcclLane {
 public:
  NcclLane(const nccl::Api& api, NcclDevice& device, Communicator& hosts, OperationBook& book,
           std::chrono::milliseconds limit);
  ~NcclLane();
  NcclLane(const NcclLane&) = delete;
  NcclLane& operator=(const NcclLane&) = delete;

  /// Begins to connect; poll until is_idle().
  void connect(const nccl::UniqueId& id);
  /// An operation among all ranks, or a transfer of the ring, which waits for its other half.
  void push(NcclWork work);
  /// Does what can be done now.
  void poll();
  /// Connected, and no turn to do.
  [[nodiscard]] bool is_idle() const noexcept { return phase_ == Phase::kIdle && turns_.empty(); }
  /// From any thread: at the last poll, the device had reached a turn in place and was waiting for its peers.
  [[nodiscard]] bool is_waiting_for_peers() const noexcept { return is_waiting_; }
  /// Takes a failure of the hosts in an exchange of headers as that of the operation in progress.
  void fail_as(const CommFailure& of_hosts);

  /// Of an idle lane: begins the orderly end; poll until is_finished().
  void finish();
  [[nodiscard]] bool is_finished() const noexcept { return phase_ == Phase::kFinished; }
  /// The communicator, for somebody else to abort; the lane has none afterwards.
  [[nodiscard]] nccl::Comm release() noexcept;
  /// After an abort, waits until the turns in place have left the device, or the time is up.
  void drain(std::chrono::milliseconds limit) noexcept;
  /// Drops what is queued. After the communicator and the hosts have been aborted.
  void drop_all();

 private:
  enum class Phase : std::uint8_t { kConnecting, kIdle, kLaunching, kRunning, kFinishing, kFinished };

  struct Turn {
    std::vector<NcclWork> works;       ///< one, or a send and a receive
    std::vector<HeaderBytes> headers;  ///< two of each rank: of its first work and of its last
    OperationHandle exchange;          ///< of the headers
  };

  struct Launched {
    OwnedGpuEvent begun;
    OwnedGpuEvent ended;
    Record record;
    std::optional<std::chrono::steady_clock::time_point> deadline;  ///< from when it was seen to have begun
  };

  void watch_launched();
  void finish_launch();
  void announce(Turn& turn);
  [[nodiscard]] bool step();
  [[nodiscard]] bool is_agreed(const Turn& turn);
  void launch(const Turn& turn);
  void put(const NcclCall& one);
  void complete();
  void call(nccl::Status status, const char* action) const;
  void fail(const std::exception& error);
  void fail(FailureKind kind, const std::string& what, std::vector<Rank> suspects);

  const nccl::Api& api_;
  NcclDevice& device_;
  Communicator& hosts_;
  OperationBook& book_;
  NcclDevice::Stream stream_;
  nccl::Comm comm_ = nullptr;
  Phase phase_ = Phase::kConnecting;
  std::chrono::milliseconds limit_;
  std::deque<Launched> launched_;
  std::chrono::steady_clock::time_point next_watch_;
  std::atomic<bool> is_waiting_{false};
  OwnedGpuEvent begun_;                ///< before the turn in place that is being launched
  OwnedGpuEvent last_in_place_;        ///< TransferGate::last_transfer
  std::unique_lock<std::mutex> gate_;  ///< held while a turn in place is being launched
  OwnedGpuEvent passed_;               ///< behind the turn that runs
  std::deque<NcclWork> halves_;        ///< of the ring: all sends, or all receives
  std::deque<Turn> turns_;
};

}  // namespace concerto
