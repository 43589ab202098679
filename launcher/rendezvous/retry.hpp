// Retry helpers for the time in which a launcher looks for its job: the pause between attempts, and store calls that
// survive an unresponsive store.
#pragma once

#include <chrono>
#include <functional>
#include <string>
#include <utility>

#include "concerto/base/error.hpp"

#include "base/result.hpp"
#include "comm/patient_calls.hpp"

namespace concerto {

/// Waits briefly between two attempts, and throws to give up. `awaited` completes the message "waiting for ", which is
/// printed occasionally.
using RetryPause = std::function<void(const std::string& awaited)>;

/// Retries an idempotent store call and returns its value. Throws Error{kIo} if the call fails permanently, or keeps
/// failing for `limit`.
template <class Call>
auto retry_store_call(const char* doing, std::chrono::milliseconds limit, const RetryPause& pause, const Call& call) {
  const auto end = std::chrono::steady_clock::now() + limit;
  for (;;) {
    auto result = call();
    if (result.ok()) return std::move(result).value();
    if (!may_pass(result.failure()) || std::chrono::steady_clock::now() >= end) {
      throw Error(ErrorCode::kIo, result.failure().message, std::string("the store, ") + doing);
    }
    pause("the store: " + result.failure().message);
  }
}

}  // namespace concerto
