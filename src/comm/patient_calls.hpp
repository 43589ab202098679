// Store calls that are retried while the store does not answer, so that a rendezvous survives a restart of the store.
#pragma once

#include <chrono>
#include <functional>
#include <stop_token>
#include <string>
#include <string_view>

#include "base/result.hpp"
#include "comm/store.hpp"

namespace concerto {

/// Returns true if the failure may be transient, because the connection was lost or the store did not answer. The call
/// may or may not have taken effect.
[[nodiscard]] bool may_pass(const Failure& failure) noexcept;

/// Repeats `call`, which returns a `Result`, while it fails transiently (see `may_pass`). Gives up at `deadline`, on a
/// stop request, or after too many lost connections. Returns the last result.
template <class Call>
[[nodiscard]] auto repeat_until(std::chrono::steady_clock::time_point deadline, const Call& call,
                                const std::stop_token& stop = {}) {
  constexpr int kMostLosses = 10;  // With a store that is gone for good, every call fails immediately.
  for (int losses = 0;;) {
    auto result = call();
    if (result || !may_pass(result.failure()) || std::chrono::steady_clock::now() >= deadline) return result;
    if (stop.stop_requested()) return result;
    if (result.failure().kind == FailureKind::kLost && ++losses > kMostLosses) return result;
  }
}

/// Writes `value` unless `key` already exists, and returns the value that the key holds afterwards.
[[nodiscard]] Result<std::string> write_once(Store& store, const std::string& key, std::string_view value,
                                             std::chrono::steady_clock::time_point deadline,
                                             const std::stop_token& stop = {});

/// Calls `is_enough` for the existing and future entries under `prefix`, until it returns true, the deadline passes or
/// a stop is requested. The deadline and a stop do not count as failures. Uses one listing and one watch, which are
/// repeated after a transient failure.
[[nodiscard]] Result<void> follow_until(Store& store, const std::string& prefix,
                                        std::chrono::steady_clock::time_point deadline,
                                        const std::function<bool(const StoreEntry&)>& is_enough,
                                        const std::stop_token& stop = {});

}  // namespace concerto
