// How a job handles lost workers, and how far it may grow. Launcher 0 writes the policy to the store, and all other
// launchers follow it.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "concerto/base/ids.hpp"

namespace concerto {

/// The store key of the policy. It is written once per job, so its revision distinguishes the job from a later one with
/// the same name.
inline constexpr const char* kPolicyKey = "run/policy";
inline constexpr Rank kHighestMaxRanks = 1U << 21U;

struct JobPolicy {
  /// The number of launchers that start the job. Launchers that join later get the next numbers.
  std::uint32_t nodes = 1;
  std::uint32_t ranks_per_node = 1;  ///< The number of workers per initial launcher.
  std::uint32_t max_restarts = 0;    ///< The limit on worker restarts in the whole job.
  Rank min_ranks = 0;                ///< The fewest workers to continue with. 0 means that the job may not shrink.
  Rank max_ranks = 1;                ///< All rank numbers are below this limit.
  bool has_coordinator = false;      ///< True if launcher 0 starts no workers.

  /// Returns the number of the first launcher that starts workers.
  [[nodiscard]] std::uint32_t first_working_node() const noexcept { return has_coordinator ? 1 : 0; }
  [[nodiscard]] Rank world_size() const noexcept { return (nodes - first_working_node()) * ranks_per_node; }
  [[nodiscard]] bool survives_losses() const noexcept { return max_restarts > 0 || min_ranks > 0; }
  /// Returns the fewest workers with which the run continues, or 0 if it survives no loss. The survivors do not wait
  /// for a restart, so if restarts are allowed, one worker is temporarily enough.
  [[nodiscard]] Rank least_members() const noexcept { return max_restarts > 0 ? 1 : min_ranks; }
  friend bool operator==(const JobPolicy&, const JobPolicy&) = default;
};

/// Convert a policy to and from its text in the store. Parsing returns nullopt for any other text.
[[nodiscard]] std::string encode_policy(const JobPolicy& policy);
[[nodiscard]] std::optional<JobPolicy> parse_policy(const std::string& text);

}  // namespace concerto
