// Something that an audit log (audit_log.hpp) is to keep, and the way there.
#pragma once

#include <functional>
#include <string>

namespace concerto {

struct AuditEvent {
  std::string kind;  ///< a word of docs/access.md: "joined", "refused", "snapshot"
  std::string by;    ///< who did or decided it: "operator 7", "rank 2"
  std::string what;  ///< one line; any bytes
};

/// From any thread; it neither throws nor waits for another process. May be empty.
using AuditSink = std::function<void(const AuditEvent&)>;

}  // namespace concerto
