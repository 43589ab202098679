// Implements audit records with nlohmann::json, and with OpenSSL for hashes and signatures.
#include "comm/audit/records.hpp"

#include <array>
#include <charconv>
#include <chrono>
#include <ctime>
#include <vector>

#include <fmt/chrono.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/sha.h>

#include "concerto/base/error.hpp"

namespace concerto {
namespace audit {
namespace {

using Json = nlohmann::ordered_json;
using SigningContext = std::unique_ptr<EVP_MD_CTX, decltype(&EVP_MD_CTX_free)>;

constexpr std::size_t kHashBytes = SHA256_DIGEST_LENGTH;
constexpr std::size_t kPublicKeyBytes = 32;
constexpr std::size_t kSignatureBytes = 64;
constexpr std::string_view kSignatureMember = R"(,"signature":")";
constexpr std::string_view kRecordEnd = R"("})";

const unsigned char* unsigned_bytes(std::string_view text) {
  return reinterpret_cast<const unsigned char*>(text.data());
}

template <std::size_t Count>
std::string encode_hex_digits(const std::array<unsigned char, Count>& bytes) {
  return fmt::format("{:02x}", fmt::join(bytes, ""));
}

bool is_hex_of_size(std::string_view text, std::size_t bytes) {
  return text.size() == 2 * bytes && text.find_first_not_of("0123456789abcdef") == std::string_view::npos;
}

std::vector<unsigned char> decode_hex_digits(std::string_view digits) {
  std::vector<unsigned char> bytes(digits.size() / 2);
  for (std::size_t k = 0; k < bytes.size(); ++k) std::from_chars(&digits[2 * k], &digits[2 * k] + 2, bytes[k], 16);
  return bytes;
}

std::string sha256_hex_digest(std::string_view text) {
  std::array<unsigned char, kHashBytes> digest{};
  SHA256(unsigned_bytes(text), text.size(), digest.data());
  return encode_hex_digits(digest);
}

std::string current_timestamp() {
  const auto now = std::chrono::system_clock::now();
  const auto milliseconds = std::chrono::duration_cast<std::chrono::milliseconds>(now.time_since_epoch()).count();
  return fmt::format("{:%Y-%m-%dT%H:%M:%S}.{:03}Z", fmt::gmtime(std::time_t{milliseconds / 1000}), milliseconds % 1000);
}

/// Parses a JSON object and drops anything nested more deeply than its members. The result is not an object if the text
/// is too long or is not a JSON object.
Json parse_flat_object(std::string_view text) {
  if (text.size() > kMaxLineBytes) return {};
  return Json::parse(
      text, [](int depth, nlohmann::json::parse_event_t, const Json&) { return depth <= 1; }, false);
}

std::string string_member(const Json& object, const char* name) {
  const auto found = object.find(name);
  return found != object.end() && found->is_string() ? found->get<std::string>() : "";
}

std::uint64_t unsigned_member(const Json& object, const char* name) {
  const auto found = object.find(name);
  return found != object.end() && found->is_number_unsigned() ? found->get<std::uint64_t>() : 0;
}

[[noreturn]] void fail_to_sign() {
  ERR_clear_error();
  throw Error(ErrorCode::kIo, "OpenSSL cannot create an Ed25519 signature", "audit log");
}

}  // namespace

AuditHead empty_log_head() {
  return {0, std::string(2 * kHashBytes, '0'), "", ""};
}

Signer::Signer() : key_(EVP_PKEY_Q_keygen(nullptr, nullptr, "ED25519"), EVP_PKEY_free) {
  std::array<unsigned char, kPublicKeyBytes> bytes{};
  std::size_t size = bytes.size();
  if (!key_ || EVP_PKEY_get_raw_public_key(key_.get(), bytes.data(), &size) != 1) fail_to_sign();
  public_key_ = encode_hex_digits(bytes);
}

