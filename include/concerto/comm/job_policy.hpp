// What a job does about lost ranks, and how far it may grow. Launcher 0 puts it into the store, and all others follow.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "concerto/base/ids.hpp"

namespace concerto {

/// Written once for each job; its revision tells the job from a later one of the same name.
inline constexpr const char* kPolicyKey = "run/policy";
inline constexpr Rank kHighestMaxRanks = 1U << 21U;

struct JobPolicy {
  std::uint32_t nodes = 1;           ///< launchers that start the job; those that come later get the next numbers
  std::uint32_t ranks_per_node = 1;  ///< of each of them
  std::uint32_t max_restarts = 0;    ///< of the whole job
  Rank min_ranks = 0;                ///< 0: the job does not go on with fewer
  Rank max_ranks = 1;                ///< all ranks are below it
  bool has_coordinator = false;      ///< launcher 0 starts no workers

  /// The first launcher that starts workers.
  [[nodiscard]] std::uint32_t first_working_node() const noexcept { return has_coordinator ? 1 : 0; }
  [[nodiscard]] Rank world_size() const noexcept { return (nodes - first_working_node()) * ranks_per_node; }
  [[nodiscard]] bool survives_losses() const noexcept { return max_restarts > 0 || min_ranks > 0; }
  /// 0: no loss is survived. Survivors do not wait for a restart, so with restarts one rank is enough for a while.
  [[nodiscard]] Rank least_members() const noexcept { return max_restarts > 0 ? 1 : min_ranks; }
  friend bool operator==(const JobPolicy&, const JobPolicy&) = default;
};

/// For the store, and back; nothing for other text.
[[nodiscard]] std::string encode_policy(const JobPolicy& policy);
[[nodiscard]] std::optional<JobPolicy> parse_policy(const std::string& text);

}  // namespace concerto
