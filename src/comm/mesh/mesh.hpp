// The message links of one rank with all others.
//
// Each rank listens, and says in the store where. Of each pair the higher rank connects to the lower one, and again
// whenever the connection is lost, after a pause that grows and is drawn. A pair has one connection at a time; each has
// a number of its own. Within a connection messages are ordered and arrive at most once; nothing is promised across
// connections: what was under way when one ended is for the user to send again.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>
#include <vector>

#include "concerto/base/ids.hpp"

#include "base/result.hpp"
#include "comm/channel.hpp"
#include "comm/rank_life.hpp"
#include "comm/store.hpp"

namespace concerto {

/// Of a pair's connections, from 1; rises with each new one. Each side counts for itself.
using ConnectionNumber = std::uint64_t;

/// The type of messages that a mesh itself sends; users have all others.
inline constexpr std::uint16_t kMeshMessage = 0xffff;

/// From the network's thread, one at a time. They must not block, and not destroy the mesh. Of a connection: connected,
/// then messages and room, then disconnected. Those that are empty are not called.
struct MeshEvents {
  std::function<void(Rank peer, Incarnation incarnation, ConnectionNumber connection)> on_connected;
  std::function<void(Rank peer, ConnectionNumber connection, Message message)> on_message;
  /// kCorrupt: the peer sent what it must not, and was cut off; the message names it.
  std::function<void(Rank peer, ConnectionNumber connection, const Failure& failure)> on_disconnected;
  /// After a send that was refused because the queue was full: half of it is free again.
  std::function<void(Rank peer, ConnectionNumber connection)> on_room;
  /// Somebody came who has no business here, or an attempt to connect failed: for logs. Also from the mesh's own
  /// thread.
  std::function<void(const Failure& failure)> on_refused;
  /// Of these, an attempt to connect with a lower rank, and where it was tried. It is made again.
  std::function<void(Rank peer, const std::string& address, const Failure& failure)> on_not_reached = nullptr;
  /// If this is set, it gets the payloads as they arrive, and `on_message` gets the checked messages without them.
  std::function<void(Rank peer, ConnectionNumber connection, const MessagePart& part)> on_part = nullptr;
};

struct MeshOptions {
  Identity self;  ///< a rank
  Rank size = 1;  ///< all ranks of the job, ever, are below it
  std::string listen_address = "127.0.0.1:0";
  /// What others connect to where that is not the address listened at: a relay, a forwarded port.
  std::string reached_at;
  /// Below which the mesh's ranks meet in the store ("ranks/R/PREFIX"); another prefix is another mesh.
  std::string prefix = "mesh";
  bool connects_anew = true;  ///< false: the first connection with each peer is the only one
  std::uint64_t seed = 0;     ///< of the pauses' lengths
  std::chrono::milliseconds connect_limit{5'000};
  std::chrono::milliseconds first_pause{50};  ///< doubled with each failure, and drawn between half and all of it
  std::chrono::milliseconds longest_pause{5'000};
  std::chrono::milliseconds store_limit{0};  ///< how long a silent store is asked again to take the address
  /// As Mesh::set_peers, from the start; nothing: every rank, in its latest life.
  std::optional<std::vector<RankLife>> peers{};
  std::stop_token stop{};  ///< ends `store_limit` early
};

/// Of one peer, over all its connections.
struct MeshCounters {
  std::uint64_t connections = 0;
  std::uint64_t failed_attempts = 0;  ///< to connect, from this side
  std::uint64_t refused_sends = 0;    ///< the queue was full
  ChannelCounters channel;
};

class Mesh {
 public:
  /// Ends all connections, after what is queued in them (Channel::close). No event comes any more when it returns.
  virtual ~Mesh() = default;
  /// Where it listens, with the port that was really taken.
  [[nodiscard]] virtual std::string address() const = 0;
  /// The connection that there is with a peer; nothing: none.
  [[nodiscard]] virtual std::optional<ConnectionNumber> connection(Rank peer) const = 0;
  /// Queues; never waits. kLost where that connection is gone; kConflict where its queue is full: on_room follows.
  [[nodiscard]] virtual Result<void> send(Rank peer, ConnectionNumber connection, Outgoing message) = 0;
  /// The peer has sent what its user cannot make sense of: the connection ends now, and on_disconnected tells why.
  virtual void reject(Rank peer, ConnectionNumber connection, const std::string& why) = 0;
  [[nodiscard]] virtual MeshCounters counters(Rank peer) const = 0;
  /// From now on the mesh is of these lives, among which its own may be. A connection with another ends at once,
  /// without what is queued in it; no message of it follows but one being handed over, then on_disconnected with kLost.
  /// A life that was dropped is refused for good; one that comes before it is wanted is kept waiting. From any thread,
  /// also from events; never waits. A mesh of fixed peers does nothing.
  virtual void set_peers(const std::vector<RankLife>& /*peers*/) {}
  /// Stops looking for peers, and keeps the connections. The store is not used after this returns. Do not call it from
  /// an event.
  virtual void release_store() {}
};

/// Listens and begins to connect; `network` and `store` outlive the mesh. One thread besides the network's. Error{kIo}
/// where it cannot be listened or the store does not take the address; Error{kBadInput} where a later incarnation of
/// this rank is there already.
[[nodiscard]] std::unique_ptr<Mesh> make_mesh(Network& network, Store& store, const MeshOptions& options,
                                              MeshEvents events);

}  // namespace concerto
