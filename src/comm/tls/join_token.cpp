// The token that lets a launcher join a job: drawing, writing, reading.
#include <array>
#include <charconv>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <openssl/rand.h>

#include "concerto/base/error.hpp"

#include "base/codec/decimal.hpp"
#include "comm/job_environment.hpp"
#include "comm/tls/join.hpp"
#include "comm/tls/keys.hpp"

namespace concerto {
namespace {

constexpr std::string_view kScheme = "concerto-join://";
constexpr std::string_view kAdvanceMark = "concerto-token-";
constexpr std::size_t kDigits = 64;  // of 256 bits

/// Takes what stands before `mark`, and the mark; all that is left where it does not occur.
std::string_view take_until(std::string_view& text, char mark) {
  const std::size_t found = text.find(mark);
  const std::string_view part = text.substr(0, found);
  text.remove_prefix(found == std::string_view::npos ? text.size() : found + 1);
  return part;
}

/// The secret of a late token: its expiry and a nonce, each of so many digits, then half of a keyed digest of both.
constexpr std::size_t kLateFieldDigits = 16;

std::string sealed_late_secret(std::string_view control_secret, std::string_view fields) {
  return fmt::format("{}{:.32}", fields, tls::keyed_digest(control_secret, fmt::format("concerto late\n{}", fields)));
}

}  // namespace

std::string draw_join_secret() {
  std::array<unsigned char, kDigits / 2> bytes{};
  if (RAND_priv_bytes(bytes.data(), static_cast<int>(bytes.size())) != 1) tls::fail("generating a secret");
  return fmt::format("{:02x}", fmt::join(bytes, ""));
}

std::string format_join_token(const JoinToken& token) {
  return fmt::format("{}{}/{}?expires={}&authority={}&secret={}", kScheme, token.address, token.job, token.expires_s,
                     token.fingerprint, token.secret);
}

JoinToken parse_join_token(std::string_view text, const std::string& where) {
  const auto bad = [&](std::string_view why) {
    return Error(ErrorCode::kBadInput, fmt::format("invalid join token: {}", why), where);
  };
  const std::size_t end = text.find_last_not_of(" \r\n");
  std::string_view rest = text.substr(0, end == std::string_view::npos ? 0 : end + 1);
  if (!rest.starts_with(kScheme)) throw bad(fmt::format("the token does not start with {}", kScheme));
  rest.remove_prefix(kScheme.size());
  const auto take_field = [&](std::string_view name) {
    const std::string_view field = take_until(rest, '&');
    if (!field.starts_with(name) || field.size() <= name.size() || field[name.size()] != '=') {
      throw bad(fmt::format("the field '{}' is missing or out of order", name));
    }
    return field.substr(name.size() + 1);
  };
  JoinToken token;
  token.address = take_until(rest, '/');
  if (!is_store_address("embedded://" + token.address)) throw bad("the address is not of the form HOST:PORT");
  token.job = take_until(rest, '?');
  if (!is_job_name(token.job)) throw bad("the job name is invalid");
  const auto expires_s = parse_exactly<std::int64_t>(take_field("expires"));
  token.fingerprint = take_field("authority");
  token.secret = take_field("secret");
  if (!expires_s) throw bad("the expiry is not a Unix timestamp in seconds");
  token.expires_s = *expires_s;
  if (!tls::is_256_bits(token.fingerprint)) {
    throw bad(fmt::format("the CA fingerprint is not {} lower-case hexadecimal digits", kDigits));
  }
  if (!tls::is_256_bits(token.secret)) {
    throw bad(fmt::format("the secret is not {} lower-case hexadecimal digits; the token may be truncated", kDigits));
  }
  if (!rest.empty()) throw bad("unexpected text follows the secret");
  return token;
}

JoinToken make_late_token(const JobContact& job, WallTime expires) {
  const std::int64_t expires_s = std::chrono::ceil<std::chrono::seconds>(expires.time_since_epoch()).count();
  const std::string fields = fmt::format("{0:0{2}x}{1:.{2}}", expires_s, draw_join_secret(), kLateFieldDigits);
  return {job.job, job.address, job.fingerprint, sealed_late_secret(job.secret, fields), expires_s};
}

std::optional<std::int64_t> late_token_expiry(std::string_view secret, std::string_view control_secret) {
  if (!tls::is_256_bits(secret) || control_secret.empty() ||
      !tls::is_same_secret(secret, sealed_late_secret(control_secret, secret.substr(0, 2 * kLateFieldDigits)))) {
    return std::nullopt;
  }
  std::int64_t expires_s = 0;
  std::from_chars(secret.data(), secret.data() + kLateFieldDigits, expires_s, 16);
  return expires_s;
}

std::string format_advance_token(const AdvanceToken& token) {
  return std::string(kAdvanceMark) + token.secret;
}

bool is_advance_token(std::string_view text) noexcept {
  return text.starts_with(kAdvanceMark);
}

AdvanceToken parse_advance_token(std::string_view text, const std::string& where) {
  const std::string_view word = text.substr(0, text.find_last_not_of(" \r\n") + 1);
  if (!is_advance_token(word) || !tls::is_256_bits(word.substr(kAdvanceMark.size()))) {
    throw Error(ErrorCode::kBadInput,
                fmt::format("invalid join token: expected {} followed by {} lower-case hexadecimal digits, as printed "
                            "by concerto-launch --new-join-token",
                            kAdvanceMark, kDigits),
                where);
  }
  return {std::string(word.substr(kAdvanceMark.size()))};
}

std::string job_secret(const AdvanceToken& token, const std::string& fingerprint) {
  return tls::keyed_digest(token.secret, "concerto join\n" + fingerprint);
}

Result<JoinToken> redeem(const AdvanceToken& token, const ShownJob& shown) {
  const CertificateOwner authority = tls::certificate_of(shown.authority);
  if (!authority || !tls::has_voucher(*authority, shown.job, token.secret)) {
    return Failure{
        FailureKind::kMismatch,
        fmt::format("launcher 0 at {} was not started with this join token; all launchers must use the same token",
                    shown.address)};
  }
  const std::string fingerprint = tls::fingerprint_of(*authority);
  return JoinToken{shown.job, shown.address, fingerprint, job_secret(token, fingerprint)};
}

}  // namespace concerto
