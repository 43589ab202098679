// Shares the outcomes of connecting NCCL through the store (see nccl_attempt.hpp). Each worker writes its outcome once,
// so all workers that read all outcomes reach the same decision.
#include "cluster/rendezvous/nccl_attempt.hpp"

#include <algorithm>
#include <chrono>
#include <map>
#include <optional>
#include <string_view>
#include <thread>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "comm/patient_calls.hpp"

namespace concerto {
namespace {

constexpr std::string_view kNcclConnected = "connected";
constexpr std::string_view kNcclFailed = "failed: ";
/// The attempt ended because another worker failed or was lost.
constexpr std::string_view kNcclInterrupted = "interrupted: ";

Result<std::unique_ptr<Communicator>> try_to_connect(const NcclAttempt::Connect& connect, const Formation& formation) {
  try {
    return connect(formation);
  } catch (const Error& error) {
    return Failure{FailureKind::kRefused, error.what()};
  }
}

std::string encode_nccl_outcome(const Result<std::unique_ptr<Communicator>>& result) {
  constexpr std::size_t kMostText = 2000;
  if (result) return std::string(kNcclConnected);
  const Failure& failure = result.failure();
  const bool is_interrupted = failure.kind == FailureKind::kAborted || failure.kind == FailureKind::kLost;
  return fmt::format("{}{}", is_interrupted ? kNcclInterrupted : kNcclFailed, failure.message.substr(0, kMostText));
}

/// Returns the failure to report. A worker's own failure is preferred to the interruptions that it has caused on
/// others.
std::optional<Failure> first_nccl_failure(const std::map<Rank, std::string>& outcomes) {
  for (const std::string_view kind : {kNcclFailed, kNcclInterrupted}) {
    for (const auto& [rank, outcome] : outcomes) {
      if (!outcome.starts_with(kind)) continue;
      return Failure{FailureKind::kRefused, fmt::format("rank {}: {}", rank, outcome.substr(kind.size()))};
    }
  }
  return std::nullopt;
}

}  // namespace

NcclAttempt::NcclAttempt(Formation formation)
    : formation_(std::move(formation)), forward_stop_(formation_.stop, [this] { cancel_.request_stop(); }) {}

Result<NcclAttempt::Outcome> NcclAttempt::run(Store& store, Rank place, Rank size, const std::string& prefix,
                                              const CommLimits& limits, const Connect& connect) {
  using Clock = std::chrono::steady_clock;
  const auto key_of = [&](Rank rank) { return fmt::format("ranks/{}/{}/nccl-outcome", rank, prefix); };
  std::map<std::string, Rank> writers;
  for (Rank other = 0; other < size; ++other) writers[key_of(formation_.rank_at(other))] = formation_.rank_at(other);
  Clock::time_point deadline = Clock::now() + limits.arrival + limits.connect;

  Result<std::unique_ptr<Communicator>> mine = [&] {
    const std::jthread watcher([&](const std::stop_token& stop) {
      const auto has_failed = [&](const StoreEntry& entry) {
        if (writers.contains(entry.key) && entry.value != kNcclConnected) cancel_.request_stop();
        return cancel_.stop_requested();
      };
      (void)follow_until(store, "ranks/", deadline, has_failed, stop);
    });
    return try_to_connect(connect, {formation_.members, cancel_.get_token()});
  }();

  // After a timeout, the other workers still need time to abort their communicators.
  constexpr std::chrono::milliseconds kAbortTime{15'000};
  deadline = std::max(deadline, Clock::now() + std::min(limits.connect, kAbortTime));
  const std::stop_token& stop = formation_.stop;
  const auto written = write_once(store, key_of(formation_.rank_at(place)), encode_nccl_outcome(mine), deadline, stop);
  std::map<Rank, std::string> outcomes;
  const auto has_all = [&](const StoreEntry& entry) {
    if (const auto writer = writers.find(entry.key); writer != writers.end()) outcomes[writer->second] = entry.value;
    return outcomes.size() == size;
  };
  const Result<void> followed = written ? follow_until(store, "ranks/", deadline, has_all, stop) : written.failure();

  const std::optional<Failure> failure = first_nccl_failure(outcomes);
  const bool is_agreed = outcomes.size() == size;
  if (is_agreed && !failure) return Outcome{std::move(mine).value(), {}};
  if (mine) mine.value()->abort("NCCL did not connect all workers");
  if (is_agreed) return Outcome{nullptr, *failure};
  if (!mine && mine.failure().kind != FailureKind::kAborted) return mine.failure();
  if (stop.stop_requested()) return Failure{FailureKind::kAborted, "the connection attempt was cancelled"};
  if (!followed) return followed.failure();
  return Failure{FailureKind::kTimeout, fmt::format("only {} of {} workers finished connecting NCCL in time{}",
                                                    outcomes.size(), size, failure ? "; " + failure->message : "")};
}

}  // namespace concerto
