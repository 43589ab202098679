// The job's certificate authority, and how a process gets the credentials that it issued.
#pragma once

#include <chrono>
#include <filesystem>
#include <memory>
#include <string>
#include <string_view>

#include "base/result.hpp"
#include "comm/identity.hpp"

struct evp_pkey_st;  // OpenSSL's key

namespace concerto {

using WallTime = std::chrono::system_clock::time_point;

/// Longer than any run. Trust ends with the job all the same: nobody else knows its authority.
inline constexpr std::chrono::seconds kAuthorityLife = std::chrono::days(3653);
/// Of the certificates of launchers and ranks, which renew theirs (renewal.hpp).
inline constexpr std::chrono::seconds kCertificateLife = std::chrono::days(7);
inline constexpr std::chrono::seconds kShortestCertificateLife{3};
/// Another life, in seconds, for ranks that are their own authority.
inline constexpr const char* kCertificateLifeVariable = "CONCERTO_CERTIFICATE_LIFE";
/// Clocks differ: a certificate is good from so long before it was made.
inline constexpr std::chrono::seconds kBackdating = std::chrono::hours(1);

/// From when to when a certificate is good.
struct Validity {
  WallTime from;
  WallTime until;
};
/// Of the first certificate in a PEM text. Error{kBadInput} naming `where` where there is none.
[[nodiscard]] Validity validity_of(const std::string& pem, const std::string& where);

/// Whom the certificate names. Error{kBadInput} where that is no process of a job.
[[nodiscard]] Identity holder_of(const Credentials& credentials);

/// An authority that lives in the memory of the first launcher, or with etcd of each rank, and ends with it: ECDSA
/// P-256. Its key is never written.
class JobAuthority {
 public:
  /// Makes a key. Error{kBadInput} for a name that can be no job's. With the secret of a token made in advance
  /// (join.hpp), its certificate proves to whoever has that secret that its maker has it too. What it issues is good
  /// for `life`.
  explicit JobAuthority(const std::string& job, std::string_view advance_secret = {},
                        std::chrono::seconds life = kAuthorityLife);
  ~JobAuthority();
  JobAuthority(JobAuthority&&) noexcept;

  /// A new key and a certificate of it for `identity`. Thread-safe, as sign() is.
  /// Error{kBadInput} for an identity of another job.
  [[nodiscard]] Credentials issue(const Identity& identity) const;
  /// The same certificate (PEM) for the key of a request (PKCS #10, DER) of which nothing else is looked at. kCorrupt
  /// for bytes that are no request or one not signed by its own key; kRefused for a key that is not on P-256. A `life`
  /// of 0 is the authority's usual one.
  [[nodiscard]] Result<std::string> sign(std::string_view request, const Identity& identity,
                                         std::chrono::seconds life = {}) const;
  /// The authority's own certificate, PEM, and the SHA-256 of it in lower-case hexadecimal digits.
  [[nodiscard]] const std::string& certificate() const noexcept;
  [[nodiscard]] std::string fingerprint() const;

 private:
  [[nodiscard]] std::string certify(evp_pkey_st& key, const Identity& identity, std::chrono::seconds life) const;
  struct State;
  std::unique_ptr<State> state_;
};

/// Credentials as one text (three PEM blocks), and back; Error{kBadInput} naming `where` for anything else.
[[nodiscard]] std::string to_text(const Credentials& credentials);
[[nodiscard]] Credentials parse_credentials(const std::string& text, const std::string& where);

/// From a file that belongs to this user and that nobody else can read or write, or from an inherited descriptor
/// "fd:N", which is read to its end and closed. Error{kBadInput} naming `place` and what is wrong with it.
[[nodiscard]] Credentials read_credentials(const std::string& place);

}  // namespace concerto
