// Steps that all ranks of a run take together outside of training, where each waits for all: exchanges, and work of
// which all must know whether it is done.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <vector>

#include "concerto/base/error.hpp"

#include "base/team.hpp"
#include "comm/communicator.hpp"

namespace concerto {

/// Whether a failure has exit status 2. Workers pass this on, so that a job's status is the same whichever ends first.
[[nodiscard]] bool is_bad_input(const std::exception& failure);

/// Of the ranks that a run begins with.
inline constexpr std::uint32_t kFirstMembership = 1;

/// An error of some rank's work, of which all ranks know.
class SharedError : public Error {
 public:
  explicit SharedError(const Error& error) : Error(error) {}
};

[[nodiscard]] inline ErrorReason reason_of(const std::exception& failure) noexcept {
  const auto* const error = dynamic_cast<const Error*>(&failure);
  return error != nullptr ? error->reason() : ErrorReason::kOther;
}

/// The operations of one purpose, outside of training. From one thread. Every rank calls the same members in the same
/// order, of one object for each purpose.
class RankSteps {
 public:
  RankSteps(Communicator& communicator, std::uint32_t membership, Purpose purpose)
      : communicator_(communicator), membership_(membership), purpose_(purpose) {}

  [[nodiscard]] Rank rank() const noexcept { return communicator_.rank(); }
  [[nodiscard]] Rank ranks() const noexcept { return communicator_.size(); }
  /// As Communicator::rank_at.
  [[nodiscard]] Rank rank_at(Rank place) const noexcept { return communicator_.rank_at(place); }

  /// Each waits until it is done. Error{kIo} naming the purpose and the ranks that are suspected: the
  /// one that was lost, and possibly those that gave up before for the same reason.
  void all_gather(std::span<std::byte> buffer, std::span<const GatherBlock> blocks);
  void broadcast(Rank root, std::span<std::byte> buffer);
  void exchange(const Pieces& pieces) { wait(communicator_.exchange(next_tag(), pieces)); }
  /// As Communicator::all_to_all.
  void all_to_all(std::span<const std::byte> given, std::span<std::byte> received, std::span<const std::size_t> sizes);
  /// All get what the first gives.
  [[nodiscard]] std::string text_of_first(std::string mine);

  /// Does `work` on a thread of its own; returns when every rank's is done. An Error of this rank's work is thrown once
  /// all have stopped; where another's failed, Error{kIo} naming that rank with its message. A rank that dies meanwhile
  /// is an error as above; a living one may take any time, as long as it makes progress.
  void work_together(const std::function<void()>& work);
  /// Like work_together, but on the calling thread, and `work` may exchange messages. All workers throw the same error.
  void work_as_team(const std::function<void(const data::Team&)>& work);
  /// Where all have learnt of an error, as in work_together(): throws it as a SharedError once none can miss it. The
  /// first rank to give up ends the exchanges of all, and what the others say of it would else depend on a race.
  [[noreturn]] void fail_together(const Error& error);

 private:
  [[nodiscard]] OperationTag next_tag();
  void wait(const OperationHandle& operation, bool synchronizes = true);
  /// Until all have come here, or one is gone.
  void meet_for_the_last_time();

  Communicator& communicator_;
  std::uint32_t membership_;
  Purpose purpose_;
  std::uint64_t operations_ = 0;
};

}  // namespace concerto
