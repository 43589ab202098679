// Calls of a store that outlast its silence: for processes that meet while it restarts.
#pragma once

#include <chrono>
#include <functional>
#include <stop_token>
#include <string>
#include <string_view>

#include "concerto/base/result.hpp"
#include "concerto/comm/store.hpp"

namespace concerto {

/// The connection was lost or the store did not answer: the call may have had its effect or not, and may succeed later.
[[nodiscard]] bool may_pass(const Failure& failure) noexcept;

/// Makes `call`, which returns a Result, again while its failure may pass, until `deadline` or a `stop`.
template <class Call>
[[nodiscard]] auto repeat_until(std::chrono::steady_clock::time_point deadline, const Call& call,
                                const std::stop_token& stop = {}) {
  constexpr int kMostLosses = 10;  // a store that is gone for good says so at once, again and again
  for (int losses = 0;;) {
    auto result = call();
    if (result || !may_pass(result.failure()) || std::chrono::steady_clock::now() >= deadline) return result;
    if (stop.stop_requested()) return result;
    if (result.failure().kind == FailureKind::kLost && ++losses > kMostLosses) return result;
  }
}

/// Writes `value` unless `key` has one; returns what it holds then.
[[nodiscard]] Result<std::string> write_once(Store& store, const std::string& key, std::string_view value,
                                             std::chrono::steady_clock::time_point deadline,
                                             const std::stop_token& stop = {});

/// Shows `is_enough` the entries under `prefix`, those that are there and those that come, until it returns true or the
/// deadline has passed, which a `stop` brings forward; neither is a failure. One listing and one watch.
[[nodiscard]] Result<void> follow_until(Store& store, const std::string& prefix,
                                        std::chrono::steady_clock::time_point deadline,
                                        const std::function<bool(const StoreEntry&)>& is_enough,
                                        const std::stop_token& stop = {});

}  // namespace concerto
