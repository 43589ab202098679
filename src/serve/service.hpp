// What `concerto serve` does with a request: who may ask, how often, and on which thread it is answered. A request that
// has to wait for its level does so apart, and keeps no thread that computes.
#pragma once

#include <atomic>
#include <chrono>
#include <cstddef>
#include <memory>

#include "concerto/base/log.hpp"
#include "concerto/comm/audit_event.hpp"

#include "http/access/gate.hpp"
#include "http/http_server.hpp"
#include "serve/sources/source.hpp"
#include "serve/writes/live_events.hpp"

namespace concerto::serve {

struct ServiceOptions {
  unsigned threads = 1;  ///< that compute small requests; as many again compute large ones
  std::size_t most_list = 10'000;
  unsigned rate = 10'000;  ///< requests a second, of each token or address; 0: any number
  std::chrono::milliseconds time_limit{10'000};
  Gate gate{};
  Log log{};
  AuditSink audit{};
  const std::atomic<bool>* is_draining = nullptr;  ///< While it is set, the server answers but is not ready.
  LiveEvents* events = nullptr;                    ///< Without it, the server only reads.
};

/// `source` and the tokens outlive it, and it outlives the requests that it was given.
[[nodiscard]] std::unique_ptr<HttpHandler> make_service(Source& source, ServiceOptions options);

}  // namespace concerto::serve
