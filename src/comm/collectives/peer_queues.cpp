// See peer_queues.hpp.
#include "comm/collectives/peer_queues.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

#include <fmt/format.h>

#include "base/codec/record.hpp"

namespace concerto {
namespace {

constexpr std::size_t kMostLetterHeadBytes = 1024;
constexpr std::uint64_t kMostLetterBytes = std::uint64_t{1} << 38U;

OperationRole counterpart(OperationRole role) {
  if (role == OperationRole::kRound) return role;
  return role == OperationRole::kSender ? OperationRole::kReceiver : OperationRole::kSender;
}

template <class Byte>
std::span<Byte> first_segment(std::span<Byte> piece) {
  return piece.first(std::min(piece.size(), PeerQueues::kSegmentBytes));
}

}  // namespace

void PeerQueues::start(const Part& part, bool must_tell, bool must_hear) {
  last_round_ = std::max(last_round_, part.header.round);
  if (must_tell || !part.to.empty() || !is_short_piece(part.from.size())) {
    const auto payload = part.to.first(is_short_piece(part.to.size()) ? part.to.size() : 0);
    headers_.push_back({part.record, MessageKind::kHeader, payload, encode(part.header, part.to)});
  }
  Matching& queues = matching(part.header.role);
  if (must_hear || !part.from.empty() || !is_short_piece(part.to.size())) queues.unheard.push_back(part);
  match(queues);
}

void PeerQueues::match(Matching& queues) {
  while (!queues.early.empty() && !book_->failed()) {
    const auto& [theirs, message] = queues.early.front();
    if (queues.unheard.empty() || theirs.round < queues.unheard.front().header.round) {
      if (theirs.role == OperationRole::kRound && theirs.round <= last_round_) reject_unanswered(theirs, peer_, self_);
      return;
    }
    const Part& part = queues.unheard.front();
    if (theirs.round > part.header.round) return reject_unanswered(part.header, self_, peer_);
    if (auto failure = disagreement(part.header, theirs, self_, peer_, book_->formation())) {
      book_->fail(*std::move(failure));
      return;
    }
    accept(queues, part, std::span(message).subspan(kHeaderBytes));
    queues.unheard.pop_front();
    queues.early.pop_front();
  }
}

void PeerQueues::reject_unanswered(const OperationHeader& header, Rank author, Rank other) {
  const Formation& formation = book_->formation();
  book_->fail(header.tag, FailureKind::kMismatch,
              fmt::format("rank {} has {} bytes for rank {} and expects {} bytes, which that worker has not planned",
                          formation.rank_at(author), header.gives, formation.rank_at(other), header.takes),
              {peer_});
}

void PeerQueues::accept(Matching& queues, const Part& part, std::span<const std::byte> short_piece) {
  std::ranges::copy(short_piece, part.from.begin());
  book_->count_bytes(*part.record, 0, short_piece.size());
  if (!is_short_piece(part.from.size())) queues.being_filled.push_back(part);
  if (is_short_piece(part.to.size())) return;
  const bool is_round = part.header.role == OperationRole::kRound;
  for (std::size_t done = 0; done < part.to.size(); done += kSegmentBytes) {
    segments_.push_back({part.record, is_round ? MessageKind::kRoundSegment : MessageKind::kTransferSegment,
                         first_segment(part.to.subspan(done))});
  }
}

void PeerQueues::post(const Letter& letter) {
  const std::span<const std::byte> body = letter.body ? *letter.body : std::span<const std::byte>();
  const bool is_short = is_short_piece(body.size());
  RecordEncoder fields;
  fields(std::uint64_t{body.size()}, letter.head);
  if (is_short) fields.to_end(body);
  letters_.push_back({nullptr, MessageKind::kLetter, {}, std::move(fields).bytes()});
  for (std::size_t done = 0; !is_short && done < body.size(); done += kSegmentBytes)
    letters_.push_back({nullptr, MessageKind::kLetterSegment, first_segment(body.subspan(done)), {}, letter.body});
}

void PeerQueues::begin_letter() {
  RecordDecoder fields(incoming_header_);
  std::uint64_t bytes = 0;
  fields(bytes, arriving_.head);
  if (!fields.ok() || bytes > kMostLetterBytes || fields.rest().size() != (is_short_piece(bytes) ? bytes : 0))
    return reject_message();
  auto body = std::make_shared<std::vector<std::byte>>(bytes);
  std::ranges::copy(fields.rest(), body->begin());
  unfilled_ = std::span(*body).subspan(fields.rest().size());
  arriving_.peer = peer_;
  arriving_.body = std::move(body);
  end_letter_if_whole();
}

void PeerQueues::end_letter_if_whole() {
  if (unfilled_.empty()) arrived_.push_back(std::exchange(arriving_, {}));
}

void PeerQueues::take_letters(std::vector<Letter>& letters) {
  std::ranges::move(std::exchange(arrived_, {}), std::back_inserter(letters));
}

/// Headers overtake letters and segments. They are released even after a failure, so that the peer sees a disagreement
/// too.
void PeerQueues::release(std::vector<TransportMessage>& messages) {
  while (bytes_in_transport_ < 2 * kSegmentBytes) {
    std::deque<Outbound>& queue =
        !headers_.empty() || book_->failed() ? headers_ : (letters_.empty() ? segments_ : letters_);
    if (queue.empty()) return;
    const Outbound& next = in_transport_.emplace_back(std::move(queue.front()));
    queue.pop_front();
    bytes_in_transport_ += next.bytes().size();
    messages.push_back({peer_, next.kind, next.bytes()});
  }
}

void PeerQueues::on_sent() {
  const Outbound& sent = in_transport_.front();
  bytes_in_transport_ -= sent.bytes().size();
  if (sent.record != nullptr) book_->count_bytes(*sent.record, sent.payload.size(), 0);
  in_transport_.pop_front();
}

std::deque<PeerQueues::Part>& PeerQueues::being_filled(MessageKind kind) {
  return matching(kind == MessageKind::kRoundSegment ? OperationRole::kRound : OperationRole::kReceiver).being_filled;
}

std::span<std::byte> PeerQueues::place_for(MessageKind kind, std::size_t bytes) {
  if (kind == MessageKind::kHeader) {
    if (bytes >= kHeaderBytes && bytes <= kHeaderBytes + kShortPieceBytes) {
      incoming_header_.resize(bytes);
      return incoming_header_;
    }
  } else if (kind == MessageKind::kLetter) {
    if (unfilled_.empty() && bytes <= kMostLetterHeadBytes + kShortPieceBytes) {
      incoming_header_.resize(bytes);
      return incoming_header_;
    }
  } else if (kind == MessageKind::kLetterSegment) {
    if (first_segment(unfilled_).size() == bytes) return first_segment(unfilled_);
  } else if (const auto& parts = being_filled(kind); !parts.empty()) {
    const std::span<std::byte> place = first_segment(parts.front().from);
    if (place.size() == bytes) return place;
  }
  reject_message();
  return {};
}

void PeerQueues::on_received(MessageKind kind) {
  if (kind == MessageKind::kHeader) {
    const std::optional<OperationHeader> header = decode(incoming_header_);
    if (!header) return reject_message();
    Matching& queues = matching(counterpart(header->role));
    queues.early.push_back({*header, std::exchange(incoming_header_, {})});
    return match(queues);
  }
  if (kind == MessageKind::kLetter) return begin_letter();
  if (kind == MessageKind::kLetterSegment) {
    unfilled_ = unfilled_.subspan(first_segment(unfilled_).size());
    return end_letter_if_whole();
  }
  std::deque<Part>& parts = being_filled(kind);
  Part& part = parts.front();
  const std::size_t bytes = first_segment(part.from).size();
  book_->count_bytes(*part.record, 0, bytes);
  part.from = part.from.subspan(bytes);
  if (part.from.empty()) parts.pop_front();
}

void PeerQueues::reject_message() {
  const std::string what = fmt::format("rank {} sent an invalid message", book_->formation().rank_at(peer_));
  book_->fail({.failure = {FailureKind::kCorrupt, what}, .suspects = {peer_}});
}

bool PeerQueues::has_unsent_header() const {
  return !headers_.empty() || std::ranges::contains(in_transport_, MessageKind::kHeader, &Outbound::kind);
}

std::vector<Record> PeerQueues::waiting() const {
  std::vector<Record> records;
  const auto add = [&](const auto& queue) {
    for (const auto& entry : queue) {
      if (entry.record != nullptr) records.push_back(entry.record);
    }
  };
  for (const Matching& queues : roles_) {
    add(queues.being_filled);
    add(queues.unheard);
  }
  for (const auto* queue : {&in_transport_, &segments_, &headers_}) add(*queue);
  return records;
}

}  // namespace concerto
