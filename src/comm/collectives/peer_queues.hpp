// Matches the operations of a worker with those of one peer, and decides which message goes to that peer next.
//
// A short piece travels with its header. A long piece follows in segments, once the receiver's header has shown that it
// expects this piece. The segments therefore go straight to their destination, and they need no acknowledgments.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <span>
#include <utility>
#include <vector>

#include "comm/collectives/operation_book.hpp"
#include "comm/collectives/operation_header.hpp"
#include "comm/collectives/transport.hpp"

namespace concerto {

/// Not thread-safe. It holds a copy of an operation's `Record` for as long as anything of that operation remains to be
/// sent or received. It reports a disagreement or an invalid message as the failure of the book.
class PeerQueues {
 public:
  /// Long pieces are cut into segments of this size, so that a header never waits behind much payload.
  static constexpr std::size_t kSegmentBytes = std::size_t{1} << 20U;

  /// The part of an operation that concerns this peer.
  struct Part {
    Record record;
    OperationHeader header;
    std::span<const std::byte> to;
    std::span<std::byte> from;
  };

  PeerQueues(OperationBook& book, Rank self, Rank peer) : book_(&book), self_(self), peer_(peer) {}

  /// Starts a part. Every round must be started, even if it is empty. A header is sent or awaited if the sizes require
  /// it, or if the corresponding flag is set.
  void start(const Part& part, bool must_tell, bool must_hear);
  void post(const Letter& letter);
  /// Moves the letters that have arrived to the end of `letters`.
  void take_letters(std::vector<Letter>& letters);
  [[nodiscard]] bool has_letters() const noexcept { return !arrived_.empty(); }
  /// Appends the messages that may now be given to the transport.
  void release(std::vector<TransportMessage>& messages);
  /// Returns the operations that are waiting for this peer, in any order and possibly more than once.
  [[nodiscard]] std::vector<Record> waiting() const;
  [[nodiscard]] bool has_unsent_header() const;

  // These follow `TransportEvents`.
  [[nodiscard]] std::span<std::byte> place_for(MessageKind kind, std::size_t bytes);
  void on_received(MessageKind kind);
  void on_sent();

 private:
  struct Outbound {
    Record record;  ///< Null for a letter.
    MessageKind kind = MessageKind::kHeader;
    std::span<const std::byte> payload;
    std::vector<std::byte> header{};      ///< The whole message, if it is a header.
    std::shared_ptr<const void> owner{};  ///< Keeps the body of a letter alive.

    [[nodiscard]] std::span<const std::byte> bytes() const { return header.empty() ? payload : header; }
  };
  struct EarlyHeader {
    OperationHeader header;
    std::vector<std::byte> message;
  };
  /// The operations of one of this worker's roles.
  struct Matching {
    std::deque<Part> unheard;       ///< The parts that wait for the peer's header.
    std::deque<EarlyHeader> early;  ///< The headers that wait for their part to start.
    std::deque<Part> being_filled;  ///< The parts that wait for segments. `from` is what is still missing.
  };

  [[nodiscard]] Matching& matching(OperationRole role) { return roles_.at(std::to_underlying(role)); }
  [[nodiscard]] std::deque<Part>& being_filled(MessageKind kind);
  void match(Matching& queues);
  void accept(Matching& queues, const Part& part, std::span<const std::byte> short_piece);
  /// Reports that `other` has started the round of `header` without a matching part for its `author`.
  void reject_unanswered(const OperationHeader& header, Rank author, Rank other);
  void reject_message();
  void begin_letter();
  void end_letter_if_whole();

  OperationBook* book_;
  Rank self_;
  Rank peer_;
  std::uint64_t last_round_ = 0;
  std::array<Matching, 3> roles_;
  std::vector<std::byte> incoming_header_;
  std::deque<Outbound> headers_;
  std::deque<Outbound> letters_;
  std::deque<Outbound> segments_;
  std::deque<Outbound> in_transport_;
  std::size_t bytes_in_transport_ = 0;
  Letter arriving_;
  std::span<std::byte> unfilled_;  ///< What is still missing of its body.
  std::vector<Letter> arrived_;
};

}  // namespace concerto
