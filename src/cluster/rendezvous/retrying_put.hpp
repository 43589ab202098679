// A write to the store that is retried through an outage of any length.
#pragma once

#include <chrono>
#include <condition_variable>
#include <mutex>
#include <stop_token>
#include <string_view>

#include "comm/patient_calls.hpp"
#include "comm/store.hpp"

namespace concerto {

/// Retries until the store has accepted or permanently rejected the value, or until `stop` is requested.
inline Result<Revision> put_until_stopped(Store& store, std::string_view key, std::string_view value,
                                          const std::stop_token& stop) {
  constexpr std::chrono::milliseconds kPause{200};
  std::mutex mutex;
  std::unique_lock lock(mutex);
  for (std::condition_variable_any never;;) {
    Result<Revision> put = store.put(key, value);
    if (put || !may_pass(put.failure()) || never.wait_for(lock, stop, kPause, [&] { return stop.stop_requested(); }))
      return put;
  }
}

}  // namespace concerto
