// The key that encrypts models, checkpoints and prepared directories on disk.
//
// Writers are given a key explicitly, but readers are not. An encrypted file records the id of its key. A reader looks
// for that id among the keys that this process currently holds, and then tries the key specified by
// `kAtRestKeyVariable`.
//
// A key source is either the path of a file, or "command:" followed by a /bin/sh command line that prints the key. The
// key has 256 bits, given as 64 hexadecimal digits, 44 base64 characters or 32 raw bytes.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>

namespace concerto {

/// The environment variable that holds the default key source, which is used if no source is specified.
inline constexpr const char* kAtRestKeyVariable = "CONCERTO_AT_REST_KEY";

class AtRestKey;
/// A shared encryption key. Null means that files are not encrypted.
using SharedKey = std::shared_ptr<const AtRestKey>;

/// A 256-bit key for encryption at rest. All functions are thread-safe.
class AtRestKey {
 public:
  static constexpr std::size_t kBytes = 32;

  /// Reads the key from `source`. If `source` is empty, uses the source in `kAtRestKeyVariable`, and returns null if
  /// that variable is unset. Throws Error{kBadInput} for an invalid source, and Error{kUnsupported} if OpenSSL's
  /// libcrypto cannot be loaded. Error messages never contain the key.
  [[nodiscard]] static SharedKey read(const std::string& source);
  /// Returns the key from `source` if this process still holds it. Otherwise calls `read`.
  [[nodiscard]] static SharedKey held_or_read(const std::string& source);
  /// Returns the key with this id if this process holds it or `kAtRestKeyVariable` provides it. Otherwise returns null.
  [[nodiscard]] static SharedKey find(std::uint64_t id);
  /// Generates a random key and returns it as the text of a key file.
  [[nodiscard]] static std::string draw_text();

  AtRestKey(std::span<const std::byte, kBytes> bytes, std::string source);
  ~AtRestKey();
  AtRestKey(const AtRestKey&) = delete;
  AtRestKey& operator=(const AtRestKey&) = delete;

  /// Returns an id that identifies the key without revealing it. The id is a truncated SHA-256 hash, and is never 0.
  [[nodiscard]] std::uint64_t id() const noexcept { return id_; }
  [[nodiscard]] std::span<const std::byte, kBytes> bytes() const noexcept { return bytes_; }

 private:
  std::array<std::byte, kBytes> bytes_{};
  std::uint64_t id_ = 0;
  std::string source_;
};

}  // namespace concerto
