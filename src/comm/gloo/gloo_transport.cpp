// Messages over Gloo's pairs and bound buffers, all in the thread of Gloo's event loop.
//
// The design follows from how Gloo behaves:
// - Its loop spins while another thread holds the lock of a pair, as a sender does. So no other thread calls Gloo.
// - Its waits block a thread for each buffer. A subclass of the pair sees a message end without any wait.
// - Its unbound buffers need three messages for each payload, and its bound buffers need one. A bound buffer must exist
//   when its payload is read, so it is created when the preamble of the message has arrived.
// - Its ways of connecting differ between revisions. None accepts a port or can be interrupted, and some abort the
//   process if the peer dies meanwhile. Concerto therefore opens the connections itself and hands them to Gloo.
#include "comm/gloo/gloo_transport.hpp"

#include <cstdint>
#include <deque>
#include <functional>
#include <future>
#include <limits>
#include <mutex>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include <gloo/transport/tcp/address.h>
#include <gloo/transport/tcp/context.h>
#include <gloo/transport/tcp/device.h>
#include <gloo/transport/tcp/loop.h>
#include <gloo/transport/tcp/pair.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "concerto/base/error.hpp"

#include "comm/communicators.hpp"
#include "comm/threads.hpp"

namespace concerto {
namespace {

namespace tcp = gloo::transport::tcp;

/// Gloo's words without the place in its source that they begin with.
std::string words(const std::exception& error) {
  const std::string_view all = error.what();
  const std::size_t end = all.starts_with('[') ? all.find("] ") : std::string_view::npos;
  return std::string(end == std::string_view::npos ? all : all.substr(end + 2));
}

/// The connection with one peer. It uses only members of a pair that are the same in all revisions of Gloo.
class GlooConnection final : public tcp::Pair {
 public:
  /// Throws if the peer has already reset the connection.
  GlooConnection(tcp::Context& context, tcp::Device& device, Rank peer, Socket socket, TransportEvents& events)
      : Pair(&context, &device, static_cast<int>(peer), std::chrono::milliseconds::zero()),
        place_(peer),
        sending_slots_(context.rank < rank_ ? 0 : kSlotsOfOneSide),
        events_(&events) {
    peer_ = tcp::Address::fromPeerName(socket.descriptor());
    if (fd_ >= 0) {  // Before 2023, each pair listened on a socket of its own.
      device.unregisterDescriptor(fd_, this);
      (void)::close(std::exchange(fd_, -1));
    }
    device.registerDescriptor(socket.descriptor(), EPOLLIN, this);
    fd_ = socket.release();
    state_ = CONNECTED;
    // Otherwise Gloo sets the size of the socket's buffer, and the system stops adapting it to the link.
    sendBufferSize_ = std::numeric_limits<std::size_t>::max();
  }

  void enqueue(const TransportMessage& message) {
    unsent_.push_back(message);
    advance(0);
  }
  /// Ends the connection after what has been written. The pair's own `close` would reset it.
  void end() { changeState(CLOSED); }

  // The revision of Gloo decides which of these two overrides the pair's function.
  void handleEvents(tcp::Loop& /*loop*/, int events) { advance(events); }  // NOLINT
  void handleEvents(int events) { advance(events); }                       // NOLINT

 private:
  /// A slot is a `MessageKind` plus an offset for the direction, because destroying a buffer clears its slot for both.
  static constexpr int kSlotsOfOneSide = 256;

  void advance(int events) {
    if (state_ == CLOSED) return;
    try {
      if ((events & EPOLLOUT) != 0 && !tx_.empty()) handleReadWrite(EPOLLOUT);
      send_unsent();
      if ((events & ~EPOLLOUT) != 0) receive_one();
      throwIfException();
    } catch (const std::exception& error) {
      end();
      events_->on_lost(place_, words(error));
    }
  }

  void send_unsent() {
    while (tx_.empty()) {
      if (std::exchange(sending_, nullptr)) events_->on_sent(place_);
      if (unsent_.empty()) return;
      const TransportMessage next = unsent_.front();
      unsent_.pop_front();
      // Gloo only reads a buffer that it sends.
      sending_ = createSendBuffer(sending_slots_ + std::to_underlying(next.kind),
                                  const_cast<std::byte*>(next.bytes.data()), next.bytes.size());  // NOLINT
      sending_->send();
    }
  }

