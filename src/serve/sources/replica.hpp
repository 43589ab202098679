// A reader's copy of a running job: all items, and the users that were asked for last. It has no thread or socket.
//
// A *survey* asks every rank which blocks it owns, in which states. What a request is promised is held against one that
// began after the request came, which all requests that waited for it share:
//
//   strong      no row is of an earlier state than its owner has named; those that are, are fetched
//   bounded=N   no row is more than N epochs behind that
//   eventual    items as they are here; a user too, unless a newer one is known and can be had at once
//
// Ranks give stable states only (cluster/reads), so no loss of one rank takes back what was answered.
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

struct RankQuestion {
  Rank rank = kNoRank;
  ReadQuestion question{};
};

/// Thread-safe.
class ReaderLinks {
 public:
  virtual ~ReaderLinks() = default;
  /// That can be asked now.
  [[nodiscard]] virtual std::vector<Rank> ranks() = 0;
  /// All at once; answers in their order. What has none by then is not served.
  [[nodiscard]] virtual std::vector<ReadAnswer> ask(std::vector<RankQuestion> questions, Deadline deadline) = 0;
};

struct ReplicaOptions {
  std::uint64_t cache_bytes = 0;               ///< for users
  std::chrono::milliseconds user_life{1'000};  ///< a user that is younger is good for `eventual`, whatever is known
  ListRules rules{};
  Log log{};
};

/// What stays the same for as long as a run's tables are cut alike.
struct JobLayout;

/// Thread-safe. What cannot be had at its level now is Refusal{503}; the errors of parse_description and Catalog.
class Replica {
 public:
  /// `links` outlive it.
  Replica(ReaderLinks& links, ReplicaOptions options);
  ~Replica();
  Replica(const Replica&) = delete;
  Replica& operator=(const Replica&) = delete;

  /// For `eventual`, where no rank needs to be asked.
  [[nodiscard]] std::optional<Reading> at_once(const Query& query);
  /// One attempt; not for kAt.
  [[nodiscard]] Reading read(const Query& query, Deadline deadline);
  /// Fetches the items that have changed, as far as their owners answer. Throws where one does not.
  void refresh(Deadline deadline);
  /// A survey alone: `eventual` learns how far it lags, and who the owners are.
  void look(Deadline deadline);

  /// The next survey reads the files of the rules again, and all items are then fetched again.
  void reload_rules() noexcept { are_rules_stale_ = true; }

  struct Facts {
    std::shared_ptr<const Catalog> catalog;
    std::string snapshots;  ///< as in JobDescription, like the next
    std::string data;
  };
  /// Nothing until it holds all items.
  [[nodiscard]] std::optional<Facts> facts() const;
  [[nodiscard]] SourceStatus status() const;

 private:
  struct Copy;
  struct Needs;
  struct UserRows;
  class CopyView;

  [[nodiscard]] std::shared_ptr<const Copy> ready() const;
  /// A copy whose survey began after this call did, with the items that `query` needs at its level.
  [[nodiscard]] std::shared_ptr<const Copy> catch_up(const Query& query, Deadline deadline);
  void survey(Deadline deadline);
  [[nodiscard]] std::shared_ptr<const JobLayout> fetch_layout(Rank rank, std::uint64_t layout);
  /// False where some were not to be had.
  [[nodiscard]] bool fetch_units(Copy& copy, std::span<const std::size_t> units, Deadline deadline);
  [[nodiscard]] UserRows cached_users(const Copy& copy, const Needs& needs, const ReadLevel& level) const;
  void fetch_users(const Copy& copy, UserRows& users, Deadline deadline);
  [[nodiscard]] Reading reading_of(std::shared_ptr<const Copy> copy, const Needs& needs, UserRows users);

  ReaderLinks& links_;
  ReplicaOptions options_;
  CacheCounts counts_;
  std::atomic<std::uint64_t> surveys_{0};  ///< that have begun
  std::atomic<std::uint64_t> loads_{0};
  std::atomic<bool> are_rules_stale_{false};
  std::timed_mutex working_;            // held to survey and to fetch items
  std::shared_ptr<const Copy> newest_;  ///< may lack items
  std::optional<Deadline> retry_rules_at_;
  mutable std::mutex mutex_;
  std::string rules_trouble_;
  std::shared_ptr<const Copy> ready_;  ///< the newest that has all
};

}  // namespace concerto::serve
