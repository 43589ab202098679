// Encodes a policy as five numbers, followed by the word "coordinator" if `has_coordinator` is set.
#include "comm/job_policy.hpp"

#include <sstream>

#include <fmt/format.h>

namespace concerto {
namespace {

constexpr const char* kCoordinator = " coordinator";

}  // namespace

std::string encode_policy(const JobPolicy& policy) {
  return fmt::format("{} {} {} {} {}{}", policy.nodes, policy.ranks_per_node, policy.max_restarts, policy.min_ranks,
                     policy.max_ranks, policy.has_coordinator ? kCoordinator : "");
}

std::optional<JobPolicy> parse_policy(const std::string& text) {
  JobPolicy policy;
  std::istringstream(text) >> policy.nodes >> policy.ranks_per_node >> policy.max_restarts >> policy.min_ranks >>
      policy.max_ranks;
  policy.has_coordinator = text.ends_with(kCoordinator);
  if (policy.nodes == 0) return std::nullopt;
  const std::uint64_t ranks = std::uint64_t{policy.nodes - policy.first_working_node()} * policy.ranks_per_node;
  const bool is_possible = ranks > 0 && ranks <= policy.max_ranks && policy.max_ranks <= kHighestMaxRanks;
  return is_possible && encode_policy(policy) == text ? std::optional(policy) : std::nullopt;
}

}  // namespace concerto
