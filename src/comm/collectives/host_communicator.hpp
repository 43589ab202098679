// The communicator for host memory, over any transport.
#pragma once

#include <condition_variable>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <thread>
#include <utility>
#include <vector>

#include "comm/collectives/operation_book.hpp"
#include "comm/collectives/peer_queues.hpp"
#include "comm/collectives/transport.hpp"
#include "comm/communicator.hpp"

namespace concerto {

/// Operations advance in the events of the transport. The communicator's own thread only ends them and watches their
/// time limit, so a callback of `on_change` never runs in the transport's thread. If no operation is pending, the
/// destructor lets the peers receive what was sent. Otherwise it aborts.
class HostCommunicator final : public Communicator, public Mailbox, public TransportEvents {
 public:
  HostCommunicator(Rank rank, Rank size, const CommLimits& limits, const Formation& formation = {});
  ~HostCommunicator() override;
  /// Takes the transport that reports to this object. Call it before the first operation. `name` is a literal. A single
  /// worker needs no transport.
  void attach(std::string_view name, std::unique_ptr<Transport> transport);

  [[nodiscard]] std::string_view name() const noexcept override { return name_; }
  [[nodiscard]] Rank rank() const noexcept override { return rank_; }
  [[nodiscard]] Rank size() const noexcept override { return size_; }
  [[nodiscard]] Rank rank_at(Rank place) const noexcept override { return book_.formation().rank_at(place); }
  [[nodiscard]] OperationHandle exchange(const OperationTag& tag, const Pieces& pieces) override;
  [[nodiscard]] OperationHandle send(const OperationTag& tag, Rank to, std::span<const std::byte> buffer) override;
  [[nodiscard]] OperationHandle receive(const OperationTag& tag, Rank from, std::span<std::byte> buffer) override;
  [[nodiscard]] Mailbox& mailbox() override { return *this; }
  [[nodiscard]] Result<void> wait(const OperationHandle& operation) override { return book_.wait(operation); }
  void on_change(std::function<void()> notify) override { book_.set_notify(std::move(notify)); }
  void abort(std::string_view reason) noexcept override;
  [[nodiscard]] std::optional<CommFailure> failure() const override { return book_.failure(); }
  [[nodiscard]] CommCounters counters() const noexcept override { return book_.counters(); }

  void post(std::vector<Letter> letters) override;
  [[nodiscard]] std::vector<Letter> take_letters() override;
  void on_letter(std::function<void()> notify) override;
  [[nodiscard]] std::optional<Rank> lost_peer() override;
  void give_up_on(Rank peer, const std::string& why) override { on_lost(peer, why); }

  [[nodiscard]] std::span<std::byte> place_for(Rank peer, MessageKind kind, std::size_t bytes) override;
  void on_received(Rank peer, MessageKind kind) override;
  void on_sent(Rank peer) override;
  void on_lost(Rank peer, const std::string& why) override;

 private:
  using Lock = std::unique_lock<std::mutex>;

  /// Opens an operation, and calls `start_parts` with a record whose last copy finishes the operation.
  OperationHandle start(const OperationTag& tag, const std::function<void(const Record&)>& start_parts);
  OperationHandle transfer(const OperationTag& tag, OperationRole role, Rank peer, std::span<const std::byte> to,
                           std::span<std::byte> from);
  void release(Rank peer);
  /// Gives the released messages to the transport, and wakes the communicator's thread if needed. Releases the lock.
  void flush(Lock& lock);
  void run();
  [[nodiscard]] std::vector<Rank> awaited_by(const Record& record) const;
  /// Returns a lost peer for which an operation is waiting.
  [[nodiscard]] std::optional<Rank> missed_peer() const;
  void fail_for_lost_peer(Lock& lock);
  void await_headers_after_mismatch();
  void close_transport() noexcept;

  std::string_view name_;
  const Rank rank_;
  const Rank size_;
  OperationBook book_;
  std::once_flag closing_;

  std::mutex mutex_;
  std::condition_variable changed_;
  std::vector<Record> finished_;  ///< Declared before `peers_`, whose records add to it when they are destroyed.
  std::deque<PeerQueues> peers_;
  std::map<Rank, std::string> lost_;  ///< The reason for each connection that has ended.
  std::vector<TransportMessage> released_;
  std::function<void()> on_letter_ = [] {};
  std::uint64_t rounds_ = 0;
  bool is_flushing_ = false;
  bool is_closed_ = false;
  std::unique_ptr<Transport> transport_;
  std::thread thread_;
};

}  // namespace concerto
