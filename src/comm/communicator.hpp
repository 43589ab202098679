// Collective operations among the ranks of a run: the moves of the strong level.
//
// An operation is started by every rank that takes part, in the same order on all of them, with the same tag; it runs
// while the caller computes, and its handle says whether it is pending, done or failed. Nothing blocks but wait(). The
// first failure fails the communicator for good: every pending and later operation fails, and a new communicator, under
// a new epoch, has to be made. A caller's buffers belong to the operation until its handle says done, or until abort()
// has returned.
//
// A communicator moves bytes. It never adds numbers: sums are made by the caller in the order of a fixed tree
// (base/tree_sum.hpp), so that they depend on no library and on no number of ranks. It reports whom it suspects,
// possibly nobody: who is really to blame is decided by the node, which knows every rank's progress.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/base/ids.hpp"

#include "base/result.hpp"
#include "comm/mailbox.hpp"

namespace concerto {

/// What ranks do together. The one list: what meets under the same purpose must be the same thing.
enum class Purpose : std::uint32_t {
  kUserRows,
  kItemRows,
  kEpochSums,  ///< what is measured after an epoch
  kDataFacts,  ///< what all must know of the data before training
  kResultRows,
  kEndOfTraining,
  kReadiness,  ///< that all are ready to train
  kModelFiles,
  kPublication,  ///< whether the model is written, and what it was trained on
  kPacing,
  kConsistencyMetrics,
  kLinkProbe,
  kRecovery,  ///< who has which blocks after a change of members, and the newest of them
  kSnapshots,
  kPreparation,
};
[[nodiscard]] std::string_view to_string(Purpose purpose) noexcept;

enum class OperationKind : std::uint8_t {
  kExchange,
  kAllGather,
  kGather,
  kBroadcast,
  kBarrier,
  kAllToAll,
  kTransfer,   ///< A send, and the receive that it meets.
  kInPlace,    ///< An exchange between GPUs.
  kAgreement,  ///< The announcement of several exchanges between GPUs.
};

/// Which operation of the run this is. Every rank derives it from (configuration, membership, step), never from
/// what has arrived; ranks that meet with different tags fail with kMismatch rather than hang or mix bytes.
struct OperationTag {
  std::uint32_t membership = 0;
  Purpose purpose = Purpose::kUserRows;
  std::uint64_t step = 0;
  std::uint64_t index = 0;                        ///< of the operation within its step
  OperationKind kind = OperationKind::kExchange;  ///< The communicator sets this field and the next.
  std::uint64_t layout = 0;                       ///< A checksum of the root and the sizes, if all workers know them.

  [[nodiscard]] OperationTag as(OperationKind new_kind, std::uint64_t new_layout = 0) const noexcept {
    return {membership, purpose, step, index, new_kind, new_layout};
  }
  friend bool operator==(const OperationTag&, const OperationTag&) = default;
};
/// Returns a text such as "all-gather (membership 1, step 12, user factors, operation 3)".
[[nodiscard]] std::string to_string(const OperationTag& tag);

/// One worker's part of a round of data, by peer. An empty piece takes no message. Pieces to send may overlap. The
/// piece for this worker itself is copied, unless both spans are the same memory.
struct Pieces {
  std::vector<std::span<const std::byte>> to;
  std::vector<std::span<std::byte>> from;
};

enum class OperationState : std::uint8_t { kPending, kDone, kFailed };

/// A started operation. Thread-safe.
class Operation {
 public:
  virtual ~Operation() = default;
  [[nodiscard]] virtual OperationState state() const noexcept = 0;
  /// Bytes sent and received so far; never falls. Progress for those who watch whether a rank is stalled.
  [[nodiscard]] virtual std::uint64_t bytes_moved() const noexcept = 0;
};
using OperationHandle = std::shared_ptr<const Operation>;

/// Why a communicator failed.
struct CommFailure {
  Failure failure;  ///< its message names operation, tag and what was met
  OperationTag tag{};
  std::vector<Rank> suspects{};  ///< possibly empty
};

struct CommCounters {
  std::uint64_t bytes_sent = 0;  ///< payload, to other ranks
  std::uint64_t bytes_received = 0;
  std::uint64_t messages_sent = 0;  ///< The number of messages between the hosts, with or without payload.
  std::uint64_t operations = 0;
  std::uint64_t interrupted_operations = 0;  ///< of these: pending when the communicator failed, or started later
};

class Communicator {
 public:
  virtual ~Communicator() = default;
  /// "inproc", "gloo", "channel", "nccl".
  [[nodiscard]] virtual std::string_view name() const noexcept = 0;
  [[nodiscard]] virtual Rank rank() const noexcept = 0;
  [[nodiscard]] virtual Rank size() const noexcept = 0;
  /// Ranks of a communicator are places, 0 to size() - 1, also as suspects. This is the run's rank at a place: the
  /// number that people read, and that stands in the messages of failures.
  [[nodiscard]] virtual Rank rank_at(Rank place) const noexcept { return place; }

