// Replaces gloo_transport.cpp in a build without Gloo.
#include "concerto/base/error.hpp"

#include "comm/communicators.hpp"
#include "comm/gloo/gloo_transport.hpp"

namespace concerto {

bool has_gloo() noexcept {
  return false;
}

std::unique_ptr<GlooTransport> GlooTransport::open(Rank /*rank*/, Rank /*size*/, TransportEvents& /*events*/) {
  throw Error(ErrorCode::kUnsupported, "this build has no Gloo");
}

}  // namespace concerto
