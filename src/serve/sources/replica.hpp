// A reader's copy of the factors of a running job: all items, and the most recently requested users. It owns no threads
// or sockets.
//
// A *survey* asks every worker which blocks it owns, and at which versions. The levels `strong` and `bounded` are
// checked against a survey that started after the request arrived. Requests that wait at the same time share one
// survey.
//
//   strong      No row is older than the version that its owner reported. Older rows are fetched again.
//   bounded=N   No row is more than N epochs behind that version.
//   eventual    Items are served from the local copy. So is a cached user, unless a newer version is known and
//               can be fetched quickly.
//
// Workers hand out only the rows of completed epochs (see cluster/reads).
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "cluster/reads/read_messages.hpp"
#include "serve/sources/source.hpp"

namespace concerto::serve {

struct WorkerRequest {
  Rank rank = kNoRank;
  ReadRequest question{};
};

/// The interface through which a `Replica` sends requests to the workers. Implementations are thread-safe.
class ReaderLinks {
 public:
  virtual ~ReaderLinks() = default;
  /// Returns the workers that are currently connected.
  [[nodiscard]] virtual std::vector<Rank> ranks() = 0;
  /// Sends all questions at once and returns the answers in the same order. An answer that does not arrive by the
  /// deadline has `is_served` set to false.
  [[nodiscard]] virtual std::vector<ReadResponse> ask(std::vector<WorkerRequest> questions, Deadline deadline) = 0;
};

struct ReplicaOptions {
  std::uint64_t cache_bytes = 0;  ///< The size of the cache of user factors.
  /// For this long after a user's factors were fetched, `eventual` reads use them even if a newer version is known.
  std::chrono::milliseconds user_ttl{1'000};
  ListRules rules{};
  Log log{};
};

/// The data that stays constant as long as the job's factor matrices are partitioned in the same way.
struct JobLayout;

/// Serves reads from a local copy of a job's factors. Thread-safe. Throws Refusal with the status 503 if the factors
/// are currently unavailable at the requested level, and passes on the errors of `parse_description` and `Catalog`.
class Replica {
 public:
  /// `links` must outlive this object.
  Replica(ReaderLinks& links, ReplicaOptions options);

  /// Returns the factors for the query if its level is `eventual` and no worker needs to be contacted, and nullopt
  /// otherwise.
  [[nodiscard]] std::optional<Reading> try_read(const Query& query);
  /// Makes one attempt to get the factors for the query at its consistency level, which must not be `kAt`.
  [[nodiscard]] Reading read(const Query& query, Deadline deadline);
  /// Fetches the item factors that have changed. If some owner does not respond, keeps what has arrived and throws.
  void refresh(Deadline deadline);
  /// Asks the workers which blocks they own and at which versions, without fetching factors. This updates the known
  /// owners and the staleness that `eventual` reads report.
  void poll_owners(Deadline deadline);

  /// Reloads the files of the `ListRules` when the workers are next polled. All item factors are then fetched again.
  void reload_rules() noexcept { are_rules_stale_ = true; }

  struct JobInfo {
    std::shared_ptr<const Catalog> catalog;
    std::string snapshots;  ///< The job's checkpoint directory. This and `data` are copied from `JobDescription`.
    std::string data;
  };
  /// Returns the job's catalog and checkpoint details, or nullopt until the first copy is complete.
  [[nodiscard]] std::optional<JobInfo> job_info() const;
  [[nodiscard]] SourceStatus status() const;

 private:
  struct Copy;
  struct RequiredRows;
  struct UserRows;
  class CopyView;

  [[nodiscard]] std::shared_ptr<const Copy> complete_copy() const;
  /// Returns a copy in which the item factors that `query` reads satisfy its consistency level. They are checked
  /// against block versions that were requested from the workers after this call began.
  [[nodiscard]] std::shared_ptr<const Copy> sync_items(const Query& query, Deadline deadline);
  void poll_block_versions(Deadline deadline);
  [[nodiscard]] std::shared_ptr<const JobLayout> fetch_layout(Rank rank, std::uint64_t layout);
  /// Fetches the item factors of these elements of `JobLayout::units` into `copy`. Returns false if some could not be
  /// fetched.
  [[nodiscard]] bool fetch_units(Copy& copy, std::span<const std::size_t> units, Deadline deadline);
  [[nodiscard]] UserRows cached_users(const Copy& copy, const RequiredRows& needs, const ReadLevel& level) const;
  void fetch_users(const Copy& copy, UserRows& users, Deadline deadline);
  [[nodiscard]] Reading make_reading(std::shared_ptr<const Copy> copy, const RequiredRows& needs, UserRows users);

  ReaderLinks& links_;
  ReplicaOptions options_;
  CacheCounts counts_;
  /// The number of calls of `poll_block_versions`, which polls the workers for their block versions.
  std::atomic<std::uint64_t> surveys_{0};
  std::atomic<std::uint64_t> loads_{0};
  std::atomic<bool> are_rules_stale_{false};
  // Held while the workers are polled for their block versions and while items are fetched.
  std::timed_mutex update_mutex_;
  std::shared_ptr<const Copy> newest_;  ///< The latest copy, which may still lack some items.
  std::optional<Deadline> retry_rules_at_;
  mutable std::mutex mutex_;
  std::string rules_error_;
  std::shared_ptr<const Copy> ready_;  ///< The latest complete copy: it has all items, and every owner has answered.
};

}  // namespace concerto::serve