std::string Signer::next_line(const AuditEvent& event, AuditHead& head) const {
  // These limits keep a line within `kMaxLineBytes`, even if JSON escaping expands each byte to six.
  constexpr std::size_t kMaxNameBytes = 256;
  constexpr std::size_t kMaxDescriptionBytes = 4096;
  Json json = {{"n", head.records + 1},
               {"time", current_timestamp()},
               {"event", event.kind.substr(0, kMaxNameBytes)},
               {"by", event.by.substr(0, kMaxNameBytes)},
               {"what", event.what.substr(0, kMaxDescriptionBytes)}};
  if (event.kind == kOpened) json["signer"] = public_key_;
  json["previous"] = head.hash;
  std::string line = json.dump(-1, ' ', true, Json::error_handler_t::replace);
  line.pop_back();
  const std::string hash = sha256_hex_digest(line);
  std::array<unsigned char, kSignatureBytes> signature{};
  std::size_t size = signature.size();
  const SigningContext context(EVP_MD_CTX_new(), EVP_MD_CTX_free);
  if (!context || EVP_DigestSignInit(context.get(), nullptr, nullptr, nullptr, key_.get()) != 1 ||
      EVP_DigestSign(context.get(), signature.data(), &size, unsigned_bytes(hash), hash.size()) != 1) {
    fail_to_sign();
  }
  head = {head.records + 1, hash, public_key_, encode_hex_digits(signature)};
  return fmt::format("{}{}{}{}\n", line, kSignatureMember, head.signature, kRecordEnd);
}

std::optional<Record> parse_record(std::string_view line) {
  const Json json = parse_flat_object(line);
  if (!json.is_object()) return std::nullopt;
  Record record{string_member(json, "event"),
                string_member(json, "previous"),
                {unsigned_member(json, "n"), "", string_member(json, "signer"), string_member(json, "signature")}};
  const std::string end = fmt::format("{}{}{}", kSignatureMember, record.head.signature, kRecordEnd);
  const bool has_signer = is_hex_of_size(record.head.signer, kPublicKeyBytes);
  if (record.head.records == 0 || !is_hex_of_size(record.head.signature, kSignatureBytes) || !line.ends_with(end) ||
      (record.kind == kOpened ? !has_signer : json.contains("signer"))) {
    return std::nullopt;
  }
  record.head.hash = sha256_hex_digest(line.substr(0, line.size() - end.size()));
  return record;
}

bool has_valid_signature(const AuditHead& head) {
  const std::vector<unsigned char> signer = decode_hex_digits(head.signer);
  const std::vector<unsigned char> signature = decode_hex_digits(head.signature);
  const std::unique_ptr<EVP_PKEY, decltype(&EVP_PKEY_free)> key(
      EVP_PKEY_new_raw_public_key(EVP_PKEY_ED25519, nullptr, signer.data(), signer.size()), EVP_PKEY_free);
  const SigningContext context(EVP_MD_CTX_new(), EVP_MD_CTX_free);
  const bool holds = key && context && EVP_DigestVerifyInit(context.get(), nullptr, nullptr, nullptr, key.get()) == 1 &&
                     EVP_DigestVerify(context.get(), signature.data(), signature.size(), unsigned_bytes(head.hash),
                                      head.hash.size()) == 1;
  ERR_clear_error();
  return holds;
}

}  // namespace audit

std::string encode_audit_head(const AuditHead& head) {
  return fmt::format(R"({{"records":{},"hash":"{}","signer":"{}","signature":"{}"}})", head.records, head.hash,
                     head.signer, head.signature);
}

std::optional<AuditHead> parse_audit_head(std::string_view text) {
  const audit::Json json = audit::parse_flat_object(text);
  if (!json.is_object()) return std::nullopt;
  AuditHead head{audit::unsigned_member(json, "records"), audit::string_member(json, "hash"),
                 audit::string_member(json, "signer"), audit::string_member(json, "signature")};
  const bool is_whole = head.records > 0 && audit::is_hex_of_size(head.hash, audit::kHashBytes) &&
                        audit::is_hex_of_size(head.signer, audit::kPublicKeyBytes) &&
                        audit::is_hex_of_size(head.signature, audit::kSignatureBytes);
  return is_whole ? std::optional(std::move(head)) : std::nullopt;
}

}  // namespace concerto
