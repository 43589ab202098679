// Making requests to the object store: with retries, and several at once.
#pragma once

#include <atomic>
#include <cstddef>
#include <functional>
#include <string>

#include "io/storage/object_store.hpp"

namespace concerto::storage {

/// A temporary failure of a request that certainly had no effect.
class TemporaryRejection final : public TemporaryError {
 public:
  using TemporaryError::TemporaryError;
};

/// Returns the S3 store, or the substitute set by a test. If S3 support is not installed, the error names `address`.
[[nodiscard]] ObjectStore& object_store(const std::string& address);
/// Lets tests answer all s3:// addresses with their own store, without pauses between retries. Null restores S3.
void substitute_object_store(ObjectStore* store) noexcept;

/// Calls `request`, and retries it for up to 10 seconds if it throws `TemporaryError`. `ExtendedRetryScope` extends
/// this time.
void with_retries(const std::string& address, const std::function<void(ObjectStore&)>& request);

/// While an instance exists, this thread's requests are retried for 10 minutes. Use it when a failure would lose
/// finished work. After one request has used up that time, later requests get the usual 10 seconds.
class ExtendedRetryScope {
 public:
  ExtendedRetryScope() noexcept;
  ~ExtendedRetryScope();
  ExtendedRetryScope(const ExtendedRetryScope&) = delete;
  ExtendedRetryScope& operator=(const ExtendedRetryScope&) = delete;

 private:
  std::atomic<bool> is_active_ = true;
};

/// Calls `task` for each number below `count`, on as many threads as the store allows concurrent requests. The threads
/// share the caller's `ExtendedRetryScope`.
void run_concurrently(const std::string& address, std::size_t count, const std::function<void(std::size_t)>& task);

/// Runs a clean-up whose failure must not hide the caller's result.
void ignoring_errors(const std::function<void()>& action) noexcept;

}  // namespace concerto::storage
