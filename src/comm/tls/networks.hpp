// Making networks: connections of one process to others of its job.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "comm/channel.hpp"
#include "comm/identity.hpp"
#include "comm/keyring.hpp"
#include "comm/roles.hpp"

namespace concerto {

/// What a process that has no certificate, and asks for one, meets: the events of its channel, whose peer is nobody.
/// Such a channel takes little and is cut off after the time of a handshake. On the network's thread.
using StrangerHandler = std::function<ChannelEvents(std::shared_ptr<Channel>)>;

/// Whom the listeners of a network send away, beside those whose certificate is not good.
struct NetworkGuard {
  std::optional<Privilege> purpose{};  ///< roles that may not do it
  /// Hears why somebody was sent away, with their address; on the network's thread.
  std::function<void(const std::string&)> on_refusal{};
};

/// TLS 1.3 over TCP, certificates checked on both sides against the job's authority and no other; who a peer is stands
/// in its certificate, and a peer of another job is refused. One thread. Error{kBadInput} for credentials that are
/// none. Strangers are refused unless there is a handler for them, which outlives the network (join.hpp).
[[nodiscard]] std::unique_ptr<Network> make_tls_network(const Credentials& credentials,
                                                        const NetworkLimits& limits = {},
                                                        StrangerHandler on_stranger = {});
/// The same with credentials that change.
[[nodiscard]] std::unique_ptr<Network> make_keyring_network(const std::shared_ptr<const Keyring>& keyring,
                                                            const NetworkLimits& limits = {},
                                                            StrangerHandler on_stranger = {}, NetworkGuard guard = {});

/// The same over TCP alone: nothing is encrypted, each side says who it is and is believed. For fabrics that are
/// trusted, and only where the configuration says so.
[[nodiscard]] std::unique_ptr<Network> make_plain_network(const Identity& self, const NetworkLimits& limits = {});

}  // namespace concerto
