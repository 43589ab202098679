// Identities as URIs.
#include "comm/identity.hpp"

#include <fmt/format.h>

#include "base/codec/decimal.hpp"
#include "comm/job_environment.hpp"
#include "comm/roles.hpp"

namespace concerto {
namespace {

constexpr std::string_view kScheme = "concerto://";

/// Takes what stands before the next '/', and the slash; nothing without one.
std::optional<std::string_view> take_part(std::string_view& text) {
  const std::size_t slash = text.find('/');
  if (slash == std::string_view::npos) return std::nullopt;
  const std::string_view part = text.substr(0, slash);
  text.remove_prefix(slash + 1);
  return part;
}

/// A number as it is written: no sign, no leading zeros.
template <class Number>
std::optional<Number> parse_number(std::string_view text) {
  return text.size() > 1 && text.front() == '0' ? std::nullopt : parse_exactly<Number>(text);
}

}  // namespace

std::string to_uri(const Identity& identity) {
  return fmt::format("{}{}/{}", kScheme, identity.job, name_in_keys(identity));
}

std::optional<Identity> parse_identity(std::string_view uri) {
  if (!uri.starts_with(kScheme)) return std::nullopt;
  uri.remove_prefix(kScheme.size());
  Identity identity;
  const auto job = take_part(uri);
  const auto role = parse_role(take_part(uri).value_or(""));
  if (!job || !role || role == Role::kMonitor || role == Role::kWriter || !is_job_name(*job)) return std::nullopt;
  identity.job = *job;
  identity.role = *role;
  if (*role != Role::kRank) {
    const auto index = parse_number<std::uint32_t>(uri);
    if (!index) return std::nullopt;
    identity.index = *index;
    return identity;
  }
  const auto rank = take_part(uri);
  const auto index = rank ? parse_number<std::uint32_t>(*rank) : std::nullopt;
  const auto incarnation = parse_number<Incarnation>(uri);
  if (!index || !incarnation) return std::nullopt;
  identity.index = *index;
  identity.incarnation = *incarnation;
  return identity;
}

std::string to_string(const Identity& identity) {
  return fmt::format("{} {}", to_string(identity.role), identity.index);
}

}  // namespace concerto
