// An event for the audit log (audit_log.hpp), and the callback that reports it.
#pragma once

#include <functional>
#include <string>

namespace concerto {

struct AuditEvent {
  std::string kind;  ///< One of the event names in docs/access.md, such as "joined", "refused" or "snapshot".
  std::string by;    ///< The actor that caused the event, such as "operator 7" or "rank 2".
  std::string what;  ///< A one-line description, which may contain arbitrary bytes.
};

/// Receives audit events. It can be called from any thread, and neither throws nor waits for another process. The
/// function may be empty.
using AuditSink = std::function<void(const AuditEvent&)>;

}  // namespace concerto
