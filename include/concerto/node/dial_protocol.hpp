// How all ranks agree on the sweep from which another setting holds. A state machine, one on each rank.
//
// The coordinator asks all members to hold. Each names a sweep that it has not begun, and works on up to it. The
// highest of these is the change's, which the coordinator proposes as the successor of the roster under which it asked.
// Whichever roster follows ends every hold; if it is another one, the coordinator asks again. While a member is silent
// the others are released, and asked again when it has answered.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "concerto/node/asynchronous.hpp"
#include "concerto/node/dial.hpp"
#include "concerto/node/roster.hpp"

namespace concerto {

struct DialMessage {
  enum class Kind : std::uint8_t { kHold, kRelease, kHeld };
  Kind kind = Kind::kHold;
  std::uint32_t roster = 0;   ///< its epoch
  std::uint32_t attempt = 0;  ///< of that roster's coordinator
  SweepClock sweep = 0;       ///< that the sender holds before
  friend bool operator==(const DialMessage&, const DialMessage&) = default;
};

/// As it travels, and back; nothing for other bytes.
[[nodiscard]] std::vector<std::byte> encode_dial_message(const DialMessage& message);
[[nodiscard]] std::optional<DialMessage> parse_dial_message(std::span<const std::byte> bytes);

struct DialEffects {
  struct Send {
    Rank peer = kNoRank;  ///< never this rank
    DialMessage message;
  };
  /// A roster kDialed, to follow the one of epoch `after`.
  struct Proposal {
    std::uint32_t after = 0;
    DialChange change;
  };
  struct Refusal {
    DialWish wish;
    bool is_too_late = true;  ///< the run ends before it would hold; else another rank coordinates, and is to be asked
  };
  std::vector<Send> sends;  ///< may be lost, if reachable() follows
  std::optional<Proposal> proposal;
  std::vector<Refusal> refusals;
};

/// What an event acts on.
struct DialContext {
  AsynchronousNode& node;
  AsynchronousEffects& of_node;
  DialEffects& out;
  double seconds = 0.0;             ///< since training began
  std::uint32_t epochs_before = 0;  ///< sweep 1 is the epoch after these
};

class DialProtocol {
 public:
  /// `patience`: seconds for which all are held for a silent member; it doubles each time that it runs out.
  explicit DialProtocol(Rank self, double patience = 1.0) : self_(self), first_patience_(patience) {}

  /// On the coordinator. Wishes are served in order; each ends in a roster or a refusal, unless this rank is lost.
  void wish(DialWish wish, const DialContext& context);
  /// Every roster of the training in order, the first one too, once the node has its record. The change that it orders,
  /// which the node then follows.
  std::optional<DialChange> follow(const Roster& roster, const DialContext& context);
  void received(Rank peer, const DialMessage& message, const DialContext& context);
  /// What was sent to the peer may be lost.
  void reachable(Rank peer, DialEffects& out) const;
  /// Regularly while has_wish().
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
  DialMessage directive_;              ///< the coordinator's latest; it may be of a roster that is yet to come here
  std::optional<DialMessage> answer_;  ///< to it

  // The coordinator's.
  std::deque<DialWish> wishes_;
  Stage stage_ = Stage::kIdle;
  std::map<Rank, SweepClock> holds_;  ///< in this attempt
  std::string proposed_;              ///< the order
  double asked_at_ = 0.0;
  double patience_ = 0.0;
};

}  // namespace concerto
