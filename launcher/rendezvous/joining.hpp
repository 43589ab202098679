// How a launcher other than the first gets into a job whose store is embedded: which token it takes, and which
// failures are worth another try.
#pragma once

#include <string>

#include "concerto/comm/join.hpp"

#include "rendezvous/services.hpp"

namespace concerto {

struct JoinedJob {
  std::string job;
  JoinedCredentials credentials;
  /// Why it was not let in under its --node-rank: it may stay only as the successor of a launcher that is lost.
  std::string refusal{};
};

/// A late launcher without a token makes one from the control file.
/// Tries until `options.join_limit`. Error{kBadInput} where token or options are wrong, Error{kIo} where launcher 0 is
/// not found; and what `options.pause` throws.
[[nodiscard]] JoinedJob join_job(const ServiceOptions& options);

}  // namespace concerto
