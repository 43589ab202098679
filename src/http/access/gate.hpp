// Decides who may make a request, for `concerto serve` and for the metrics of a job.
#pragma once

#include <string>
#include <vector>

#include "concerto/comm/roles.hpp"

#include "http/access/tokens.hpp"
#include "http/http_message.hpp"
#include "http/http_server.hpp"
#include "http/prometheus_text.hpp"

namespace concerto::serve {

struct Admission {
  unsigned status = 200;    ///< 401 or 403 for a denial
  std::string words{};      ///< the reason for a denial, or else the name of the client
  std::string challenge{};  ///< the header WWW-Authenticate of a denial, if it has one
  Role role = Role::kOperator;
};

/// Thread-safe. The server and the tokens must outlive it.
struct Gate {
  const HttpServer* server = nullptr;
  const TokenFile* tokens = nullptr;  ///< Without tokens, every client is an operator.
  /// Names besides those of loopback, as host_name returns them. If there are tokens but no names, any name is allowed.
  std::vector<std::string> allowed_hosts{};

  [[nodiscard]] Admission admit(const HttpRequest& request, Privilege privilege) const;
  /// Why no client can have this privilege now, or an empty string if some can.
  [[nodiscard]] std::string why_closed(Privilege privilege) const;
  /// Adds the times at which the tokens and the certificate expire.
  void add_metrics(PrometheusText& text) const;
};

}  // namespace concerto::serve
