// Trying again while a launcher finds its job: the pause between two tries, and calls that outlast a silent store.
#pragma once

#include <chrono>
#include <functional>
#include <string>
#include <utility>

#include "concerto/base/error.hpp"
#include "concerto/base/result.hpp"
#include "concerto/comm/patient_calls.hpp"

namespace concerto {

/// Waits a little, and throws to give up. `awaited` completes "waiting for ", and is said now and then.
using Pause = std::function<void(const std::string& awaited)>;

/// The value of a call of the store that may be repeated. Error{kIo} where it is refused, or has failed for `limit`.
template <class Call>
auto patiently(const char* doing, std::chrono::milliseconds limit, const Pause& pause, const Call& call) {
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
