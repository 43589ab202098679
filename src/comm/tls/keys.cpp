// On OpenSSL.
#include "comm/tls/keys.hpp"

#include <array>
#include <ctime>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <openssl/bio.h>
#include <openssl/crypto.h>
#include <openssl/ec.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/pem.h>

#include "concerto/base/error.hpp"

#include "comm/trust.hpp"

namespace concerto::tls {

[[noreturn]] void fail(const char* doing) {
  throw Error(ErrorCode::kIo, openssl_reason(), fmt::format("OpenSSL, {}", doing));
}

KeyOwner make_key() {
  KeyOwner key(EVP_EC_gen("P-256"));
  if (!key) fail("generating a key");
  return key;
}

bool is_on_p256(const EVP_PKEY& key) {
  std::array<char, 32> group{};
  std::size_t size = 0;
  return EVP_PKEY_is_a(&key, "EC") == 1 && EVP_PKEY_get_group_name(&key, group.data(), group.size(), &size) == 1 &&
         std::string_view(group.data(), size) == "prime256v1";
}

std::string pem_of(X509& certificate) {
  const BioOwner out(BIO_new(BIO_s_mem()));
  if (!out || PEM_write_bio_X509(out.get(), &certificate) != 1) fail("writing a certificate");
  return text_of(*out);
}

std::string pem_of(EVP_PKEY& key) {
  const BioOwner out(BIO_new(BIO_s_secmem()));
  if (!out || PEM_write_bio_PrivateKey(out.get(), &key, nullptr, nullptr, 0, nullptr, nullptr) != 1) {
    fail("writing a key");
  }
  return text_of(*out);
}

CertificateOwner certificate_of(const std::string& pem) {
  const BioOwner in(BIO_new_mem_buf(pem.data(), static_cast<int>(pem.size())));
  CertificateOwner certificate(in ? PEM_read_bio_X509(in.get(), nullptr, nullptr, nullptr) : nullptr);
  ERR_clear_error();
  return certificate;
}

KeyOwner private_key_of(const std::string& pem) {
  const BioOwner in(BIO_new_mem_buf(pem.data(), static_cast<int>(pem.size())));
  KeyOwner key(in ? PEM_read_bio_PrivateKey(in.get(), nullptr, nullptr, nullptr) : nullptr);
  ERR_clear_error();
  return key;
}

std::optional<Identity> identity_of(const X509* certificate) {
  if (certificate == nullptr) return std::nullopt;
  const NamesOwner names(
      static_cast<GENERAL_NAMES*>(X509_get_ext_d2i(certificate, NID_subject_alt_name, nullptr, nullptr)));
  if (!names || sk_GENERAL_NAME_num(names.get()) != 1) return std::nullopt;
  const GENERAL_NAME* name = sk_GENERAL_NAME_value(names.get(), 0);
  if (name->type != GEN_URI) return std::nullopt;
  const ASN1_IA5STRING* uri = name->d.uniformResourceIdentifier;
  return parse_identity(
      {reinterpret_cast<const char*>(ASN1_STRING_get0_data(uri)), static_cast<std::size_t>(ASN1_STRING_length(uri))});
}

bool certifies(const std::string& certificate, const std::string& authority, const EVP_PKEY& key,
               const Identity& identity) {
  const CertificateOwner subject = certificate_of(certificate);
  const CertificateOwner issuer = certificate_of(authority);
  const bool is_right = subject && issuer && X509_verify(subject.get(), X509_get0_pubkey(issuer.get())) == 1 &&
                        X509_check_private_key(subject.get(), &key) == 1 && identity_of(subject.get()) == identity;
  ERR_clear_error();
  return is_right;
}

std::string fingerprint_of(const X509& certificate) {
  std::array<unsigned char, EVP_MAX_MD_SIZE> digest{};
  unsigned size = 0;
  if (X509_digest(&certificate, EVP_sha256(), digest.data(), &size) != 1) fail("computing a certificate fingerprint");
  return fmt::format("{:02x}", fmt::join(digest.begin(), digest.begin() + size, ""));
}

std::string make_request(EVP_PKEY& key) {
  const RequestOwner request(X509_REQ_new());
  if (!request || X509_REQ_set_pubkey(request.get(), &key) != 1 ||
      X509_REQ_sign(request.get(), &key, EVP_sha256()) == 0) {
    fail("creating a certificate request");
  }
  unsigned char* der = nullptr;
  const int size = i2d_X509_REQ(request.get(), &der);
  if (size <= 0) fail("writing a certificate request");
  std::string text(reinterpret_cast<const char*>(der), static_cast<std::size_t>(size));
  OPENSSL_free(der);
  return text;
}

bool is_256_bits(std::string_view text) {
  return text.size() == 64 && text.find_first_not_of("0123456789abcdef") == std::string_view::npos;
}

bool is_same_secret(std::string_view a, std::string_view b) {
  return a.size() == b.size() && CRYPTO_memcmp(a.data(), b.data(), a.size()) == 0;
}

std::string keyed_digest(std::string_view secret, std::string_view text) {
  std::array<unsigned char, 32> digest{};
  if (HMAC(EVP_sha256(), secret.data(), static_cast<int>(secret.size()),
           reinterpret_cast<const unsigned char*>(text.data()), text.size(), digest.data(), nullptr) == nullptr) {
    fail("computing an HMAC");
  }
  return fmt::format("{:02x}", fmt::join(digest, ""));
}

namespace {

/// Of the key with its algorithm and curve: on a curve of one's own choice, anybody's point has a known private key.
std::string voucher_for(const X509& authority, std::string_view job, std::string_view secret) {
  unsigned char* der = nullptr;
  const int size = i2d_X509_PUBKEY(X509_get_X509_PUBKEY(&authority), &der);
  if (size <= 0) fail("writing a public key");
  const std::string key(reinterpret_cast<const char*>(der), static_cast<std::size_t>(size));
  OPENSSL_free(der);
  return keyed_digest(secret, fmt::format("concerto authority\n{}\n", job) + key);
}

}  // namespace

void add_voucher(X509& authority, std::string_view job, std::string_view secret) {
  const std::string voucher = voucher_for(authority, job, secret);
  if (X509_NAME_add_entry_by_NID(X509_get_subject_name(&authority), NID_organizationalUnitName, MBSTRING_ASC,
                                 reinterpret_cast<const unsigned char*>(voucher.c_str()), -1, -1, 0) != 1) {
    fail("binding the CA certificate to the join token");
  }
}

bool has_voucher(const X509& authority, std::string_view job, std::string_view secret) {
  const std::string wanted = voucher_for(authority, job, secret);
  std::array<char, 128> shown{};
  const int size = X509_NAME_get_text_by_NID(X509_get_subject_name(&authority), NID_organizationalUnitName,
                                             shown.data(), static_cast<int>(shown.size()));
  return size == static_cast<int>(wanted.size()) && CRYPTO_memcmp(shown.data(), wanted.data(), wanted.size()) == 0;
}

}  // namespace concerto::tls

namespace concerto {
namespace {

WallTime time_of(const ASN1_TIME& time) {
  std::tm parts{};
  if (ASN1_TIME_to_tm(&time, &parts) != 1) tls::fail("reading the validity period of a certificate");
  return std::chrono::system_clock::from_time_t(timegm(&parts));
}

}  // namespace

Identity holder_of(const Credentials& credentials) {
  const auto holder = tls::identity_of(tls::certificate_of(credentials.certificate).get());
  if (!holder) throw Error(ErrorCode::kBadInput, "the certificate does not identify a process of a job", "credentials");
  return *holder;
}

Validity validity_of(const std::string& pem, const std::string& where) {
  const CertificateOwner certificate = tls::certificate_of(pem);
  if (!certificate) throw Error(ErrorCode::kBadInput, "not a PEM certificate", where);
  return {time_of(*X509_get0_notBefore(certificate.get())), time_of(*X509_get0_notAfter(certificate.get()))};
}

}  // namespace concerto
