// Implements token files. Lookups compare digests, so their timing reveals nothing about a secret token.
#include "http/access/tokens.hpp"

#include <algorithm>
#include <array>
#include <cctype>
#include <sstream>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <openssl/sha.h>

#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"

#include "base/codec/decimal.hpp"
#include "comm/job_environment.hpp"
#include "comm/roles.hpp"
#include "comm/tls/join.hpp"

namespace concerto::serve {
namespace {

/// The end of the year 9999.
constexpr std::int64_t kLatestExpiry = 253'402'300'799;

std::optional<Token> parse_token_line(const std::string& line) {
  Token token;
  std::string role;
  std::string expires;
  std::string rest;
  std::istringstream(line) >> token.name >> role >> expires >> token.digest >> rest;
  token.expires_s = parse_exactly<std::int64_t>(expires).value_or(-1);
  const bool is_time = token.expires_s >= 0 && token.expires_s <= kLatestExpiry;
  const bool is_digest = token.digest.size() == std::size_t{2} * SHA256_DIGEST_LENGTH &&
                         token.digest.find_first_not_of("0123456789abcdef") == std::string::npos;
  if (!is_job_name(token.name) || !parse_role(role) || !is_time || !is_digest || !rest.empty()) return std::nullopt;
  token.role = *parse_role(role);
  return token;
}

}  // namespace

std::string generate_token() {
  return "concerto-serve-" + draw_join_secret();
}

std::string digest_of_token(std::string_view secret) {
  std::array<unsigned char, SHA256_DIGEST_LENGTH> digest{};
  SHA256(reinterpret_cast<const unsigned char*>(secret.data()), secret.size(), digest.data());
  return fmt::format("{:02x}", fmt::join(digest, ""));
}

std::string format_tokens(const std::vector<Token>& tokens) {
  std::string text = "# Tokens of concerto serve: name, role, expiry, SHA-256\n";
  for (const Token& token : tokens) {
    text += fmt::format("{} {} {} {}\n", token.name, to_string(token.role), token.expires_s, token.digest);
  }
  return text;
}

std::vector<Token> parse_tokens(std::string_view text, const std::string& where) {
  std::vector<Token> tokens;
  std::istringstream lines{std::string(text)};
  std::size_t number = 0;
  for (std::string line; ++number, std::getline(lines, line);) {
    if (line.starts_with('#') || line.find_first_not_of(" \t\r") == std::string::npos) continue;
    std::optional<Token> token = parse_token_line(line);
    if (!token) {
      throw Error(ErrorCode::kBadInput, "expected NAME ROLE EXPIRES SHA-256; add tokens with `concerto token new`",
                  fmt::format("{}:{}", where, number));
    }
    tokens.push_back(*std::move(token));
  }
  return tokens;
}

std::vector<Token> read_tokens(const std::filesystem::path& file) {
  std::error_code missing;
  const std::filesystem::file_status status = std::filesystem::status(file, missing);
  if (!std::filesystem::is_regular_file(status)) {
    throw Error(ErrorCode::kBadInput, "no such token file; create one with `concerto token new FILE NAME`",
                file.string());
  }
  if ((status.permissions() & std::filesystem::perms::others_write) != std::filesystem::perms::none) {
    throw Error(ErrorCode::kBadInput, "the token file is writable by all users; run chmod o-w " + file.string(),
                file.string());
  }
  return parse_tokens(read_file(file), file.string());
}

TokenFile::TokenFile(std::filesystem::path file, Log log, AuditSink audit)
    : file_(std::move(file)), log_(std::move(log)), audit_(std::move(audit)) {
  replace_tokens(read_tokens(file_));
}

void TokenFile::reload() {
  try {
    replace_tokens(read_tokens(file_));
    if (!std::exchange(last_error_, "").empty())
      log_.info(file_.string() + " is readable again; its tokens are accepted");
  } catch (const Error& error) {
    if (std::exchange(last_error_, error.what()) != error.what())
      log_.warn("ALL tokens are rejected until the token file is fixed: " + last_error_);
    replace_tokens({});
  }
}

void TokenFile::replace_tokens(std::vector<Token> tokens) {
  std::ranges::sort(tokens, {}, &Token::digest);
  if (tokens == tokens_) return;
  const auto tell_of_those_only_in = [this](const auto& these, const auto& others, const char* kind) {
    for (const Token& token : these) {
      if (!audit_ || std::ranges::count(others, token) > 0) continue;
      audit_({kind, file_.string(), fmt::format("{} {}", to_string(token.role), token.name)});
    }
  };
  tell_of_those_only_in(tokens_, tokens, "revoked");
  tell_of_those_only_in(tokens, tokens_, "granted");
  const std::scoped_lock lock(mutex_);
  tokens_ = std::move(tokens);
}

std::vector<Token> TokenFile::tokens() const {
  const std::scoped_lock lock(mutex_);
  return tokens_;
}

std::optional<std::string_view> bearer_token(std::string_view authorization) {
  constexpr std::string_view kBearer = "bearer ";
  const auto is_alike = [](unsigned char given, char wanted) { return std::tolower(given) == wanted; };
  if (!std::ranges::equal(authorization.substr(0, kBearer.size()), kBearer, is_alike)) return std::nullopt;
  return authorization.substr(std::min(authorization.find_first_not_of(' ', kBearer.size()), authorization.size()));
}

std::optional<Token> TokenFile::find(std::string_view authorization) const {
  const std::optional<std::string_view> secret = bearer_token(authorization);
  if (!secret) return std::nullopt;
  const std::string digest = digest_of_token(*secret);
  const std::scoped_lock lock(mutex_);
  const auto found = std::ranges::lower_bound(tokens_, digest, {}, &Token::digest);
  return found != tokens_.end() && found->digest == digest ? std::optional(*found) : std::nullopt;
}

}  // namespace concerto::serve
