// Finds credentials and signs requests. The signer of older libcurl releases gets S3's paths and queries wrong.
#include "arrow_module/s3/signing.hpp"

#include <array>
#include <atomic>
#include <cstdlib>
#include <ctime>

#include <arrow/filesystem/s3fs.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#include "concerto/base/error.hpp"

#include "arrow_module/s3/aws_settings.hpp"
#include "base/storage/object_store.hpp"

namespace concerto::arrow_module {
namespace {

struct Credentials {
  std::string id;
  std::string secret;
  std::string token;
};

/// The result is never destroyed, because the SDK must be shut down before Arrow's static objects are.
const arrow::fs::S3Options* start_sdk() {
  if (!arrow::fs::EnsureS3Initialized().ok()) throw Error(ErrorCode::kIo, "cannot start the AWS SDK", "S3");
  const auto* const options = new arrow::fs::S3Options(arrow::fs::S3Options::Defaults());  // NOLINT(*-owning-memory)
  (void)std::atexit([] { (void)arrow::fs::EnsureS3Finalized(); });
  return options;
}

/// The SDK caches and renews credentials. A search that finds none is slow, so it is repeated only once a minute.
Credentials current_credentials() {
  Credentials found{first_variable({"AWS_ACCESS_KEY_ID"}, ""), first_variable({"AWS_SECRET_ACCESS_KEY"}, ""),
                    first_variable({"AWS_SESSION_TOKEN"}, "")};
  if (!found.id.empty() && !found.secret.empty()) return found;
  static const arrow::fs::S3Options* const sdk = start_sdk();
  static std::atomic<std::time_t> anonymous_until = 0;
  static std::atomic<bool> had_credentials = false;
  if (std::time(nullptr) < anonymous_until) return {};
  for (std::string id = sdk->GetAccessKey(); !id.empty();) {
    had_credentials = true;
    found = {id, sdk->GetSecretKey(), sdk->GetSessionToken()};
    id = sdk->GetAccessKey();
    if (id == found.id) return found;  // Otherwise they were renewed between the calls.
  }
  if (had_credentials) throw storage::TemporaryError(ErrorCode::kIo, "cannot renew the AWS credentials", "S3");
  anonymous_until = std::time(nullptr) + 60;
  return {};
}

const unsigned char* bytes_of(std::string_view text) {
  return reinterpret_cast<const unsigned char*>(text.data());
}

/// Returns an empty string if the system forbids the algorithm.
std::string digest(const EVP_MD* algorithm, std::string_view text) {
  std::array<unsigned char, EVP_MAX_MD_SIZE> result{};
  unsigned size = 0;
  EVP_Digest(text.data(), text.size(), result.data(), &size, algorithm, nullptr);
  return {result.begin(), result.begin() + size};
}

std::string keyed_digest(const std::string& key, std::string_view text) {
  std::array<unsigned char, EVP_MAX_MD_SIZE> result{};
  unsigned size = 0;
  HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()), bytes_of(text), text.size(), result.data(), &size);
  return {result.begin(), result.begin() + size};
}

std::string hexadecimal(std::string_view bytes) {
  constexpr std::string_view kDigits = "0123456789abcdef";
  std::string text;
  for (const unsigned byte : std::span(bytes_of(bytes), bytes.size())) text += {kDigits[byte / 16], kDigits[byte % 16]};
  return text;
}

std::string time_stamp() {
  const std::time_t now = std::time(nullptr);
  std::tm parts{};
  std::array<char, 20> text{};
  return {text.data(), std::strftime(text.data(), text.size(), "%Y%m%dT%H%M%SZ", gmtime_r(&now, &parts))};
}

}  // namespace

void sign(const std::string& method, const std::string& path, const std::string& query, std::string_view body,
          const std::string& region, Fields& headers) {
  // The store checks an upload against its MD5, which buckets with Object Lock require. One digest is enough.
  const std::string md5 = method == "PUT" ? digest(EVP_md5(), body) : "";
  if (!md5.empty()) {
    std::array<unsigned char, 32> base64{};
    headers["content-md5"].assign(
        base64.begin(), base64.begin() + EVP_EncodeBlock(base64.data(), bytes_of(md5), static_cast<int>(md5.size())));
  }
  const Credentials credentials = current_credentials();
  if (credentials.id.empty()) return;
  const std::string payload = md5.empty() ? hexadecimal(digest(EVP_sha256(), body)) : "UNSIGNED-PAYLOAD";
  const std::string time = time_stamp();
  headers["x-amz-content-sha256"] = payload;
  headers["x-amz-date"] = time;
  if (!credentials.token.empty()) headers["x-amz-security-token"] = credentials.token;

  std::string canonical = method + '\n' + path + '\n' + query + '\n';
  std::string names;
  for (const auto& [name, value] : headers) {
    canonical.append(name).append(":").append(value).append("\n");
    names += (names.empty() ? "" : ";") + name;
  }
  canonical += '\n' + names + '\n' + payload;

  std::string key = "AWS4" + credentials.secret;
  std::string scope;
  for (const std::string& part : std::array<std::string, 4>{time.substr(0, 8), region, "s3", "aws4_request"}) {
    key = keyed_digest(key, part);
    scope += (scope.empty() ? "" : "/") + part;
  }
  const std::string signed_text =
      "AWS4-HMAC-SHA256\n" + time + '\n' + scope + '\n' + hexadecimal(digest(EVP_sha256(), canonical));
  headers["authorization"] = "AWS4-HMAC-SHA256 Credential=" + credentials.id + '/' + scope +
                             ", SignedHeaders=" + names + ", Signature=" + hexadecimal(keyed_digest(key, signed_text));
}

}  // namespace concerto::arrow_module
