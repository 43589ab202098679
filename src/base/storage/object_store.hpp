// The operations that Concerto needs from an object store. Objects are named by their full address, s3://BUCKET/KEY.
// All functions may be called from several threads, and throw Error with that address.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <vector>

namespace concerto::storage {

enum class Kind : std::uint8_t { kNone, kFile, kDirectory, kOther };

struct Entry {
  std::string name;  ///< relative to the directory that was listed
  Kind kind = Kind::kNone;
  std::uint64_t size = 0;
  std::int64_t modified_ns = 0;
};

class Readable {
 public:
  virtual ~Readable() = default;
  [[nodiscard]] virtual std::uint64_t size() const = 0;
  /// Fills `bytes`. Throws Error{kCorrupt} if the content ends before.
  virtual void read_at(std::uint64_t offset, std::span<std::byte> bytes) const = 0;
};

/// The object appears whole when `finish` returns. Without that call, the store stays unchanged.
class Upload {
 public:
  virtual ~Upload() = default;
  virtual void write(std::span<const std::byte> bytes) = 0;
  virtual void finish() = 0;
};

class ObjectStore {
 public:
  virtual ~ObjectStore() = default;
  /// An address that is the prefix of other objects counts as a directory.
  [[nodiscard]] virtual Entry status(const std::string& address) = 0;
  [[nodiscard]] virtual std::vector<Entry> list(const std::string& address, bool is_recursive) = 0;
  /// Returns null if there is no such object.
  [[nodiscard]] virtual std::shared_ptr<const Readable> open(const std::string& address) = 0;
  [[nodiscard]] virtual std::shared_ptr<Upload> create(const std::string& address) = 0;
  /// Removes an object, or a directory with its contents. Neither has to exist.
  virtual void remove(const std::string& address) = 0;
};

}  // namespace concerto::storage
