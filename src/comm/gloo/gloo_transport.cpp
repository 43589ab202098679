// Messages over Gloo's unbound buffers.
//
// How Gloo 0.5 behaves, and what is made of it here:
// - A buffer stands for memory at an address and counts completions of what was posted on it; it does not say which.
//   A link has one buffer over all memory and posts places in it. Messages with one peer on one slot complete in order.
// - When a connection ends, those buffers learn of it that still have something queued, not those whose message is half
//   way through. Each buffer therefore has one more receive posted, on a slot on which nobody ever sends.
// - A wait that runs into its own time limit ends every connection and wakes waits for other reasons too. Waits here
//   have none: the communicator's deadlines interrupt them.
// - Destroying a buffer waits until its memory is not touched any more; closing connections does not.
// - Its wait for an incoming connection cannot be interrupted, so the listening end enters that wait only after the
//   caller has reported that it is connected.
// - A message that is larger than its place ends the process. Headers are compared before places are made.
// - A message goes when its receiver has told of a place for it, and that notice waits in line behind what the receiver
//   itself sends on the same connection: two ranks that give each other much would take turns. Each pair of ranks
//   therefore has two connections. On one the lower rank's payload goes up, on the other the higher rank's goes down,
//   and headers and notices go against the payload, where nothing is in their way (over a link of 1 Gbit/s with a queue
//   of 20 ms: from 64 % of its rate in each direction to what plain sockets reach).
#include "comm/gloo/gloo_transport.hpp"

#include <algorithm>
#include <array>
#include <cstdint>
#include <cstring>
#include <deque>
#include <limits>
#include <mutex>
#include <stop_token>
#include <string_view>
#include <utility>

#include <fmt/format.h>
#include <gloo/transport/address.h>
#include <gloo/transport/context.h>
#include <gloo/transport/pair.h>
#include <gloo/transport/tcp/address.h>
#include <gloo/transport/tcp/device.h>
#include <gloo/transport/tcp/loop.h>
#include <netinet/in.h>
#include <sys/epoll.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "concerto/base/error.hpp"
#include "concerto/comm/ports.hpp"

#include "comm/threads.hpp"

// Replaces the function in Gloo's shared library, which throws on Gloo's own thread, and so aborts the process, if the
// peer has already reset the connection. Gloo needs the address only for messages, and its next read reports the loss.
[[gnu::weak]] gloo::transport::tcp::Address gloo::transport::tcp::Address::fromPeerName(int fd) {
  concerto::SocketAddress peer;
  (void)::getpeername(fd, reinterpret_cast<sockaddr*>(&peer.storage), &peer.size);
  return Address(peer.storage);
}

namespace concerto {
namespace {

using Buffer = gloo::transport::UnboundBuffer;

/// A slot on which nothing is ever sent.
constexpr std::uint64_t kSilentSlot = 0xff;
constexpr std::chrono::milliseconds kForever = std::chrono::hours(24 * 365);

std::uint64_t slot_of(Stream stream) {
  return static_cast<std::uint64_t>(stream);
}

/// Gloo's words without the place in its source that they begin with.
std::string words(const std::exception& error) {
  const std::string_view all = error.what();
  const std::size_t end = all.starts_with('[') ? all.find("] ") : std::string_view::npos;
  return std::string(end == std::string_view::npos ? all : all.substr(end + 2));
}

/// A buffer over all memory, which hears of the connection's end.
std::unique_ptr<Buffer> listening_buffer(gloo::transport::Context& context, int peer) {
  auto buffer = context.createUnboundBuffer(nullptr, std::numeric_limits<std::size_t>::max());
  buffer->recv(peer, kSilentSlot, 0, 0);
  return buffer;
}

/// The connections of a pair of ranks, as contexts.
constexpr std::size_t kUp = 0;    ///< payload from the lower rank to the higher
constexpr std::size_t kDown = 1;  ///< payload from the higher rank to the lower
constexpr std::size_t kWays = 2;
using Contexts = std::array<std::shared_ptr<gloo::transport::Context>, kWays>;

/// On which connection a message goes that is sent from `from` to `to`.
std::size_t way_of(Rank from, Rank to, Stream stream) {
  return (from < to) == carries_data(stream) ? kUp : kDown;
}

class GlooLink final : public Link {
 public:
  GlooLink(const Contexts& contexts, Rank self, Rank peer) : self_(self), peer_(peer) {
    (void)attempt([&] {
      for (std::size_t way = 0; way < kWays; ++way) {
        buffers_[way] = listening_buffer(*contexts[way], static_cast<int>(peer));
      }
      return true;
    });
  }

