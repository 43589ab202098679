// The key under which models, snapshots and prepared directories are encrypted (stored_file.hpp).
//
// Whoever writes is handed a key. Whoever reads is not: a file names its key, and is opened with any that this process
// holds at that moment, or else with that of kAtRestKeyVariable.
//
// A *source* is the path of a file, or "command:" and a line for /bin/sh that prints the key. Either gives 256 bits as
// 64 hexadecimal digits, as 44 letters of base64, or as 32 bytes.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>

namespace concerto {

/// Holds a source, for commands and programs that name none.
inline constexpr const char* kAtRestKeyVariable = "CONCERTO_AT_REST_KEY";

class AtRestKey;
/// Null: files are plain.
using SharedKey = std::shared_ptr<const AtRestKey>;

/// All functions are thread-safe.
class AtRestKey {
 public:
  static constexpr std::size_t kBytes = 32;

  /// Reads `source`, or where that is empty the one in kAtRestKeyVariable; null where that is unset too.
  /// Error{kBadInput} that never tells the key; Error{kUnsupported} where OpenSSL's libcrypto cannot be loaded.
  [[nodiscard]] static SharedKey read(const std::string& source);
  /// The same, but a source whose key is still held is not read again.
  [[nodiscard]] static SharedKey held_or_read(const std::string& source);
  /// The key of that id, if this process holds it or the variable gives it; else null.
  [[nodiscard]] static SharedKey find(std::uint64_t id);
  /// What a new key file holds.
  [[nodiscard]] static std::string draw_text();

  AtRestKey(std::span<const std::byte, kBytes> bytes, std::string source);
  ~AtRestKey();
  AtRestKey(const AtRestKey&) = delete;
  AtRestKey& operator=(const AtRestKey&) = delete;

  /// Tells keys apart, and nothing of them: a part of a SHA-256. Never 0.
  [[nodiscard]] std::uint64_t id() const noexcept { return id_; }
  [[nodiscard]] std::span<const std::byte, kBytes> bytes() const noexcept { return bytes_; }

 private:
  std::array<std::byte, kBytes> bytes_{};
  std::uint64_t id_ = 0;
  std::string source_;
};

}  // namespace concerto
