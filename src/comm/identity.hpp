// Who a process of a job is, as its certificate says: concerto://JOB/launcher/I, concerto://JOB/rank/R/INCARNATION,
// concerto://JOB/operator/I, concerto://JOB/reader/I. What each may do is in roles.hpp.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/base/ids.hpp"

namespace concerto {

/// A monitor reads metrics over HTTP. It has a token, but never a certificate.
enum class Role : std::uint8_t { kLauncher, kRank, kOperator, kReader, kMonitor, kWriter };

struct Identity {
  std::string job;  ///< letters, digits, '-' and '_', 1 to 64 of them
  Role role = Role::kRank;
  std::uint32_t index = 0;      ///< of the launcher, or the rank
  Incarnation incarnation = 0;  ///< ranks only
  friend bool operator==(const Identity&, const Identity&) = default;
};

/// The URI that stands in the certificate as its subject alternative name.
[[nodiscard]] std::string to_uri(const Identity& identity);
/// Nothing for anything but exactly what to_uri writes.
[[nodiscard]] std::optional<Identity> parse_identity(std::string_view uri);
/// "launcher 0", "rank 3": for messages.
[[nodiscard]] std::string to_string(const Identity& identity);

/// Followed by a URI, the key of the store by which a certificate is asked for (renewal.hpp).
inline constexpr std::string_view kCertificateRequests = "certificates/requests/";

/// What a process shows others: PEM texts. The key never leaves memory or a file that only its user can read.
struct Credentials {
  std::string certificate;
  std::string private_key;
  std::string authority;               ///< of the certificate; the only one trusted, unless there are `trusted`
  std::vector<std::string> trusted{};  ///< fingerprints of authorities, as JobAuthority gives them
};

}  // namespace concerto
