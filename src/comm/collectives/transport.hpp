// A transport carries messages between the hosts of a communicator. It knows nothing of operations.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "concerto/base/ids.hpp"

namespace concerto {

/// Tells the receiver what a message holds.
enum class MessageKind : std::uint8_t {
  kHeader,           ///< An `OperationHeader`, followed by the piece if that is short.
  kRoundSegment,     ///< The next bytes of a long piece of an exchange.
  kTransferSegment,  ///< The next bytes of a long piece of a send.
  kLetter,           ///< The sizes of a letter's head and body, the head, and the body if that is short.
  kLetterSegment,    ///< The next bytes of a long body.
};

struct TransportMessage {
  Rank peer = 0;
  MessageKind kind = MessageKind::kHeader;
  std::span<const std::byte> bytes;  ///< Never empty. They stay valid until `on_sent`.
};

/// A transport calls these functions from any thread, even from within `Transport::send`. They do not wait for peers.
class TransportEvents {
 public:
  virtual ~TransportEvents() = default;
  /// Returns the memory for the next message from `peer`. If it is empty, the message is invalid and is dropped.
  [[nodiscard]] virtual std::span<std::byte> place_for(Rank peer, MessageKind kind, std::size_t bytes) = 0;
  /// Reports that this memory has been filled.
  virtual void on_received(Rank peer, MessageKind kind) = 0;
  /// Reports that the transport no longer needs the bytes of the oldest message to `peer`.
  virtual void on_sent(Rank peer) = 0;
  virtual void on_lost(Rank peer, const std::string& why) = 0;
};

/// The connections of one worker with all others. The messages to a peer arrive in order.
class Transport {
 public:
  virtual ~Transport() = default;
  /// Queues the messages, and does not wait. Calls do not overlap with each other or with `close`.
  virtual void send(std::vector<TransportMessage> messages) = 0;
  /// Ends all connections. Messages that have been reported as sent still arrive. After it returns, the transport
  /// reports no event and touches no message. It must not be called from an event.
  virtual void close() noexcept = 0;
};

}  // namespace concerto
