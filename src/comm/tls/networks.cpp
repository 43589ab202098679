// Which wires a network has.
#include "comm/tls/networks.hpp"

#include "comm/tls/joining_network.hpp"
#include "comm/tls/stream_network.hpp"
#include "comm/tls/tls_wire.hpp"
#include "comm/tls/wire.hpp"
#include "comm/trust.hpp"

namespace concerto {

std::unique_ptr<Network> make_tls_network(const Credentials& credentials, const NetworkLimits& limits,
                                          StrangerHandler on_stranger) {
  return make_keyring_network(std::make_shared<Keyring>(credentials), limits, std::move(on_stranger));
}

std::unique_ptr<Network> make_keyring_network(const std::shared_ptr<const Keyring>& keyring,
                                              const NetworkLimits& limits, StrangerHandler on_stranger,
                                              NetworkGuard guard) {
  tls::WireMaker wires = tls::tls_wires(keyring, static_cast<bool>(on_stranger));
  return std::make_unique<tls::StreamNetwork>(holder_of(keyring->credentials()).job, std::move(wires), limits,
                                              std::move(on_stranger), std::move(guard));
}

std::unique_ptr<Network> make_plain_network(const Identity& self, const NetworkLimits& limits) {
  return std::make_unique<tls::StreamNetwork>(self.job, tls::plain_wires(self), limits);
}

std::unique_ptr<Network> tls::make_joining_network(const std::string& job, const std::string& fingerprint,
                                                   const NetworkLimits& limits) {
  return std::make_unique<StreamNetwork>(job, joining_wires(fingerprint), limits);
}

}  // namespace concerto
