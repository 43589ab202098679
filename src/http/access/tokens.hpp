// The bearer tokens of `concerto serve`. The token file holds only digests and no secrets, with one line per token:
//
//   NAME ROLE EXPIRES SHA-256
//
// EXPIRES is in seconds since 1970, and SHA-256 is hexadecimal. Empty lines and lines that start with # are ignored.
#pragma once

#include <cstdint>
#include <filesystem>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/base/log.hpp"

#include "comm/audit_event.hpp"
#include "comm/identity.hpp"

namespace concerto::serve {

struct Token {
  std::string name;  ///< The client's name. It must satisfy `is_job_name`.
  Role role = Role::kReader;
  std::int64_t expires_s = 0;
  std::string digest;
  friend bool operator==(const Token&, const Token&) = default;
};

/// Generates a new secret token from 256 random bits, as a string without spaces.
[[nodiscard]] std::string generate_token();
[[nodiscard]] std::string digest_of_token(std::string_view secret);

[[nodiscard]] std::string format_tokens(const std::vector<Token>& tokens);
/// Parses the contents of a token file. Throws Error{kBadInput} if a line is invalid, with `where` and the line number
/// as the location of the error.
[[nodiscard]] std::vector<Token> parse_tokens(std::string_view text, const std::string& where);
/// Reads a token file. Throws Error{kBadInput} if it is missing, writable by all users, or invalid.
[[nodiscard]] std::vector<Token> read_tokens(const std::filesystem::path& file);

/// Returns the token in the value of an Authorization header, or nullopt if the scheme is not Bearer.
[[nodiscard]] std::optional<std::string_view> bearer_token(std::string_view authorization);

/// The tokens of a file, which can be reloaded while the server runs. Lookups are thread-safe, also during a reload.
class TokenFile {
 public:
  /// Reads the file. Throws the errors of `read_tokens`.
  TokenFile(std::filesystem::path file, Log log, AuditSink audit);
  /// Reads the file again. If that fails, all tokens are rejected until a later reload succeeds. Only one thread may
  /// call this at a time.
  void reload();
  /// Looks up the token in the value of an Authorization header. Expired tokens are returned too.
  [[nodiscard]] std::optional<Token> find(std::string_view authorization) const;
  [[nodiscard]] std::vector<Token> tokens() const;

 private:
  void replace_tokens(std::vector<Token> tokens);

  std::filesystem::path file_;
  Log log_;
  AuditSink audit_;
  std::string last_error_;
  mutable std::mutex mutex_;
  std::vector<Token> tokens_;  ///< Sorted by digest.
};

}  // namespace concerto::serve
