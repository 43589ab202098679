// Authorizes HTTP requests, both for `concerto serve` and for the metrics endpoint of a job.
#pragma once

#include <string>
#include <vector>

#include "comm/roles.hpp"
#include "http/access/tokens.hpp"
#include "http/http_message.hpp"
#include "http/http_server.hpp"
#include "http/prometheus_text.hpp"

namespace concerto::serve {

struct Admission {
  unsigned status = 200;           ///< 200 if access is granted, or else 401 or 403.
  std::string client_or_reason{};  ///< The name of the client if access is granted, or else the reason for the denial.
  std::string challenge{};         ///< The WWW-Authenticate header of a denial, or empty.
  Role role = Role::kOperator;
};

/// The access policy of a server. Thread-safe. The server and the tokens must outlive it.
struct Gate {
  const HttpServer* server = nullptr;
  const TokenFile* tokens = nullptr;  ///< If this is null, every client has the operator role.
  /// The allowed host names besides the loopback names, in the form that `host_name` returns. If the list is empty and
  /// there are tokens, any name is allowed.
  std::vector<std::string> allowed_hosts{};

  [[nodiscard]] Admission admit(const HttpRequest& request, Privilege privilege) const;
  /// Returns why no client can currently get this privilege, or an empty string if some client can.
  [[nodiscard]] std::string why_unavailable(Privilege privilege) const;
  /// Adds the expiry times of the tokens and of the certificate to the metrics.
  void add_metrics(PrometheusText& text) const;
};

}  // namespace concerto::serve
