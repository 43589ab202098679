// One line of an audit log, to text and back:
//
//   {"n":7,"time":"...Z","event":"...","by":"...","what":"...","previous":"HEX","signature":"HEX"}
//
// "opened" has "signer" before "previous". A record's hash is the SHA-256 of its text before ,"signature", and that is
// what is signed. The first record's "previous" is zeros.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "concerto/comm/audit_log.hpp"

struct evp_pkey_st;  // OpenSSL's key

namespace concerto::audit {

inline constexpr std::string_view kOpened = "opened";
inline constexpr std::string_view kClosed = "closed";
/// No line is longer: texts are cut for it.
inline constexpr std::size_t kMostLineBytes = std::size_t{32} << 10U;

/// Before the first record.
[[nodiscard]] AuditHead first_head();

class Signer {
 public:
  /// Draws a key. Error{kIo}.
  Signer();
  /// The line, with its end, that follows `head`; which becomes this record's.
  [[nodiscard]] std::string next_line(const AuditEvent& event, AuditHead& head) const;

 private:
  std::shared_ptr<evp_pkey_st> key_;
  std::string public_key_;
};

struct Record {
  std::string kind;
  std::string previous;
  AuditHead head;  ///< has a signer where the line names one
};
/// Of a line without its end. Nothing where it is no record.
[[nodiscard]] std::optional<Record> parse_record(std::string_view line);
[[nodiscard]] bool is_signed(const AuditHead& head);

}  // namespace concerto::audit
