// Making requests to the object store: with retries, and several at once.
#pragma once

#include <atomic>
#include <cstddef>
#include <functional>
#include <string>

#include "base/storage/object_store.hpp"

namespace concerto::storage {

/// A temporary failure of a request that certainly had no effect.
class RefusedForNow final : public TemporaryError {
 public:
  using TemporaryError::TemporaryError;
};

/// `address` is the place of the error if S3 support is not installed.
[[nodiscard]] ObjectStore& object_store(const std::string& address);
/// Lets tests answer all s3:// addresses with their own store, without pauses between retries. Null restores S3.
void substitute_object_store(ObjectStore* store) noexcept;

/// Repeats `request` for 10 seconds while it throws TemporaryError.
void with_retries(const std::string& address, const std::function<void(ObjectStore&)>& request);

/// While this exists, the requests of this thread are retried for 10 minutes, because finished work depends on them.
/// Once one of them has failed for that long, the others get the usual time.
class Patience {
 public:
  Patience() noexcept;
  ~Patience();
  Patience(const Patience&) = delete;
  Patience& operator=(const Patience&) = delete;

 private:
  std::atomic<bool> lasts_ = true;
};

/// Calls `task` for each number below `count`, on as many threads as suit the store. They share the caller's Patience.
void concurrently(const std::string& address, std::size_t count, const std::function<void(std::size_t)>& task);

/// Runs a clean-up whose failure must not hide the caller's result.
void ignoring_errors(const std::function<void()>& action) noexcept;

}  // namespace concerto::storage
