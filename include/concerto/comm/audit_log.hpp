// A file of JSON lines to which records are only added. Each names the SHA-256 of the one before and is signed
// (Ed25519), under a key that its writer draws, names in its first record, and takes with it when it ends.
//
// So nobody can change, drop or move a record unseen without writing all that follows anew, under another key. That,
// and a cut at the end of a writer, shows against a *head* that was kept elsewhere.
#pragma once

#include <cstdint>
#include <filesystem>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/base/log.hpp"
#include "concerto/comm/audit_event.hpp"

namespace concerto {

/// Of the newest record at some time. All texts are hexadecimal digits.
struct AuditHead {
  std::uint64_t records = 0;
  std::string hash;
  std::string signer;  ///< the public key
  std::string signature;
  friend bool operator==(const AuditHead&, const AuditHead&) = default;
};
/// One JSON object, and back; nothing for other text.
[[nodiscard]] std::string encode_audit_head(const AuditHead& head);
[[nodiscard]] std::optional<AuditHead> parse_audit_head(std::string_view text);

/// The one writer of a file, as long as it lives. Thread-safe.
class AuditLog {
 public:
  /// Refusals beyond so many a second are counted instead: strangers must not fill the disk.
  static constexpr std::uint32_t kMostRefusalsASecond = 200;
  enum class Open : std::uint8_t { kMakeOrContinue, kContinue };

  /// Adds the record "opened". Error{kBadInput} where another process writes the file, or it does not end with a whole
  /// record; Error{kIo}. `log` hears of records that cannot be written.
  AuditLog(const std::filesystem::path& path, const std::string& by, const std::string& purpose, Log log,
           Open open = Open::kMakeOrContinue);
  /// Adds "closed", and makes all durable.
  ~AuditLog();
  AuditLog(const AuditLog&) = delete;
  AuditLog& operator=(const AuditLog&) = delete;

  /// Some 50 microseconds. What cannot be written is counted, and the next record says how many that were.
  void add(const AuditEvent& event) noexcept;
  /// Makes what was added durable.
  AuditHead sync();

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

struct AuditVerdict {
  AuditHead head;
  std::uint64_t writers = 0;
  std::vector<std::uint64_t> unclosed;  ///< last records of writers that were followed by another without "closed"
  bool is_being_written = false;
};

/// Reads all of it. Error{kCorrupt} naming the first line that is not as it was written, a head that is not in it, or
/// an end without "closed" where nobody writes; Error{kIo}.
[[nodiscard]] AuditVerdict verify_audit_log(const std::filesystem::path& path, std::span<const AuditHead> heads);

}  // namespace concerto
