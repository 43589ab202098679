// See access_file.hpp.
#include "comm/tls/access_file.hpp"

#include <chrono>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "comm/job_environment.hpp"
#include "comm/trust.hpp"
#include "io/encryption/secret_file.hpp"

namespace concerto {

std::string format_job_access(const JobAccess& access) {
  return fmt::format("concerto-access 1\naddress {}\nlocal-address {}\nhost {}\n{}", access.address,
                     access.local_address, access.host, to_text(access.credentials));
}

JobAccess parse_job_access(std::string_view text, const std::string& where) {
  const auto is_none = [&] {
    return Error(ErrorCode::kBadInput, "not an access file; create one with `concerto job grant`", where);
  };
  const auto take_line = [&](std::string_view name) {
    const std::size_t end = text.find('\n');
    if (!text.starts_with(name) || end == std::string_view::npos) throw is_none();
    std::string value(text.substr(name.size(), end - name.size()));
    text.remove_prefix(end + 1);
    return value;
  };
  if (take_line("concerto-access ") != "1") throw is_none();
  JobAccess access{take_line("address "), take_line("local-address "), take_line("host "), {}};
  if (!is_store_address("embedded://" + access.address) || !is_store_address("embedded://" + access.local_address)) {
    throw is_none();
  }
  access.credentials = parse_credentials(std::string(text), where);
  (void)holder_of(access.credentials);
  return access;
}

JobAccess read_access_file(const std::filesystem::path& file) {
  JobAccess access = parse_job_access(read_secret_file(file), file.string());
  if (validity_of(access.credentials.certificate, file.string()).until <= std::chrono::system_clock::now()) {
    throw Error(ErrorCode::kBadInput,
                "the access file has expired; ask the owner of the job to create a new one with `concerto job grant`",
                file.string());
  }
  return access;
}

}  // namespace concerto