  [[nodiscard]] LinkStatus post_send(Stream stream, std::span<const std::byte> bytes) override {
    return attempt([&] {
      const std::size_t way = way_of(self_, peer_, stream);
      buffers_[way]->send(static_cast<int>(peer_), slot_of(stream), reinterpret_cast<std::uintptr_t>(bytes.data()),
                          bytes.size());
      sends_.push_back(way);
      return true;
    });
  }
  [[nodiscard]] LinkStatus post_receive(Stream stream, std::span<std::byte> bytes) override {
    return attempt([&] {
      const std::size_t way = way_of(peer_, self_, stream);
      buffers_[way]->recv(static_cast<int>(peer_), slot_of(stream), reinterpret_cast<std::uintptr_t>(bytes.data()),
                          bytes.size());
      receives_.push_back(way);
      return true;
    });
  }
  [[nodiscard]] LinkStatus wait_send() override {
    return wait(sends_, [&](Buffer& buffer) { return buffer.waitSend(nullptr, kForever); });
  }
  [[nodiscard]] LinkStatus wait_receive() override {
    return wait(receives_, [&](Buffer& buffer) { return buffer.waitRecv(nullptr, kForever); });
  }
  void interrupt() noexcept override {
    for (const std::unique_ptr<Buffer>& buffer : buffers_) {
      if (!buffer) continue;
      buffer->abortWaitSend();
      buffer->abortWaitRecv();
    }
  }
  [[nodiscard]] std::string loss() const override { return loss_; }

 private:
  /// Waits for the oldest of what was posted and not waited for. A wait that was blocked throws when the connection has
  /// ended, even if a message was complete before; the next one looks at what is complete first.
  template <class Step>
  LinkStatus wait(std::deque<std::size_t>& posted, const Step& step) {
    const auto oldest = [&] { return step(*buffers_[posted.front()]); };
    LinkStatus status = attempt(oldest);
    if (status == LinkStatus::kLost) status = attempt(oldest);
    if (status == LinkStatus::kDone) posted.pop_front();
    return status;
  }

  /// `step` returns false where it was interrupted.
  template <class Step>
  LinkStatus attempt(const Step& step) {
    if (!buffers_.back() && !loss_.empty()) return LinkStatus::kLost;
    try {
      return step() ? LinkStatus::kDone : LinkStatus::kInterrupted;
    } catch (const std::exception& error) {
      loss_ = words(error);
      return LinkStatus::kLost;
    }
  }

