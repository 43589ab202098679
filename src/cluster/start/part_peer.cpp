// Implements `PartPeer` (see part_peer.hpp). A connection carries one request at a time. It is dropped after a failure,
// so that a late answer is never mistaken for the next one.
#include "cluster/start/part_peer.hpp"

#include <algorithm>
#include <condition_variable>
#include <optional>
#include <vector>

#include "concerto/base/little_endian.hpp"

#include "base/progress/activity.hpp"

namespace concerto {

struct PartPeer::Connection {
  std::mutex mutex;  // Guards the following fields.
  std::condition_variable changed;
  std::shared_ptr<Channel> channel;
  std::optional<std::vector<std::byte>> answer;
  bool is_closed = false;

  /// Applies `edit` if the connection still exists. The network's thread may call this after it has been dropped.
  static void change(const std::weak_ptr<Connection>& weak, const std::function<void(Connection&)>& edit) {
    const std::shared_ptr<Connection> connection = weak.lock();
    if (!connection) return;
    const std::scoped_lock lock(connection->mutex);
    edit(*connection);
    connection->changed.notify_all();
  }

  static std::shared_ptr<Connection> start(Network& network, const std::string& address, const Identity& identity,
                                           std::chrono::milliseconds patience) {
    auto connection = std::make_shared<Connection>();
    const std::weak_ptr<Connection> weak = connection;
    const auto on_message = [weak](Channel&, Message message) {
      change(weak, [&](Connection& own) { own.answer = std::move(message.payload); });
    };
    const auto on_closed = [weak](Channel&, const Failure&) {
      change(weak, [](Connection& own) { own.is_closed = true; });
    };
    const auto on_connected = [weak](Result<std::shared_ptr<Channel>> result) {
      change(weak, [&](Connection& own) {
        if (result) own.channel = result.value();
        own.is_closed = own.is_closed || !result;
      });
    };
    network.start_connect(address, identity, {on_message, on_closed}, patience, on_connected);
    return connection;
  }
};

bool PartPeer::fetch(Network& network, const PartRequest& request, std::span<std::byte> bytes,
                     std::chrono::milliseconds patience, const std::stop_token& stop) {
  constexpr std::chrono::milliseconds kBetweenLooks{20};
  const OpaqueWait waiting;  // If the other worker hangs, this one is not to blame.
  const bool had_failed = has_failed;
  const std::scoped_lock turn(request_mutex_);
  const std::uint64_t incarnation = incarnation_;
  if (incarnation == kAbsent || (has_failed && !had_failed)) return false;
  Identity current = identity_;
  current.incarnation = static_cast<decltype(current.incarnation)>(incarnation);
  if (!connection_) connection_ = Connection::start(network, address_, current, patience);
  const std::shared_ptr<Connection> connection = std::exchange(connection_, nullptr);
  const auto deadline = std::chrono::steady_clock::now() + patience;
  const auto await = [&](const auto& value) {
    std::unique_lock lock(connection->mutex);
    while (!value && !connection->is_closed && incarnation_ == incarnation && !stop.stop_requested() &&
           std::chrono::steady_clock::now() < deadline)
      connection->changed.wait_for(lock, kBetweenLooks);
    return static_cast<bool>(value);
  };
  Message message;
  append_numbers(message.payload, request.range, request.offset, request.bytes);
  has_failed =
      !await(connection->channel) || !connection->channel->send(std::move(message)) || !await(connection->answer);
  if (has_failed) return false;

  connection_ = connection;
  const std::scoped_lock lock(connection->mutex);
  const std::vector<std::byte> answer = std::exchange(connection->answer, std::nullopt).value();
  if (answer.size() != bytes.size()) return false;
  std::ranges::copy(answer, bytes.begin());
  return true;
}

}  // namespace concerto
