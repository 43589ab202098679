// What the launchers of a job tell each other through its store: who is there, whose ranks have ended, and which
// failure was the first.
//
// Keys: "seats/I" says which process is launcher I, for the whole job. "launchers/I/alive" holds the name of its
// machine and lives as long as its lease; "stopping", "heard", "ended" and "left" beside it are its words.
// "launchers/failure" is written once, by whoever comes first.
#pragma once

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "comm/store.hpp"
#include "rendezvous/job_services.hpp"
#include "rendezvous/retry.hpp"

namespace concerto {

struct LauncherPeerLinkOptions {
  std::uint32_t node = 0;
  std::uint32_t nodes = 1;
  std::chrono::milliseconds lost_after{5'000};    ///< a launcher that has not been heard of for so long is lost
  std::chrono::milliseconds join_limit{300'000};  ///< one that has not come after so long is lost
  /// How long a store that does not answer is waited for; nothing: it is in launcher 0.
  std::optional<std::chrono::milliseconds> store_silence;
  std::string host;
  RetryPause pause;      ///< during the construction
  bool is_late = false;  ///< it takes the first free number from `nodes` on, in the place of `node`
};

/// Two threads: one writes, one watches. Publishing is in the order of the calls.
class LauncherPeerLink {
 public:
  /// `store` outlives it. Error{kIo} where the store does not answer; kBadInput where the seat is taken.
  LauncherPeerLink(Store& store, const LauncherPeerLinkOptions& options);
  /// Writes what is still to be published and gives the lease back: until the store falls silent, but for a
  /// second where the job has failed. A store that is given up takes no more calls of anybody.
  ~LauncherPeerLink();
  LauncherPeerLink(const LauncherPeerLink&) = delete;
  LauncherPeerLink& operator=(const LauncherPeerLink&) = delete;

  void publish_failure(const JobFailure& failure);
  void publish_stopping(int signal);
  void publish_ended();
  /// The last word: nothing more is asked of the store, which may end with the first launcher.
  void publish_left();
  /// Readable when take_events() has something.
  [[nodiscard]] int wake_descriptor() const noexcept;
  [[nodiscard]] std::vector<PeerEvent> take_events();
  /// Which launcher this is.
  [[nodiscard]] std::uint32_t node() const noexcept;
  /// Whether every launcher has been there.
  [[nodiscard]] bool have_all_joined() const noexcept;

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

/// Ends a job that this launcher cannot join, unless it has failed before. One call, whose failure is ignored.
void fail_job(Store& store, const JobFailure& failure);
/// The machine on which launcher `node` lives now; nothing also where the store does not answer.
[[nodiscard]] std::optional<std::string> host_of_launcher(Store& store, std::uint32_t node);
/// Those whose leases last and whose ranks have not ended; none where the job has failed. One call.
[[nodiscard]] Result<std::set<std::uint32_t>> working_launchers(Store& store);

[[nodiscard]] std::string to_json(const JobFailure& failure);
/// Error{kCorrupt} for what to_json did not write.
[[nodiscard]] JobFailure parse_job_failure(const std::string& json);

}  // namespace concerto
