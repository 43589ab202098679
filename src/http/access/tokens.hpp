// Bearer tokens of `concerto serve`. Their file has no secret, only a line for each:
//
//   NAME ROLE EXPIRES SHA-256      seconds since 1970; hexadecimal digits. Empty lines and those after # do not count.
#pragma once

#include <cstdint>
#include <filesystem>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/base/log.hpp"
#include "concerto/comm/audit_event.hpp"
#include "concerto/comm/identity.hpp"

namespace concerto::serve {

struct Token {
  std::string name;  ///< as is_job_name has it
  Role role = Role::kReader;
  std::int64_t expires_s = 0;
  std::string digest;
  friend bool operator==(const Token&, const Token&) = default;
};

/// 256 bits that nobody can guess, as one word.
[[nodiscard]] std::string draw_token();
[[nodiscard]] std::string digest_of_token(std::string_view secret);

[[nodiscard]] std::string format_tokens(const std::vector<Token>& tokens);
/// Error{kBadInput} naming `where` and the line.
[[nodiscard]] std::vector<Token> parse_tokens(std::string_view text, const std::string& where);
/// Also where it is missing, or all users may write it.
[[nodiscard]] std::vector<Token> read_tokens(const std::filesystem::path& file);

/// The token in the value of a header Authorization, or nothing if its scheme is not Bearer.
[[nodiscard]] std::optional<std::string_view> bearer_token(std::string_view authorization);

/// What a file says now. Thread-safe.
class TokenFile {
 public:
  /// The errors of read_tokens.
  TokenFile(std::filesystem::path file, Log log, AuditSink audit);
  /// Reads it anew. While that fails no token is good.
  void reload();
  /// Of the value of a header Authorization; expired ones too.
  [[nodiscard]] std::optional<Token> find(std::string_view authorization) const;
  [[nodiscard]] std::vector<Token> tokens() const;

 private:
  void take(std::vector<Token> tokens);

  std::filesystem::path file_;
  Log log_;
  AuditSink audit_;
  std::string trouble_;
  mutable std::mutex mutex_;
  std::vector<Token> tokens_;  ///< by digest
};

}  // namespace concerto::serve
