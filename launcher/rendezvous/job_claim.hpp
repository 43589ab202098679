// A job's name in a store that outlives jobs: one first launcher at a time has it, finds it empty and leaves it empty.
//
// Keys: "job/holder" says who has the name; "job/open" is written anew again and again while launchers are still to
// come, so that a launcher that joins knows a living job from what one that died has left.
#pragma once

#include <atomic>
#include <chrono>
#include <string>
#include <thread>

#include "comm/store.hpp"
#include "options/assignment.hpp"
#include "rendezvous/retry.hpp"

namespace concerto {

/// What waiting is like: `pause` waits a little, and throws to give up.
struct ClaimLimits {
  std::chrono::milliseconds time_to_live{10'000};  ///< the name is free so long after its holder has died
  std::chrono::milliseconds patience{20'000};      ///< with another holder, who may be dead
  std::chrono::milliseconds announce_every{500};
  std::chrono::milliseconds store_silence{60'000};  ///< with a store that does not answer
  RetryPause pause;
};

/// The first launcher's, or that of the first that remains.
class JobClaim {
 public:
  /// Takes the name, waiting for the lease of a holder that may be dead, and erases what is left under it. `store`
  /// outlives it. Error{kBadInput} where somebody living has the name; Error{kIo} where the store does not answer.
  JobClaim(Store& store, const Assignment& assignment, const ClaimLimits& limits);
  /// Takes the name over from a launcher that is gone, in the background, unless the store holds another job by then
  /// than the one whose policy was written at `job_revision`.
  JobClaim(Store& store, Revision job_revision, const ClaimLimits& limits);
  /// Erases what the job has written, while the name is still its own, and gives the name back.
  ~JobClaim();
  JobClaim(const JobClaim&) = delete;
  JobClaim& operator=(const JobClaim&) = delete;
  /// All launchers have come: from now on the name is only kept.
  void stop_announcing() noexcept { is_announcing_ = false; }
  /// The job goes on without this launcher: the destructor erases nothing.
  void bequeath() noexcept { is_bequeathed_ = true; }

 private:
  void take_name(const Assignment& assignment);
  [[nodiscard]] Result<std::string> hold();
  [[nodiscard]] Result<Revision> revision_to_replace();
  [[nodiscard]] Result<std::size_t> erase_all();
  void keep(const std::stop_token& stop);

  Store& store_;
  ClaimLimits limits_;
  std::string shape_;
  std::string holder_;
  Revision inherited_job_ = 0;  ///< 0: this is launcher 0
  bool is_bequeathed_ = false;
  std::atomic<LeaseId> lease_ = 0;
  bool has_name_ = false;  ///< the keeper's, once it runs
  std::atomic<bool> is_announcing_ = false;
  std::jthread keeper_;
};

/// Another launcher's: returns when the first one is seen to live. Error{kIo} after `limit`, Error{kBadInput} where it
/// was told of another number of launchers or ranks, which ends the job for the others too.
void await_claim(Store& store, const Assignment& assignment, std::chrono::milliseconds limit, const RetryPause& pause);

}  // namespace concerto
