// Operations outside of training in which every worker waits for all others. These are collectives, and work whose
// outcome all workers must learn.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <vector>

#include "concerto/base/error.hpp"
#include "concerto/comm/communicator.hpp"

#include "data/team/team.hpp"

namespace concerto {

/// Returns whether a failure has exit status 2. Workers pass this on, so that the job's exit status does not depend on
/// which worker exits first.
[[nodiscard]] bool is_bad_input(const std::exception& failure);

/// The epoch of the first membership view.
inline constexpr std::uint32_t kFirstMembership = 1;

/// An error in one worker's work that all workers know of.
class SharedError : public Error {
 public:
  explicit SharedError(const Error& error) : Error(error) {}
};

[[nodiscard]] inline ErrorReason reason_of(const std::exception& failure) noexcept {
  const auto* const error = dynamic_cast<const Error*>(&failure);
  return error != nullptr ? error->reason() : ErrorReason::kOther;
}

/// Runs the operations of one `Purpose`. Use it from one thread. Every worker must use one object for each purpose, and
/// call the same methods in the same order.
class RankSteps {
 public:
  RankSteps(Communicator& communicator, std::uint32_t membership, Purpose purpose)
      : communicator_(communicator), membership_(membership), purpose_(purpose) {}

  [[nodiscard]] Rank rank() const noexcept { return communicator_.rank(); }
  [[nodiscard]] Rank ranks() const noexcept { return communicator_.size(); }
  /// Returns the rank number of the worker at position `place`.
  [[nodiscard]] Rank rank_at(Rank place) const noexcept { return communicator_.rank_at(place); }

  /// The collectives block until they are done. On failure they throw Error{kIo}, which names the purpose and the
  /// suspected workers. These may include workers that gave up because of the one that was lost.
  void all_gather(std::span<std::byte> buffer, std::span<const GatherBlock> blocks);
  void broadcast(Rank root, std::span<std::byte> buffer);
  /// See `Communicator::all_to_all`.
  void all_to_all(std::span<const std::byte> given, std::span<std::byte> received, std::span<const std::size_t> sizes);
  /// Returns the first member's `mine` on all workers.
  [[nodiscard]] std::string text_of_first(std::string mine);

  /// Runs `work` on a separate thread, and returns when all workers have finished theirs. Failures are thrown once all
  /// have stopped. A worker whose work failed throws its own error. The others throw an error with that worker's rank
  /// and message, whose code is kBadInput if `is_bad_input` holds and kIo otherwise. A lost worker causes Error{kIo},
  /// but a live one may take any time as long as it makes progress.
  void work_together(const std::function<void()>& work);
  /// Like `work_together`, but runs on the calling thread, and `work` may exchange messages. If `work` fails on any
  /// worker, all workers throw the same error.
  void work_as_team(const std::function<void(const data::Team&)>& work);
  /// Throws an error that all workers know of as a `SharedError`, after a barrier. Without the barrier, the first
  /// worker to give up would abort the others' exchanges, and the errors that they report would depend on a race.
  [[noreturn]] void fail_together(const Error& error);

 private:
  [[nodiscard]] OperationTag next_tag();
  void wait(const OperationHandle& operation, bool synchronizes = true);
  /// Waits until all workers have called this, or one is lost.
  void meet_for_the_last_time();

  Communicator& communicator_;
  std::uint32_t membership_;
  Purpose purpose_;
  std::uint64_t operations_ = 0;
};

}  // namespace concerto
