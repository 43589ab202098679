// The access file that an operator or a reader of one job holds. It contains the job's address and a certificate with
// its private key. Unlike the control file, it grants only one role, expires, and can be revoked.
#pragma once

#include <filesystem>
#include <optional>
#include <string>
#include <string_view>

#include "comm/identity.hpp"

namespace concerto {

struct JobAccess {
  std::string address;  ///< `address`, `local_address` and `host` have the same meaning as in `JobContact`.
  std::string local_address;
  std::string host;
  Credentials credentials;
};

/// Convert to and from the text of an access file: four header lines followed by the credentials in PEM format. If the
/// text is malformed, parsing throws Error{kBadInput} with `where` as the location of the error.
[[nodiscard]] std::string format_job_access(const JobAccess& access);
[[nodiscard]] JobAccess parse_job_access(std::string_view text, const std::string& where);

/// Reads an access file. Throws Error{kBadInput} if it is malformed, if all users can read it, or if its certificate
/// has expired.
[[nodiscard]] JobAccess read_access_file(const std::filesystem::path& file);

}  // namespace concerto
