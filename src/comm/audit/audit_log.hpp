// A tamper-evident, append-only log of JSON lines. Each record contains the SHA-256 hash of the previous record and is
// signed with Ed25519. Each writer generates its own key pair, publishes the public key in its first record, and never
// stores the private key.
//
// A record therefore cannot be changed, removed or moved undetected without rewriting all later records under another
// key. Such a rewrite, or a truncation just after a writer's last record, is detected by comparing the log with an
// `AuditHead` that was kept elsewhere.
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

#include "comm/audit_event.hpp"

namespace concerto {

/// Identifies the record that was the newest at some point in time. All strings are hexadecimal.
struct AuditHead {
  std::uint64_t records = 0;
  std::string hash;
  std::string signer;  ///< The writer's public key.
  std::string signature;
  friend bool operator==(const AuditHead&, const AuditHead&) = default;
};
/// Convert a head to and from one JSON object. Parsing returns nullopt for any other text.
[[nodiscard]] std::string encode_audit_head(const AuditHead& head);
[[nodiscard]] std::optional<AuditHead> parse_audit_head(std::string_view text);

/// Appends to an audit log. While this object exists, it is the only writer of the file. Thread-safe.
class AuditLog {
 public:
  /// "refused" events beyond this many per second are only counted, so that unauthorized clients cannot fill the disk.
  static constexpr std::uint32_t kMostRefusalsASecond = 200;
  enum class Open : std::uint8_t { kMakeOrContinue, kContinue };

  /// Opens the log and adds the record "opened". Throws Error{kBadInput} if another process is writing the file or if
  /// it does not end with a complete record, and Error{kIo} on an I/O error. Later write failures are reported to
  /// `log`.
  AuditLog(const std::filesystem::path& path, const std::string& by, const std::string& purpose, Log log,
           Open open = Open::kMakeOrContinue);
  /// Adds the record "closed" and flushes the file to disk.
  ~AuditLog();
  AuditLog(const AuditLog&) = delete;
  AuditLog& operator=(const AuditLog&) = delete;

  /// Appends a record, which takes about 50 microseconds. Records that cannot be written are counted, and the count is
  /// logged with the next successful write.
  void add(const AuditEvent& event) noexcept;
  /// Flushes the added records to disk, and returns the head of the log.
  AuditHead sync();

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

struct AuditVerdict {
  AuditHead head;
  std::uint64_t writers = 0;
  /// For each writer that ended without a "closed" record and was followed by another writer, the number of its last
  /// record.
  std::vector<std::uint64_t> unclosed;
  bool is_being_written = false;
};

/// Reads and verifies the whole log. Throws Error{kCorrupt}, naming the line, if a record was altered, if one of
/// `heads` is not in the log, or if the log lacks a final "closed" although no process is writing it. Throws Error{kIo}
/// if the file cannot be read.
[[nodiscard]] AuditVerdict verify_audit_log(const std::filesystem::path& path, std::span<const AuditHead> heads);

}  // namespace concerto
