// Retries object store requests with exponential backoff, and runs concurrent requests on threads.
#include "io/storage/requests.hpp"

#include <algorithm>
#include <chrono>
#include <optional>
#include <random>
#include <thread>

#include "base/progress/activity.hpp"
#include "base/progress/long_step.hpp"
#include "base/thread_pool.hpp"
#include "io/storage/arrow_module.hpp"

namespace concerto::storage {
namespace {

using RetryClock = std::chrono::steady_clock;

constexpr std::chrono::seconds kRetryFor{10};
constexpr std::chrono::seconds kExtendedRetryFor{600};
/// For this long after an outage was reported, requests without extended retries fail at once. Otherwise each clean-up
/// request would spend the full retry time on the same outage.
constexpr std::chrono::seconds kFailFastPeriod{2};

// NOLINTBEGIN(*-non-const-global-variables): This state describes the whole process or thread.
std::atomic<ObjectStore*> substituted_store = nullptr;
std::atomic<RetryClock::time_point> outage_until{RetryClock::time_point::min()};
thread_local std::atomic<bool>* extended_retry_flag = nullptr;
// NOLINTEND(*-non-const-global-variables)

/// Returns an exponential backoff with random jitter, which keeps throttled writers from retrying at the same time.
std::chrono::milliseconds pause_before_retry(unsigned failures, bool is_patient) {
  const unsigned least = 50U << std::min(failures, is_patient ? 6U : 4U);
  return std::chrono::milliseconds(least + std::random_device()() % least);
}

ThreadPool threads_for_requests(std::size_t count) {
  try {
    return ThreadPool(static_cast<unsigned>(count));
  } catch (const Error&) {
    return ThreadPool(1);
  }
}

}  // namespace

ObjectStore& object_store(const std::string& address) {
  ObjectStore* const substitute = substituted_store;
  return substitute != nullptr ? *substitute : arrow_module(address).s3();
}

void substitute_object_store(ObjectStore* store) noexcept {
  substituted_store = store;
}

void with_retries(const std::string& address, const std::function<void(ObjectStore&)>& request) {
  const bool is_patient = extended_retry_flag != nullptr && *extended_retry_flag;
  const bool is_simulated = substituted_store != nullptr;
  if (!is_patient && RetryClock::now() < outage_until.load())
    throw Error(ErrorCode::kIo, "cannot reach the object store; check the network, or try again later", address);
  const OpaqueWait wait;
  std::optional<LongStep> waiting;
  RetryClock::time_point end;
  for (unsigned failures = 0;; ++failures) {
    try {
      return request(object_store(address));
    } catch (const TemporaryError& error) {
      if (failures == 0) {
        end = RetryClock::now() + (is_patient ? kExtendedRetryFor : kRetryFor);
        waiting.emplace("waiting for the object store (" + error.message() + ")");
      }
      if (RetryClock::now() >= end) {
        if (is_patient) *extended_retry_flag = false;
        if (!is_simulated) outage_until = RetryClock::now() + kFailFastPeriod;
        throw;
      }
    }
    const std::chrono::milliseconds pause = pause_before_retry(failures, is_patient);
    if (is_simulated) {
      end -= pause;
    } else {
      std::this_thread::sleep_for(pause);
    }
  }
}

ExtendedRetryScope::ExtendedRetryScope() noexcept {
  if (extended_retry_flag == nullptr) extended_retry_flag = &is_active_;
}

ExtendedRetryScope::~ExtendedRetryScope() {
  if (extended_retry_flag == &is_active_) extended_retry_flag = nullptr;
}

void run_concurrently(const std::string& address, std::size_t count, const std::function<void(std::size_t)>& task) {
  std::atomic<bool>* const shared = extended_retry_flag;
  threads_for_requests(std::clamp<std::size_t>(count, 1, object_store(address).limits().requests_at_once))
      .parallel_for(count, 1, [&](std::size_t number, std::size_t, unsigned) {
        extended_retry_flag = shared;
        task(number);
      });
}

void ignoring_errors(const std::function<void()>& action) noexcept {
  try {
    action();
  } catch (const std::exception&) {
    return;
  }
}

}  // namespace concerto::storage
