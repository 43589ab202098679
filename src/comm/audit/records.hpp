// Formats and parses the records of an audit log. Each record is one line:
//
//   {"n":7,"time":"...Z","event":"...","by":"...","what":"...","previous":"HEX","signature":"HEX"}
//
// An "opened" record also has "signer" before "previous". A record's hash is the SHA-256 of its text before
// `,"signature"`, and the signature covers this hash. In the first record, "previous" is all zeros.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "comm/audit/audit_log.hpp"

struct evp_pkey_st;  // OpenSSL's key type.

namespace concerto::audit {

inline constexpr std::string_view kOpened = "opened";
inline constexpr std::string_view kClosed = "closed";
/// The maximum length of a line. The fields of an event are truncated to fit.
inline constexpr std::size_t kMaxLineBytes = std::size_t{32} << 10U;

/// Returns the head of an empty log.
[[nodiscard]] AuditHead empty_log_head();

class Signer {
 public:
  /// Generates a key pair. Throws Error{kIo} if OpenSSL fails.
  Signer();
  /// Returns the signed line, including its newline, that records `event` after `head`. Advances `head` to the new
  /// record.
  [[nodiscard]] std::string next_line(const AuditEvent& event, AuditHead& head) const;

 private:
  std::shared_ptr<evp_pkey_st> key_;
  std::string public_key_;
};

struct Record {
  std::string kind;
  std::string previous;
  AuditHead head;  ///< `head.signer` is set only if the line names a signer.
};
/// Parses a line without its newline. Returns nullopt if the line is not a valid record.
[[nodiscard]] std::optional<Record> parse_record(std::string_view line);
[[nodiscard]] bool has_valid_signature(const AuditHead& head);

}  // namespace concerto::audit