  /// Reads up to the end of one message. The loop reports the socket again if more has arrived.
  void receive_one() {
    if (!receiving_) {
      if (read()) throw std::runtime_error("it sent a message without a payload");
      if (state_ == CLOSED || rx_.nread < sizeof rx_.preamble) return;
      kind_ = static_cast<MessageKind>(rx_.preamble.slot % kSlotsOfOneSide);
      const std::span<std::byte> place = events_->place_for(place_, kind_, rx_.preamble.length);
      if (place.empty() || rx_.preamble.roffset != 0) throw std::runtime_error("it sent an invalid message");
      receiving_ = createRecvBuffer(static_cast<int>(rx_.preamble.slot), place.data(), place.size());
    }
    if (!read()) return;
    receiving_.reset();
    events_->on_received(place_, kind_);
  }

  const Rank place_;
  const int sending_slots_;
  TransportEvents* events_;
  std::deque<TransportMessage> unsent_;
  std::unique_ptr<gloo::transport::Buffer> sending_;
  std::unique_ptr<gloo::transport::Buffer> receiving_;
  MessageKind kind_ = MessageKind::kHeader;  ///< The kind of the message that is being received.
};

class GlooMesh final : public GlooTransport, public tcp::Handler {
 public:
  GlooMesh(Rank rank, Rank size, TransportEvents& events)
      : events_(&events),
        connections_(size),
        // Gloo always listens somewhere. No worker connects there, so other machines need not reach the address.
        device_(std::static_pointer_cast<tcp::Device>(tcp::CreateDevice("127.0.0.1"))),
        context_(std::static_pointer_cast<tcp::Context>(
            device_->createContext(static_cast<int>(rank), static_cast<int>(size)))) {
    device_->registerDescriptor(bell_.get(), EPOLLIN, this);
  }
  ~GlooMesh() override { close(); }
  GlooMesh(const GlooMesh&) = delete;
  GlooMesh& operator=(const GlooMesh&) = delete;

  [[nodiscard]] Result<void> adopt(Rank peer, Socket socket) override {
    try {
      post([&] {
        connections_[peer] = std::make_unique<GlooConnection>(*context_, *device_, peer, std::move(socket), *events_);
      }).get();
    } catch (const std::exception& error) {
      return Failure{.kind = FailureKind::kLost, .message = words(error)};
    }
    return {};
  }

  void send(std::vector<TransportMessage> messages) override {
    post([this, messages = std::move(messages)] {
      for (const TransportMessage& message : messages) connections_[message.peer]->enqueue(message);
    });
  }

  void close() noexcept override {
    if (!device_) return;
    post([this] {
      for (const auto& connection : connections_) {
        if (connection) connection->end();
      }
    }).wait();
    // The idle loop would take 10 ms to notice that its device is being destroyed.
    const Descriptor timer(::timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC));
    const itimerspec soon{.it_interval = {}, .it_value = {.tv_sec = 0, .tv_nsec = 250'000}};
    if (::timerfd_settime(timer.get(), 0, &soon, nullptr) == 0)
      device_->registerDescriptor(timer.get(), EPOLLIN | EPOLLONESHOT, this);
    context_.reset();
    device_.reset();
  }

  // The revision of Gloo decides which of these two overrides the handler's function.
  void handleEvents(tcp::Loop& /*loop*/, int events) { handleEvents(events); }  // NOLINT
  void handleEvents(int /*events*/) {                                           // NOLINT
    eventfd_t rings = 0;
    (void)::eventfd_read(bell_.get(), &rings);
    std::unique_lock lock(mutex_);
    std::vector<std::packaged_task<void()>> tasks = std::exchange(tasks_, {});
    lock.unlock();
    for (auto& task : tasks) task();
  }

 private:
  /// Runs `task` in the thread of the loop.
  std::future<void> post(std::function<void()> task) {
    std::unique_lock lock(mutex_);
    std::future<void> done = tasks_.emplace_back(std::move(task)).get_future();
    const bool is_first = tasks_.size() == 1;
    lock.unlock();
    if (is_first) (void)::eventfd_write(bell_.get(), 1);
    return done;
  }

  TransportEvents* events_;
  std::mutex mutex_;
  std::vector<std::packaged_task<void()>> tasks_;
  Descriptor bell_{::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)};
  std::vector<std::unique_ptr<GlooConnection>>
      connections_;  ///< They outlive the loop, which may hold events for them.
  std::shared_ptr<tcp::Device> device_;
  std::shared_ptr<tcp::Context> context_;
};

}  // namespace

bool has_gloo() noexcept {
  return true;
}

std::unique_ptr<GlooTransport> GlooTransport::open(Rank rank, Rank size, TransportEvents& events) {
  try {
    const AsynchronousSignalBlock block;  // The device starts a thread.
    return std::make_unique<GlooMesh>(rank, size, events);
  } catch (const std::exception& error) {
    throw Error(ErrorCode::kIo, R"(cannot start Gloo; set cluster.collectives = "channel" to train without it)", "",
                words(error));
  }
}

}  // namespace concerto
