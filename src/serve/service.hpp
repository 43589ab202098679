// The request handler of `concerto serve`. It authorizes and rate-limits requests, and chooses the thread that answers
// each. A request that must wait for its consistency level waits on a separate pool, so it blocks no compute thread.
#pragma once

#include <atomic>
#include <chrono>
#include <cstddef>
#include <memory>

#include "concerto/base/log.hpp"

#include "comm/audit_event.hpp"
#include "http/access/gate.hpp"
#include "http/http_server.hpp"
#include "serve/sources/source.hpp"
#include "serve/writes/live_events.hpp"

namespace concerto::serve {

struct ServiceOptions {
  unsigned threads = 1;  ///< The size of each of the two compute pools, for small and for large requests.
  std::size_t max_list_length = 10'000;
  unsigned rate = 10'000;  ///< The most requests per second for each token or address, or 0 for no limit.
  std::chrono::milliseconds time_limit{10'000};
  Gate gate{};
  Log log{};
  AuditSink audit{};
  /// While the flag is set, the server answers requests but reports that it is not ready.
  const std::atomic<bool>* is_draining = nullptr;
  LiveEvents* events = nullptr;  ///< The event store, or null for a read-only server.
};

/// Creates the handler. `source` and the gate's tokens must outlive it, and it must outlive its pending requests.
[[nodiscard]] std::unique_ptr<HttpHandler> make_service(Source& source, ServiceOptions options);

}  // namespace concerto::serve
