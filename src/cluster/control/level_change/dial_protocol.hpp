// The protocol by which all workers agree on the first sweep of a new setting. Each worker runs one instance of this
// state machine.
//
// The coordinator asks all members to hold. Each member names a sweep that it has not begun, and keeps working until it
// reaches that sweep. The change takes effect at the highest of these sweeps. The coordinator proposes it as the
// successor of the membership view under which it asked. Any next view ends all holds. If that view is not the proposed
// one, the coordinator asks again. If a member does not reply, the others are released, and are asked again once it has
// replied.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "cluster/async/protocol/asynchronous.hpp"
#include "cluster/control/level_change/dial.hpp"
#include "cluster/membership/roster.hpp"

namespace concerto {

struct DialMessage {
  enum class Kind : std::uint8_t { kHold, kRelease, kHeld };
  Kind kind = Kind::kHold;
  std::uint32_t roster = 0;   ///< The epoch of the membership view that the message belongs to.
  std::uint32_t attempt = 0;  ///< Numbers the coordinator's attempts to reach an agreement.
  SweepClock sweep = 0;       ///< The sweep that the sender will not begin until the change is decided.
  friend bool operator==(const DialMessage&, const DialMessage&) = default;
};

/// Encodes a message for the network, and parses it. Parsing returns nullopt if the bytes are malformed.
[[nodiscard]] std::vector<std::byte> encode_dial_message(const DialMessage& message);
[[nodiscard]] std::optional<DialMessage> parse_dial_message(std::span<const std::byte> bytes);

struct DialEffects {
  struct Send {
    Rank peer = kNoRank;  ///< Never this worker itself.
    DialMessage message;
  };
  /// A proposal for a `kDialed` membership view, as the successor of the view with epoch `after`.
  struct Proposal {
    std::uint32_t after = 0;
    DialChange change;
  };
  struct Refusal {
    DialWish wish;
    /// True if the run ends before the change would take effect. False if another worker is the coordinator and must be
    /// asked instead.
    bool is_too_late = true;
  };
  std::vector<Send> sends;  ///< These messages may be lost, provided that `reachable()` is called afterwards.
  std::optional<Proposal> proposal;
  std::vector<Refusal> refusals;
};

/// The state that the protocol reads and changes while it handles an event.
struct DialContext {
  AsynchronousNode& node;
  AsynchronousEffects& of_node;
  DialEffects& out;
  double seconds = 0.0;             ///< The time since training began.
  std::uint32_t epochs_before = 0;  ///< The number of epochs that were completed before sweep 1.
};

class DialProtocol {
 public:
  /// `patience` is how many seconds the other workers are kept waiting for a member that does not reply. The limit
  /// doubles each time it runs out.
  explicit DialProtocol(Rank self, double patience = 1.0) : self_(self), first_patience_(patience) {}

  /// Requests a change. Call this on the coordinator. Requests are served in order. Each one ends in a membership view
  /// or a `Refusal`, unless this worker is lost.
  void wish(DialWish wish, const DialContext& context);
  /// Applies a membership view, and returns the change that it orders, if any. The change is also applied to the node.
  /// Call this with every view of the training in order, including the first, after the node has received the view's
  /// `Membership`.
  std::optional<DialChange> follow(const Roster& roster, const DialContext& context);
  void received(Rank peer, const DialMessage& message, const DialContext& context);
  /// Resends the current message to `peer`, because what was sent to it before may have been lost.
  void reachable(Rank peer, DialEffects& out) const;
  /// Advances the protocol. Call this regularly while `has_wish()` is true.
  void poll(const DialContext& context);

  [[nodiscard]] bool has_wish() const noexcept { return !wishes_.empty(); }

 private:
  enum class Stage : std::uint8_t { kIdle, kGathering, kSuspended, kProposed };

  void ask(const DialContext& context);
  void conclude(const DialContext& context);
  void release(Stage next, const DialContext& context);
  void refuse(bool is_too_late, const DialContext& context);
  void tell_all(DialEffects& out) const;
  void obey(const DialContext& context);
  [[nodiscard]] bool is_coordinator() const noexcept { return !members_.empty() && members_.front() == self_; }

  Rank self_;
  double first_patience_;
  std::uint32_t roster_ = 0;
  std::vector<Rank> members_;
  bool is_training_ = true;
  /// The coordinator's latest `kHold` or `kRelease` message. It may belong to a membership view that this worker has
  /// not seen yet.
  DialMessage directive_;
  std::optional<DialMessage> answer_;  ///< This worker's reply to `directive_`.

  // Only the coordinator uses the following fields.
  std::deque<DialWish> wishes_;
  Stage stage_ = Stage::kIdle;
  std::map<Rank, SweepClock> holds_;  ///< The sweep before which each member has promised to wait in this attempt.
  std::string proposed_;              ///< The encoded change that was proposed.
  double asked_at_ = 0.0;
  double patience_ = 0.0;
};

}  // namespace concerto
