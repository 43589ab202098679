// Joins a launcher other than the first to a job that uses the built-in store. Chooses the join token, and decides
// which failures to retry.
#pragma once

#include <string>

#include "comm/tls/join.hpp"
#include "rendezvous/services.hpp"

namespace concerto {

struct JoinedJob {
  std::string job;
  JoinedCredentials credentials;
  /// If not empty, the reason why the launcher was not admitted under its --node-rank. It may then stay only as the
  /// replacement of a lost launcher.
  std::string refusal{};
};

/// Joins the job, retrying for up to `options.join_limit`. A late launcher without a token creates one from the control
/// file. Throws Error{kBadInput} if the token or the options are wrong, and Error{kIo} if launcher 0 is not found.
/// Exceptions from `options.pause` propagate.
[[nodiscard]] JoinedJob join_job(const ServiceOptions& options);

}  // namespace concerto
