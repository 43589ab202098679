// Checks the Host header and the bearer token (RFC 6750) of a request.
#include "http/access/gate.hpp"

#include <algorithm>
#include <ctime>
#include <map>

#include <fmt/format.h>

namespace concerto::serve {
namespace {

/// Returns whether a Host header is empty or a loopback name. The check defeats DNS rebinding: any site can point its
/// own name at 127.0.0.1, but the browser then sends that name as the host.
bool is_loopback_host(std::string_view name) {
  const bool is_number = name.starts_with("127.") && name.find_first_not_of("0123456789.") == std::string_view::npos;
  return name.empty() || is_number || name == "[::1]" || name == "localhost";
}

Admission bearer_denial(unsigned status, std::string why, std::string_view error = {}) {
  std::string challenge = R"(Bearer realm="concerto")";
  if (!error.empty()) challenge += fmt::format(R"(, error="{}")", error);
  return {status, std::move(why), std::move(challenge)};
}

}  // namespace

Admission Gate::admit(const HttpRequest& request, Privilege privilege) const {
  const bool checks_host = tokens == nullptr || !allowed_hosts.empty();
  if (checks_host && !is_loopback_host(request.host) && std::ranges::count(allowed_hosts, request.host) == 0) {
    constexpr std::size_t kLongestName = 100;
    std::string name = request.host.substr(0, kLongestName);
    std::ranges::replace_if(
        name, [](unsigned char letter) { return letter < ' ' || letter > '~'; }, '?');
    const char* const allowed =
        privilege != Privilege::kReadMetrics || !allowed_hosts.empty()
            ? "the Host header must be localhost, a loopback address such as 127.0.0.1, or a name that is passed to "
              "--allow-host"
            : "without tokens, the Host header must be localhost or a loopback address such as 127.0.0.1";
    return {403, fmt::format("{}, but it is {}", allowed, name)};
  }
  if (tokens == nullptr && request.is_cross_origin && privilege == Privilege::kWriteEvents)
    return {403, "without tokens, web pages of other sites may not write; send the request from your own server"};
  if (tokens == nullptr) return {200, request.client};
  if (!bearer_token(request.authorization))
    return bearer_denial(401, "a token is required; send the header Authorization: Bearer TOKEN");
  const std::optional<Token> token = tokens->find(request.authorization);
  if (!token) return bearer_denial(401, "the token is unknown or has been revoked", "invalid_token");
  std::string who = fmt::format("{} {}", to_string(token->role), token->name);
  if (token->expires_s <= std::time(nullptr))
    return bearer_denial(401, fmt::format("the token of {} has expired", who), "invalid_token");
  if (!may(token->role, privilege)) return bearer_denial(403, refusal_of(who, privilege), "insufficient_scope");
  return {200, std::move(who), {}, token->role};
}

std::string Gate::why_unavailable(Privilege privilege) const {
  const std::int64_t now = std::time(nullptr);
  if (server != nullptr && server->certificate_expiry().value_or(now) < now) return "the TLS certificate has expired";
  const auto is_good = [&](const Token& token) { return token.expires_s > now && may(token.role, privilege); };
  if (tokens == nullptr || std::ranges::any_of(tokens->tokens(), is_good)) return {};
  return "the token file cannot be read, or has no valid token for these requests; create one with `concerto token new "
         "--role reader`";
}

void Gate::add_metrics(PrometheusText& text) const {
  if (const auto expiry = server != nullptr ? server->certificate_expiry() : std::nullopt)
    text.family("certificate_expiry_timestamp_seconds", "Time at which the TLS certificate expires.").add(*expiry);
  if (tokens == nullptr) return;
  std::map<std::pair<std::string, Role>, std::int64_t> expiries;  // A hand-edited file may repeat a name.
  for (const Token& token : tokens->tokens()) {
    std::int64_t& latest = expiries[{token.name, token.role}];
    latest = std::max(latest, token.expires_s);
  }
  text.family("token_expiry_timestamp_seconds", "Time at which each access token expires.");
  for (const auto& [key, expiry] : expiries) text.add(expiry, {{"name", key.first}, {"role", to_string(key.second)}});
}

}  // namespace concerto::serve
