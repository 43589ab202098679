// Identities as URIs, and who may write which keys.
#include "concerto/comm/identity.hpp"

#include <algorithm>
#include <charconv>

#include <fmt/format.h>

#include "concerto/comm/job_environment.hpp"
#include "concerto/comm/run_keys.hpp"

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
  Number value = 0;
  const auto [end, status] = std::from_chars(text.data(), text.data() + text.size(), value);
  if (status != std::errc{} || end != text.data() + text.size() || (text.size() > 1 && text.front() == '0')) {
    return std::nullopt;
  }
  return value;
}

std::string_view name_of_role(Role role) {
  if (role == Role::kRank) return "rank";
  return role == Role::kLauncher ? "launcher" : "operator";
}

}  // namespace

std::string to_uri(const Identity& identity) {
  if (identity.role != Role::kRank) {
    return fmt::format("{}{}/{}/{}", kScheme, identity.job, name_of_role(identity.role), identity.index);
  }
  return fmt::format("{}{}/rank/{}/{}", kScheme, identity.job, identity.index, identity.incarnation);
}

std::optional<Identity> parse_identity(std::string_view uri) {
  if (!uri.starts_with(kScheme)) return std::nullopt;
  uri.remove_prefix(kScheme.size());
  Identity identity;
  const auto job = take_part(uri);
  const auto role = take_part(uri);
  if (!job || !role || !is_job_name(*job)) return std::nullopt;
  identity.job = *job;
  if (*role == "launcher" || *role == "operator") {
    const auto index = parse_number<std::uint32_t>(uri);
    if (!index) return std::nullopt;
    identity.role = *role == "launcher" ? Role::kLauncher : Role::kOperator;
    identity.index = *index;
    return identity;
  }
  if (*role != "rank") return std::nullopt;
  const auto rank = take_part(uri);
  const auto index = rank ? parse_number<std::uint32_t>(*rank) : std::nullopt;
  const auto incarnation = parse_number<Incarnation>(uri);
  if (!index || !incarnation) return std::nullopt;
  identity.index = *index;
  identity.incarnation = *incarnation;
  return identity;
}

std::string to_string(const Identity& identity) {
  return fmt::format("{} {}", name_of_role(identity.role), identity.index);
}

bool may_write(const Identity& who, std::string_view key) {
  if (who.role == Role::kLauncher) return true;
  const auto is_under = [&](std::string_view folder) { return key.size() > folder.size() && key.starts_with(folder); };
  if (who.role == Role::kOperator) return is_under(run_keys::kRequests);
  const auto is_own = [&](std::string_view folder) { return is_under(fmt::format("{}{}/", folder, who.index)); };
  return is_own("ranks/") || is_own("details/") || is_own(run_keys::kSuspicions) || is_own(run_keys::kRanks) ||
         is_under(run_keys::kRosters) || is_under(run_keys::kAnswers) ||
         key == std::string(kCertificateRequests) + to_uri(who);
}

}  // namespace concerto