  const Rank self_;
  const Rank peer_;
  std::array<std::unique_ptr<Buffer>, kWays> buffers_;
  std::deque<std::size_t> sends_;  ///< on which way each message went that has not been waited for
  std::deque<std::size_t> receives_;
  std::string loss_;
};

/// Pairs listen at the address of their device. While the device is made that must have no port, or Gloo finds no
/// interface for it: so its attributes are replaced afterwards.
class DeviceAtPort final : public gloo::transport::tcp::Device {
 public:
  DeviceAtPort(gloo::transport::tcp::attr where, const SocketAddress& place) : Device(where) {
    where.ai_addr = place.storage;
    auto* const own = const_cast<gloo::transport::tcp::attr*>(&attr_);
    std::destroy_at(own);
    std::construct_at(own, std::move(where));
  }
};

SocketAddress socket_address(const std::vector<char>& of_pair) {
  return {gloo::transport::tcp::Address(of_pair).getSockaddr()};
}

/// Of a pair Gloo lets the lower address listen, and of equal ones the lower port, as its bytes lie in memory.
bool is_listening_end(const SocketAddress& end, const SocketAddress& other) {
  const auto order = [](const SocketAddress& of) {
    sockaddr_in four{};
    sockaddr_in6 six{};
    std::memcpy(&four, &of.storage, sizeof four);
    std::memcpy(&six, &of.storage, sizeof six);
    std::array<unsigned char, sizeof six.sin6_addr> host{};
    if (of.storage.ss_family == AF_INET) {
      std::memcpy(host.data(), &four.sin_addr, sizeof four.sin_addr);
    } else {
      std::memcpy(host.data(), &six.sin6_addr, sizeof six.sin6_addr);
    }
    return std::pair(host, four.sin_port);
  };
  return order(end) < order(other);
}

/// Whenever Gloo gives up a socket it waits for the next turn of its loop, which takes 10 ms while nothing happens:
/// once for each connection that is made or ended. A timer makes it turn sooner meanwhile. Outlives the device.
class LoopTicker final : public gloo::transport::tcp::Handler {
 public:
  explicit LoopTicker(gloo::transport::tcp::Device& device) {
    if (timer_ >= 0) device.registerDescriptor(timer_, EPOLLIN, this);
  }
  ~LoopTicker() override {
    if (timer_ >= 0) (void)::close(timer_);
  }
  LoopTicker(const LoopTicker&) = delete;
  LoopTicker& operator=(const LoopTicker&) = delete;

  void set_running(bool runs) const noexcept {
    const timespec period{0, runs ? 250'000 : 0};
    const itimerspec setting{period, period};
    (void)::timerfd_settime(timer_, 0, &setting, nullptr);
  }
  void handleEvents(int /*events*/) override {
    std::uint64_t ticks = 0;
    [[maybe_unused]] const ssize_t got = ::read(timer_, &ticks, sizeof ticks);
  }

 private:
  int timer_ = ::timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK);
};

class Mesh final : public GlooTransport {
 public:
  Mesh(Rank rank, Rank size, const std::shared_ptr<DeviceAtPort>& device, std::chrono::milliseconds connect_limit)
      : rank_(rank), size_(size), ticker_(*device), device_(device) {
    for (std::size_t way = 0; way < kWays; ++way) {
      contexts_[way] = device_->createContext(static_cast<int>(rank), static_cast<int>(size));
      // A connection is waited for five times as long as this.
      contexts_[way]->setTimeout(std::max(connect_limit / 5, std::chrono::milliseconds{1}));
      listeners_[way].resize(size);
    }
  }
  ~Mesh() override { close(); }

  [[nodiscard]] Result<void> connect(Rank peer, const Socket& introduced, const GlooOptions& options,
                                     Deadline deadline) override {
    for (std::size_t way = 0; way < kWays; ++way) {
      if (Result<void> made = connect_way(way, peer, introduced, options, deadline); !made) return made;
    }
    return {};
  }

  [[nodiscard]] std::unique_ptr<Link> link(Rank peer) override {
    return std::make_unique<GlooLink>(contexts_, rank_, peer);
  }

  [[nodiscard]] std::vector<Rank> lost_peers() override {
    const std::lock_guard lock(mutex_);
    std::vector<Rank> lost;
    for (Rank peer = 0; peer < size_; ++peer) {
      if (std::ranges::any_of(listeners_, [&](auto& of_way) { return of_way[peer] && has_ended(*of_way[peer]); })) {
        lost.push_back(peer);
      }
    }
    return lost;
  }

