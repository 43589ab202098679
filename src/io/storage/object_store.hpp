// The operations that Concerto needs from an object store. Objects are named by their full address, s3://BUCKET/KEY.
// All functions may be called from several threads, and throw Error with that address.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/base/error.hpp"

namespace concerto::storage {

enum class Kind : std::uint8_t { kNone, kFile, kDirectory, kOther };

struct Entry {
  std::string name;  ///< The path relative to the directory that was listed.
  Kind kind = Kind::kNone;
  std::uint64_t size = 0;
  std::int64_t modified_ns = 0;
  std::string tag{};  ///< The ETag of an object, which changes with its content.
};

class Readable {
 public:
  virtual ~Readable() = default;
  [[nodiscard]] virtual std::uint64_t size() const = 0;
  /// Fills `bytes` from `offset`. Throws Error{kCorrupt} if the content is too short.
  virtual void read_at(std::uint64_t offset, std::span<std::byte> bytes) const = 0;
};

/// Writes one object, which appears atomically when `finish` returns. Without that call, the store stays unchanged.
class Upload {
 public:
  virtual ~Upload() = default;
  virtual void write(std::span<const std::byte> bytes) = 0;
  virtual void finish() = 0;
};

/// A failure after which the request should be retried. The failed request may still have taken effect.
class TemporaryError : public Error {
 public:
  using Error::Error;
};

struct ListingPage {
  std::vector<Entry> entries;  ///< The name of a directory ends in a slash.
  std::string next{};          ///< The token for the next page, or empty if this is the last page.
};

struct StoreLimits {
  unsigned requests_at_once = 16;
  std::size_t min_part_bytes = std::size_t{10} << 20U;
  std::size_t max_parts = 10'000;
};

/// The client of an object store. Calls do not retry after a `TemporaryError` (see `with_retries` in requests.hpp).
class ObjectStore {
 public:
  virtual ~ObjectStore() = default;
  [[nodiscard]] virtual StoreLimits limits() const { return {}; }
  /// Reads from `offset` until `bytes` is full or the object ends, and returns the object's metadata. The returned kind
  /// is `kNone` if there is no such object, and may be `kNone` if `offset` is beyond its end.
  [[nodiscard]] virtual Entry get(const std::string& address, std::uint64_t offset, std::span<std::byte> bytes) = 0;
  /// Lists one page of the objects under `prefix`, which must end in a slash. `page` is empty for the first page.
  [[nodiscard]] virtual ListingPage list(const std::string& prefix, bool is_recursive, const std::string& page) = 0;
  /// Writes an object. If `expected_tag` is given and the object's ETag differs, returns false instead. An empty tag
  /// requires that the object does not exist. Some stores ignore the condition, reject a matching tag, or throw
  /// Error{kUnsupported} (see write_claim.hpp).
  virtual bool put(const std::string& address, std::string_view content,
                   const std::optional<std::string>& expected_tag) = 0;
  /// Removes an object if it exists.
  virtual void remove(const std::string& address) = 0;

  /// Starts a multipart upload, and returns its id.
  [[nodiscard]] virtual std::string begin_upload(const std::string& address) = 0;
  /// Uploads one part, and returns its ETag. Parts are numbered from 1.
  virtual std::string put_part(const std::string& address, const std::string& upload, std::size_t number,
                               std::string_view content) = 0;
  virtual void finish_upload(const std::string& address, const std::string& upload,
                             std::span<const std::string> tags) = 0;
  virtual void abort_upload(const std::string& address, const std::string& upload) = 0;
};

}  // namespace concerto::storage
