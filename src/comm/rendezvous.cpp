// Announcements in the store, and waiting for them by a watch from the revision at which they were not there.
#include "comm/rendezvous.hpp"

#include <algorithm>
#include <map>
#include <set>
#include <system_error>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "comm/patient_calls.hpp"

namespace concerto {
namespace {

/// To those who meet, kUnreachable speaks of a rank.
Failure of_store(Failure failure) {
  if (failure.kind == FailureKind::kUnreachable) failure.kind = FailureKind::kTimeout;
  return failure;
}

/// What `keys` hold by the deadline.
Result<std::map<std::string, std::string>> gather_announcements(Store& store, std::set<std::string> keys,
                                                                Deadline deadline, const std::stop_token& stop) {
  std::map<std::string, std::string> found;
  const auto take = [&](const StoreEntry& entry) {
    if (keys.erase(entry.key) > 0) found[entry.key] = entry.value;
    return keys.empty();
  };
  const Result<void> followed = follow_until(store, "ranks/", deadline, take, stop);
  if (stop.stop_requested()) return called_off();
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

Result<void> announce(Store& store, Rank place, std::string_view prefix, std::string_view value, Deadline deadline,
                      const Formation& formation) {
  const Rank rank = formation.rank_at(place);
  const std::string key = rendezvous_key(rank, prefix);
  const Result<std::string> held = write_once(store, key, value, deadline, formation.stop);
  if (!held) return of_store(held.failure());
  // The same bytes are this call's: they hold ports that nobody else has.
  if (held.value() == value) return {};
  return Failure{FailureKind::kConflict, fmt::format("{} is already taken: rank {} has already registered", key, rank)};
}

Result<std::vector<std::string>> await_announcements(Store& store, Rank size, std::string_view prefix,
                                                     Deadline deadline, const Formation& formation) {
  std::set<std::string> keys;
  for (Rank place = 0; place < size; ++place) keys.insert(rendezvous_key(formation.rank_at(place), prefix));
  auto found = gather_announcements(store, std::move(keys), deadline, formation.stop);
  if (!found) return found.failure();
  std::vector<std::string> announcements;
  std::vector<Rank> missing;
  for (Rank place = 0; place < size; ++place) {
    const Rank rank = formation.rank_at(place);
    if (auto one = found.value().extract(rendezvous_key(rank, prefix))) {
      announcements.push_back(std::move(one.mapped()));
    } else {
      missing.push_back(rank);
    }
  }
  if (missing.empty()) return announcements;
  return Failure{FailureKind::kTimeout,
                 fmt::format("{} of {} workers did not join the rendezvous {} in time; missing: {}", missing.size(),
                             size, prefix, fmt::join(missing, ", "))};
}

Failure called_off() {
  return {FailureKind::kAborted, "the connection attempt was cancelled"};
}

std::string rank_name(Rank rank, const std::vector<std::string>& hosts) {
  return rank < hosts.size() ? fmt::format("rank {} on {}", rank, hosts[rank]) : fmt::format("rank {}", rank);
}

Failure not_connected(Rank caller, Rank listener, const std::vector<std::string>& hosts, const std::string& address,
                      const std::string& why) {
  const std::string refused = std::make_error_code(std::errc::connection_refused).message();
  return {FailureKind::kUnreachable,
          fmt::format("{} could not connect to {} at {}: {}{}", rank_name(caller, hosts), rank_name(listener, hosts),
                      address, why, why.ends_with(refused) ? " (the worker may have exited)" : "")};
}

}  // namespace concerto
