// What an operator or a reader of one job holds: where the job is, and a certificate with its private key. Unlike the
// control file it gives one role, for a time, and can be revoked.
#pragma once

#include <filesystem>
#include <optional>
#include <string>
#include <string_view>

#include "concerto/comm/identity.hpp"

namespace concerto {

struct JobAccess {
  std::string address;  ///< these three as in JobContact
  std::string local_address;
  std::string host;
  Credentials credentials;
};

/// Four lines, then the credentials as PEM; and back. Error{kBadInput} naming `where`.
[[nodiscard]] std::string format_job_access(const JobAccess& access);
[[nodiscard]] JobAccess parse_job_access(std::string_view text, const std::string& where);

/// Error{kBadInput} also where all users can read it, or its certificate has expired.
[[nodiscard]] JobAccess read_access_file(const std::filesystem::path& file);

}  // namespace concerto