  void close() noexcept override {
    const std::lock_guard lock(mutex_);
    ticker_.set_running(true);
    for (auto& of_way : listeners_) of_way.clear();
    // The last user of a context ends the connections after what was sent; closing its pairs would reset them.
    for (auto& context : contexts_) context.reset();
    device_.reset();
    ticker_.set_running(false);
  }

 private:
  [[nodiscard]] Result<void> connect_way(std::size_t way, Rank peer, const Socket& introduced,
                                         const GlooOptions& options, Deadline deadline) {
    constexpr std::string_view kThrough = "+";
    const std::stop_token& stop = options.formation.stop;
    const Rank self = options.formation.rank_at(rank_);
    const Rank other = options.formation.rank_at(peer);
    std::vector<char> mine;
    std::vector<char> theirs;
    const auto listens = [&] { return is_listening_end(socket_address(mine), socket_address(theirs)); };
    const auto left_alone = [&](const Failure& why) {
      return Failure{why.kind, fmt::format("cannot connect to {}: {}", rank_name(other, options.hosts), why.message)};
    };
    const auto not_reached = [&](const std::string& why) {
      return listens() ? not_connected(other, self, options.hosts, socket_address(mine).text(), why)
                       : not_connected(self, other, options.hosts, socket_address(theirs).text(), why);
    };
    try {
      gloo::transport::Pair& pair = *contexts_[way]->createPair(static_cast<int>(peer));
      mine = pair.address().bytes();
      if (const auto told = introduced.write({mine.data(), mine.size()}); !told) return left_alone(told.failure());
      const Result<std::string> heard = introduced.read(mine.size(), deadline, stop);
      if (!heard) return left_alone(heard.failure());
      theirs.assign(heard.value().begin(), heard.value().end());
      if (listens() && !introduced.read(kThrough.size(), deadline, stop)) return not_reached("no answer");
      ticker_.set_running(true);
      pair.connect(theirs);
      ticker_.set_running(false);
      listeners_[way][peer] = listening_buffer(*contexts_[way], static_cast<int>(peer));
      if (!listens()) (void)introduced.write(kThrough);  // a peer that is gone is missed by the first operation
    } catch (const std::exception& error) {
      if (theirs.empty()) return left_alone({FailureKind::kLost, words(error)});
      return not_reached(words(error).starts_with("Connect timeout") ? "no answer" : words(error));
    }
    return {};
  }

  /// A wait that is interrupted before it begins: it only throws, where the connection has ended.
  [[nodiscard]] static bool has_ended(Buffer& listener) {
    try {
      listener.abortWaitRecv();
      (void)listener.waitRecv(nullptr, kForever);
    } catch (const std::exception&) {
      return true;
    }
    return false;
  }

  const Rank rank_;
  const Rank size_;
  std::mutex mutex_;
  LoopTicker ticker_;
  std::shared_ptr<gloo::transport::Device> device_;
  Contexts contexts_;
  /// By rank: what hears of its connection's end.
  std::array<std::vector<std::unique_ptr<Buffer>>, kWays> listeners_;
};

}  // namespace

std::unique_ptr<GlooTransport> GlooTransport::open(Rank rank, Rank size, const std::string& address, std::uint16_t port,
                                                   std::chrono::milliseconds connect_limit) {
  gloo::transport::tcp::attr where;
  where.hostname = address;
  try {
    const SocketAddress place = SocketAddress::resolve(host_and_port(address, port)).value();
    std::shared_ptr<DeviceAtPort> device;
    {
      const AsynchronousSignalBlock block;  // it starts a thread
      device = std::make_shared<DeviceAtPort>(gloo::transport::tcp::CreateDeviceAttr(where), place);
    }
    return std::make_unique<Mesh>(rank, size, std::move(device), connect_limit);
  } catch (const std::exception& error) {
    throw Error(ErrorCode::kBadInput, fmt::format("cannot listen for workers on '{}'", address), "", words(error));
  }
}

}  // namespace concerto
