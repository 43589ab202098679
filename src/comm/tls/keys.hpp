// Keys on P-256, certificates and requests for them, as texts and back.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "comm/identity.hpp"
#include "comm/tls/openssl_owners.hpp"

namespace concerto::tls {

/// Error{kIo} saying what OpenSSL could not do, and why.
[[noreturn]] void fail(const char* doing);

[[nodiscard]] KeyOwner make_key();
[[nodiscard]] bool is_on_p256(const EVP_PKEY& key);
[[nodiscard]] std::string pem_of(X509& certificate);
[[nodiscard]] std::string pem_of(EVP_PKEY& key);
/// Null for what is no PEM certificate.
[[nodiscard]] CertificateOwner certificate_of(const std::string& pem);
/// Null for what is no PEM key.
[[nodiscard]] KeyOwner private_key_of(const std::string& pem);
/// Who a certificate says it is; nothing without exactly one URI that is an identity.
[[nodiscard]] std::optional<Identity> identity_of(const X509* certificate);
/// Whether `certificate` is signed by `authority` (both PEM), and of this key and identity.
[[nodiscard]] bool certifies(const std::string& certificate, const std::string& authority, const EVP_PKEY& key,
                             const Identity& identity);
/// SHA-256 of the certificate in lower-case hexadecimal digits.
[[nodiscard]] std::string fingerprint_of(const X509& certificate);
/// A request (PKCS #10, DER) to certify the key, signed with it.
[[nodiscard]] std::string make_request(EVP_PKEY& key);

/// Whether it is 64 lower-case hexadecimal digits, as fingerprints and secrets are.
[[nodiscard]] bool is_256_bits(std::string_view text);
/// Takes the same time whatever differs.
[[nodiscard]] bool is_same_secret(std::string_view a, std::string_view b);
/// HMAC-SHA-256 (RFC 2104) in lower-case hexadecimal digits.
[[nodiscard]] std::string keyed_digest(std::string_view secret, std::string_view text);
/// Puts a keyed digest of the job's name and the certificate's public key into its subject; before it is signed.
void add_voucher(X509& authority, std::string_view job, std::string_view secret);
/// Whether it has what add_voucher() gives for this job, secret and its own key.
[[nodiscard]] bool has_voucher(const X509& authority, std::string_view job, std::string_view secret);

}  // namespace concerto::tls
