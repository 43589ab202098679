// Turns messages into letters and back (see peer_mail.hpp).
#include "cluster/relaxed/peer_mail.hpp"

#include <algorithm>

#include <fmt/format.h>

namespace concerto {

PeerMail::PeerMail(Communicator& communicator, std::uint32_t run, double most_silent_seconds, RelaxedMeter& meter)
    : mailbox_(&communicator.mailbox()),
      meter_(&meter),
      self_(communicator.rank()),
      run_(run),
      most_silent_seconds_(most_silent_seconds),
      silences_(communicator.size()) {}

void PeerMail::queue(const SendMessage& effect) {
  const std::optional<Piece>& piece = effect.message.piece;
  const Letter& letter =
      queued_.emplace_back(effect.to, encode_head(effect.message, run_), piece ? piece->payload : nullptr);
  meter_->record_message(effect.message, letter.head.size());
  bytes_sent_ += letter.head.size() + (piece ? piece->bytes() : 0);
}

void PeerMail::flush() {
  if (!queued_.empty()) mailbox_->post(std::exchange(queued_, {}));
}

std::vector<std::pair<Rank, PeerMessage>> PeerMail::receive(double now) {
  constexpr double kLongestTurn = 1.0;  // Any more means that this process was suspended.
  const double passed = std::min(now - std::exchange(now_, now), kLongestTurn);
  for (double& silence : silences_) silence += passed;
  silences_[self_] = 0.0;
  std::vector<std::pair<Rank, PeerMessage>> messages;
  for (Letter& letter : mailbox_->take_letters()) {
    silences_[letter.peer] = 0.0;
    auto parsed = parse_message(letter.head, std::move(letter.body));
    if (!parsed) mailbox_->give_up_on(letter.peer, "it has sent an invalid message");
    if (parsed && parsed->second == run_) messages.emplace_back(letter.peer, std::move(parsed->first));
  }
  return messages;
}

std::optional<Rank> PeerMail::broken_link() {
  const auto longest = std::ranges::max_element(silences_);
  if (*longest > most_silent_seconds_) {
    mailbox_->give_up_on(static_cast<Rank>(longest - silences_.begin()),
                         fmt::format("it has carried nothing for {:.0f} s", *longest));
  }
  return mailbox_->lost_peer();
}

}  // namespace concerto
