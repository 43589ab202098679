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
// - Its ways of connecting differ between revisions. None accepts a port or can be interrupted, and some abort the
//   process if the peer dies meanwhile. Concerto therefore opens the connections itself and hands them to Gloo.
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
#include <deque>
#include <limits>
#include <mutex>
#include <string_view>
#include <utility>

#include <gloo/transport/context.h>
#include <gloo/transport/tcp/address.h>
#include <gloo/transport/tcp/device.h>
#include <gloo/transport/tcp/loop.h>
#include <gloo/transport/tcp/pair.h>
#include <sys/epoll.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "concerto/base/error.hpp"

#include "comm/communicators.hpp"
#include "comm/threads.hpp"

namespace concerto {
namespace {

namespace tcp = gloo::transport::tcp;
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
constexpr std::size_t kWays = GlooTransport::kWays;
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

/// Reaches the members that a pair offers to its subclasses, which are the same in all revisions of Gloo.
struct PairAccess : tcp::Pair {
  /// Makes a new pair use `connection`. Throws if the peer has already reset it.
  static void adopt(tcp::Pair& pair, tcp::Device& device, Socket connection) {
    const std::scoped_lock lock(pair.*&PairAccess::m_);
    pair.*& PairAccess::peer_ = tcp::Address::fromPeerName(connection.descriptor());
    int& descriptor = pair.*&PairAccess::fd_;
    if (descriptor >= 0) {  // Before 2023, each pair listened on a socket of its own.
      device.unregisterDescriptor(descriptor, &pair);
      (void)::close(std::exchange(descriptor, -1));
    }
    device.registerDescriptor(connection.descriptor(), EPOLLIN, &pair);
    descriptor = connection.release();
    pair.*& PairAccess::state_ = CONNECTED;
  }
};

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

  /// Stopping leaves one last tick, which lets the loop notice that its device is being destroyed.
  void set_running(bool runs) const noexcept {
    const timespec period{.tv_sec = 0, .tv_nsec = 250'000};
    const itimerspec setting{.it_interval = runs ? period : timespec{}, .it_value = period};
    (void)::timerfd_settime(timer_, 0, &setting, nullptr);
  }
  // The revision of Gloo decides which of these two overrides the handler's function.
  void handleEvents(tcp::Loop& /*loop*/, int events) { handleEvents(events); }  // NOLINT
  void handleEvents(int /*events*/) {                                           // NOLINT
    std::uint64_t ticks = 0;
    [[maybe_unused]] const ssize_t got = ::read(timer_, &ticks, sizeof ticks);
  }

 private:
  int timer_ = ::timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK);
};

class GlooMesh final : public GlooTransport {
 public:
  GlooMesh(Rank rank, Rank size, const std::shared_ptr<tcp::Device>& device)
      : rank_(rank), size_(size), ticker_(*device), device_(device) {
    for (std::size_t way = 0; way < kWays; ++way) {
      contexts_[way] = device_->createContext(static_cast<int>(rank), static_cast<int>(size));
      listeners_[way].resize(size);
    }
  }
  ~GlooMesh() override { close(); }

  [[nodiscard]] Result<void> adopt(Rank peer, std::uint8_t way, Socket connection) override {
    try {
      auto& pair = dynamic_cast<tcp::Pair&>(*contexts_[way]->createPair(static_cast<int>(peer)));
      ticker_.set_running(true);
      PairAccess::adopt(pair, *device_, std::move(connection));
      ticker_.set_running(false);
      listeners_[way][peer] = listening_buffer(*contexts_[way], static_cast<int>(peer));
    } catch (const std::exception& error) {
      return Failure{.kind = FailureKind::kLost, .message = words(error)};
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
    ticker_.set_running(false);  // In newer revisions, the loop ends only when it has no more events.
    device_.reset();
  }

 private:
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
  std::shared_ptr<tcp::Device> device_;
  Contexts contexts_;
  /// By rank: what hears of its connection's end.
  std::array<std::vector<std::unique_ptr<Buffer>>, kWays> listeners_;
};

}  // namespace

bool has_gloo() noexcept {
  return true;
}

std::unique_ptr<GlooTransport> GlooTransport::open(Rank rank, Rank size) {
  try {
    const AsynchronousSignalBlock block;  // The device starts a thread.
    // Gloo always listens somewhere. No worker connects there, so it gets an address that other machines cannot reach.
    return std::make_unique<GlooMesh>(rank, size,
                                      std::static_pointer_cast<tcp::Device>(tcp::CreateDevice("127.0.0.1")));
  } catch (const std::exception& error) {
    throw Error(ErrorCode::kIo, R"(cannot start Gloo; set cluster.collectives = "channel" to train without it)", "",
                words(error));
  }
}

}  // namespace concerto
