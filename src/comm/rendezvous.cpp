// Announcements in the store, and waiting for them by a watch from the revision at which they were not there.
#include "rendezvous.hpp"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "concerto/comm/patient_calls.hpp"

namespace concerto {
namespace {

/// To those who meet, kUnreachable speaks of a rank.
Failure of_store(Failure failure) {
  if (failure.kind == FailureKind::kUnreachable) failure.kind = FailureKind::kTimeout;
  return failure;
}

Failure late(Rank rank, std::string_view prefix) {
  return {FailureKind::kTimeout, fmt::format("rank {} did not come to {} in time", rank, prefix)};
}

/// What `keys` hold by the deadline. They all begin with `common`.
Result<std::map<std::string, std::string>> gather_announcements(Store& store, std::set<std::string> keys,
                                                                const std::string& common, Deadline deadline) {
  std::map<std::string, std::string> found;
  const Result<void> followed = follow_until(store, common, deadline, [&](const StoreEntry& entry) {
    if (keys.erase(entry.key) > 0) found[entry.key] = entry.value;
    return keys.empty();
  });
  if (!followed) return of_store(followed.failure());
  return found;
}

}  // namespace

std::chrono::milliseconds time_until(Deadline deadline) {
  const auto left = std::chrono::ceil<std::chrono::milliseconds>(deadline - std::chrono::steady_clock::now());
  return std::max(left, std::chrono::milliseconds{0});
}

std::string rendezvous_key(Rank rank, std::string_view prefix) {
  return fmt::format("ranks/{}/{}", rank, prefix);
}

Result<void> announce(Store& store, Rank rank, std::string_view prefix, std::string_view value, Deadline deadline) {
  const std::string key = rendezvous_key(rank, prefix);
  const Result<std::string> held = write_once(store, key, value, deadline);
  if (!held) return of_store(held.failure());
  // The same bytes are this call's: they hold ports that nobody else has.
  if (held.value() == value) return {};
  return Failure{FailureKind::kConflict, fmt::format("{} is taken: rank {} is there already", key, rank)};
}

Result<std::string> await_announcement(Store& store, Rank rank, std::string_view prefix, Deadline deadline) {
  const std::string key = rendezvous_key(rank, prefix);
  const auto found = gather_announcements(store, {key}, key, deadline);
  if (!found) return found.failure();
  if (found.value().empty()) return late(rank, prefix);
  return found.value().at(key);
}

Result<std::vector<std::string>> await_announcements(Store& store, Rank size, std::string_view prefix,
                                                     Deadline deadline) {
  std::set<std::string> keys;
  for (Rank rank = 0; rank < size; ++rank) keys.insert(rendezvous_key(rank, prefix));
  auto found = gather_announcements(store, std::move(keys), "ranks/", deadline);
  if (!found) return found.failure();
  std::vector<std::string> announcements;
  std::vector<Rank> missing;
  for (Rank rank = 0; rank < size; ++rank) {
    if (auto one = found.value().extract(rendezvous_key(rank, prefix))) {
      announcements.push_back(std::move(one.mapped()));
    } else {
      missing.push_back(rank);
    }
  }
  if (missing.empty()) return announcements;
  return Failure{FailureKind::kTimeout, fmt::format("{} of {} ranks did not come to {} in time: {}", missing.size(),
                                                    size, prefix, fmt::join(missing, ", "))};
}

std::string rank_name(Rank rank, const std::vector<std::string>& hosts) {
  return rank < hosts.size() ? fmt::format("rank {} on {}", rank, hosts[rank]) : fmt::format("rank {}", rank);
}

Failure not_connected(Rank caller, Rank listener, const std::vector<std::string>& hosts, const std::string& address,
                      const std::string& why) {
  return {FailureKind::kUnreachable,
          fmt::format("{} could not connect with {} at {}: {}{}", rank_name(caller, hosts), rank_name(listener, hosts),
                      address, why, why.ends_with("refused") ? " (it may have ended)" : "")};
}

}  // namespace concerto
