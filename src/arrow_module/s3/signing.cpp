// Signs requests. The signer of older libcurl releases gets S3's paths and queries wrong.
#include "arrow_module/s3/signing.hpp"

#include <array>
#include <ctime>
#include <span>

#include <openssl/evp.h>
#include <openssl/hmac.h>

namespace concerto::arrow_module {
namespace {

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

std::string hmac_sha256(const std::string& key, std::string_view text) {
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
          const std::string& region, const std::string& service, const Credentials& credentials, Fields& headers) {
  // The store verifies an upload by its MD5, which buckets with Object Lock require. The body then needs no SHA-256.
  const std::string md5 = method == "PUT" ? digest(EVP_md5(), body) : "";
  if (!md5.empty()) {
    std::array<unsigned char, 32> base64{};
    headers["content-md5"].assign(
        base64.begin(), base64.begin() + EVP_EncodeBlock(base64.data(), bytes_of(md5), static_cast<int>(md5.size())));
  }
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
  for (const std::string& part : std::array<std::string, 4>{time.substr(0, 8), region, service, "aws4_request"}) {
    key = hmac_sha256(key, part);
    scope += (scope.empty() ? "" : "/") + part;
  }
  const std::string signed_text =
      "AWS4-HMAC-SHA256\n" + time + '\n' + scope + '\n' + hexadecimal(digest(EVP_sha256(), canonical));
  headers["authorization"] = "AWS4-HMAC-SHA256 Credential=" + credentials.id + '/' + scope +
                             ", SignedHeaders=" + names + ", Signature=" + hexadecimal(hmac_sha256(key, signed_text));
}

}  // namespace concerto::arrow_module