  // One thread at a time may start operations. The operations among all workers end in the order in which they were
  // started, but they run at the same time. Buffers are host memory. The time limit counts from the call.

  /// Moves one round of data. All workers call it in the same order, and each knows only its own sizes. If a worker
  /// sends a piece that its peer does not expect, the peer fails with kMismatch when the piece arrives. If it omits a
  /// piece, the peer fails with kMismatch at its next message, or at the time limit.
  [[nodiscard]] virtual OperationHandle exchange(const OperationTag& tag, const Pieces& pieces) = 0;

  /// Every worker has the same layout of `buffer` and list of blocks. It fills those that it owns, and afterwards all
  /// are filled. Blocks may differ in size, be empty, and lie in any order, but they must not overlap. If the blocks of
  /// a worker are not adjacent, each of their runs takes an exchange.
  [[nodiscard]] OperationHandle all_gather(const OperationTag& tag, std::span<std::byte> buffer,
                                           std::span<const GatherBlock> blocks);
  /// `root` receives the bytes of all ranks, one after another in the order of ranks, of the sizes given (the same list
  /// on all ranks). `received` is used on the root only.
  [[nodiscard]] OperationHandle gather(const OperationTag& tag, Rank root, std::span<const std::byte> mine,
                                       std::span<std::byte> received, std::span<const std::size_t> sizes);
  /// Every worker sends one piece to every worker, itself included. `sizes[from * size() + to]` is the size of a piece,
  /// and the list is the same on all workers. `given` and `received` hold their pieces in the order of the workers.
  [[nodiscard]] OperationHandle all_to_all(const OperationTag& tag, std::span<const std::byte> given,
                                           std::span<std::byte> received, std::span<const std::size_t> sizes);
  /// `root` sends `buffer` to each other worker, whose buffer has the same size.
  [[nodiscard]] OperationHandle broadcast(const OperationTag& tag, Rank root, std::span<std::byte> buffer);
  [[nodiscard]] OperationHandle barrier(const OperationTag& tag);
  /// Returns an empty piece to and from each worker.
  [[nodiscard]] Pieces empty_pieces() const;

  /// The sends of a rank to another meet that one's receives from it in the order in which both start them; tags and
  /// sizes are compared. Sends and receives may cross each other and operations of all ranks. Other ranks take no part.
  [[nodiscard]] virtual OperationHandle send(const OperationTag& tag, Rank to, std::span<const std::byte> buffer) = 0;
  [[nodiscard]] virtual OperationHandle receive(const OperationTag& tag, Rank from, std::span<std::byte> buffer) = 0;

  [[nodiscard]] virtual Mailbox& mailbox() = 0;

  /// Blocks until the operation is done or failed.
  [[nodiscard]] virtual Result<void> wait(const OperationHandle& operation) = 0;
  /// Called, from any thread, after an operation has become done or failed. Set before the first operation.
  virtual void on_change(std::function<void()> notify) = 0;

  /// Fails all operations at once, here and, as their connections end, on other ranks. From any thread; when it returns
  /// no buffer is touched any more. Never blocks for longer than a second (nccl: ends the process if the library
  /// hangs).
  virtual void abort(std::string_view reason) noexcept = 0;
  /// Set once any operation has failed.
  [[nodiscard]] virtual std::optional<CommFailure> failure() const = 0;
  [[nodiscard]] virtual CommCounters counters() const noexcept = 0;
};

/// How long a rank waits for the others in an operation before it fails with kTimeout. Slow ranks are not failures:
/// the node tells slow from stalled, and this is the limit behind which nobody waits any more.
struct CommLimits {
  std::chrono::milliseconds operation{120'000};
  std::chrono::milliseconds connect{30'000};
  /// Of that, for one connection of Gloo with a port that is known to be open: the system tries three times in 7 s.
  std::chrono::milliseconds reach{7'000};
  std::chrono::milliseconds arrival{0};  ///< how much longer than `connect` ranks may take to come at all
  /// Returns when any worker last made progress. If it is set, `operation` counts from then. It must not block.
  std::function<std::chrono::steady_clock::time_point()> last_progress{};
};

}  // namespace concerto
