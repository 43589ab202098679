// Meeting in the store: each rank writes what the others need to reach it, and waits for theirs.
#pragma once

#include <chrono>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/base/ids.hpp"

#include "base/result.hpp"
#include "comm/formation.hpp"
#include "comm/store.hpp"

namespace concerto {

using Deadline = std::chrono::steady_clock::time_point;

/// What is left until `deadline`, not below 0.
[[nodiscard]] std::chrono::milliseconds time_until(Deadline deadline);

/// "ranks/3/collectives/7": where rank 3 writes, and nobody else may.
[[nodiscard]] std::string rendezvous_key(Rank rank, std::string_view prefix);

/// Writes `value` for the rank at `place`, once. kConflict if something else is there; answers that leave open whether
/// it was written are asked again until `deadline`.
[[nodiscard]] Result<void> announce(Store& store, Rank place, std::string_view prefix, std::string_view value,
                                    Deadline deadline, const Formation& formation = {});

/// What the ranks at places 0..size-1 have announced, by place. kTimeout names all that have not.
[[nodiscard]] Result<std::vector<std::string>> await_announcements(Store& store, Rank size, std::string_view prefix,
                                                                   Deadline deadline, const Formation& formation = {});

/// kAborted: Formation::stop has ended connecting.
[[nodiscard]] Failure called_off();

/// "rank 3 on second"; without `hosts`, "rank 3".
[[nodiscard]] std::string rank_name(Rank rank, const std::vector<std::string>& hosts);

/// kUnreachable: `caller` has tried `address`, which `listener` announced.
[[nodiscard]] Failure not_connected(Rank caller, Rank listener, const std::vector<std::string>& hosts,
                                    const std::string& address, const std::string& why);

}  // namespace concerto
