// Credentials as text, in files and through descriptors.
#include <cerrno>
#include <cstring>

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include "concerto/base/error.hpp"

#include "base/codec/decimal.hpp"
#include "base/system/descriptor.hpp"
#include "comm/trust.hpp"

namespace concerto {
namespace {

constexpr std::size_t kMostBytes = std::size_t{1} << 20;

[[noreturn]] void refuse(const std::string& what, const std::string& place) {
  throw Error(ErrorCode::kBadInput, what, place);
}

std::string read_all(int descriptor, const std::string& place) {
  std::string text;
  char buffer[4096];
  while (true) {
    const ssize_t got = ::read(descriptor, buffer, sizeof buffer);
    if (got < 0 && errno == EINTR) continue;
    if (got < 0) refuse(fmt::format("cannot read the credentials: {}", std::strerror(errno)), place);
    if (got == 0) return text;
    text.append(buffer, static_cast<std::size_t>(got));
    if (text.size() > kMostBytes) refuse("the credentials are too large", place);
  }
}

/// The PEM block with this label, cut out of `text`; the first of the labels that is there.
std::string take_block(const std::string& text, const std::string& label, std::size_t& at, const std::string& where) {
  const std::string begin = fmt::format("-----BEGIN {}-----", label);
  const std::string end = fmt::format("-----END {}-----\n", label);
  const std::size_t from = text.find(begin, at);
  const std::size_t to = from == std::string::npos ? from : text.find(end, from);
  if (to == std::string::npos) refuse(fmt::format("the credentials contain no {} block", label), where);
  at = to + end.size();
  return text.substr(from, at - from);
}

void require_private(int descriptor, const std::string& place) {
  struct stat facts {};
  if (::fstat(descriptor, &facts) != 0)
    refuse(fmt::format("cannot stat the credentials file: {}", std::strerror(errno)), place);
  if (!S_ISREG(facts.st_mode)) refuse("the credentials must be in a regular file", place);
  if (facts.st_uid != ::geteuid()) refuse("the credentials file belongs to another user", place);
  if ((facts.st_mode & 077) != 0) {
    refuse(fmt::format("the credentials file is accessible to other users (mode {:o}); run chmod 600 on it",
                       facts.st_mode & 0777),
           place);
  }
}

}  // namespace

std::string to_text(const Credentials& credentials) {
  return credentials.certificate + credentials.private_key + credentials.authority;
}

Credentials parse_credentials(const std::string& text, const std::string& where) {
  std::size_t at = 0;
  Credentials credentials;
  credentials.certificate = take_block(text, "CERTIFICATE", at, where);
  credentials.private_key = take_block(text, "PRIVATE KEY", at, where);
  credentials.authority = take_block(text, "CERTIFICATE", at, where);
  return credentials;
}

Credentials read_credentials(const std::string& place) {
  constexpr std::string_view kInherited = "fd:";
  if (place.starts_with(kInherited)) {
    const int number = parse_exactly<int>(place.substr(kInherited.size())).value_or(-1);
    if (number < 0) refuse("not a valid file descriptor", place);
    const Descriptor in(number);
    return parse_credentials(read_all(in.get(), place), place);
  }
  const Descriptor in(::open(place.c_str(), O_RDONLY | O_CLOEXEC));
  if (in.get() < 0) refuse(fmt::format("cannot open the credentials: {}", std::strerror(errno)), place);
  require_private(in.get(), place);
  return parse_credentials(read_all(in.get(), place), place);
}

}  // namespace concerto
