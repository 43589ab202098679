// Carries the messages of a node at a relaxed level through the communicator's mailbox, and notices broken links.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <utility>
#include <vector>

#include "cluster/effects.hpp"
#include "cluster/metrics/relaxed_meter.hpp"
#include "comm/communicator.hpp"

namespace concerto {

/// Use it from one thread.
class PeerMail {
 public:
  /// `run` tells this training from earlier ones on the same connections. A link counts as broken if it has carried
  /// nothing for `most_silent_seconds`. `communicator` and `meter` must outlive this object.
  PeerMail(Communicator& communicator, std::uint32_t run, double most_silent_seconds, RelaxedMeter& meter);

  void queue(const SendMessage& effect);
  void flush();
  /// Returns the messages that have arrived, with their senders.
  [[nodiscard]] std::vector<std::pair<Rank, PeerMessage>> receive(double now);
  /// Returns a peer whose link is broken.
  [[nodiscard]] std::optional<Rank> broken_link();
  [[nodiscard]] std::uint64_t bytes_sent() const noexcept { return bytes_sent_; }

 private:
  Mailbox* mailbox_;
  RelaxedMeter* meter_;
  Rank self_;
  std::uint32_t run_;
  double most_silent_seconds_;
  double now_ = 0.0;
  std::vector<double> silences_;
  std::vector<Letter> queued_;
  std::uint64_t bytes_sent_ = 0;
};

}  // namespace concerto
