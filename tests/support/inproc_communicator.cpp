// Communicators of one process's threads. A hub with a thread of its own carries their messages.
#include "support/inproc_communicator.hpp"

#include <algorithm>
#include <condition_variable>
#include <deque>
#include <memory>
#include <mutex>
#include <thread>
#include <utility>

#include "base/check.hpp"
#include "comm/collectives/host_communicator.hpp"

namespace concerto {
namespace {

class InprocHub final : public InprocFaults {
 public:
  explicit InprocHub(Rank size) : members_(size), thread_([this] { run(); }) {}
  ~InprocHub() override {
    change([&] { is_stopping_ = true; });
    thread_.join();
  }
  InprocHub(const InprocHub&) = delete;
  InprocHub& operator=(const InprocHub&) = delete;

  void pause(Rank rank) override {
    change([&] { members_.at(rank).is_paused = true; });
  }
  void resume(Rank rank) override {
    change([&] { members_.at(rank).is_paused = false; });
  }
  void cut(Rank rank) override {
    const std::scoped_lock delivery(delivery_mutex_);
    cut_connections(rank);
  }

  void join(Rank rank, TransportEvents& events) { members_.at(rank).events = &events; }
  void leave(Rank rank) {
    const std::scoped_lock delivery(delivery_mutex_);
    members_[rank].events = nullptr;
    cut_connections(rank);
  }
  void send(Rank from, const std::vector<TransportMessage>& messages) {
    change([&] {
      for (const TransportMessage& message : messages) queue_.emplace_back(from, message);
    });
  }

 private:
  struct Member {
    TransportEvents* events = nullptr;
    bool is_paused = false;
    bool is_cut = false;
  };

  void change(const auto& body) {
    const std::scoped_lock lock(mutex_);
    body();
    changed_.notify_all();
  }

  void cut_connections(Rank rank) {
    if (std::exchange(members_.at(rank).is_cut, true)) return;
    for (Rank other = 0; other < members_.size(); ++other) {
      if (other == rank) continue;
      if (members_[other].events != nullptr) members_[other].events->on_lost(rank, "it was cut or given up");
      if (members_[rank].events != nullptr) members_[rank].events->on_lost(other, "it was cut or given up");
    }
  }

  void run() {
    for (std::unique_lock lock(mutex_); !is_stopping_;) {
      const auto next = std::ranges::find_if(queue_, [&](const auto& entry) {
        return !members_[entry.first].is_paused && !members_[entry.second.peer].is_paused;
      });
      if (next == queue_.end()) {
        changed_.wait(lock);
        continue;
      }
      const auto [from, message] = *next;
      queue_.erase(next);
      lock.unlock();
      deliver(from, message);
      lock.lock();
    }
  }

  void deliver(Rank from, const TransportMessage& message) {
    const std::scoped_lock delivery(delivery_mutex_);
    if (members_[from].is_cut || members_[message.peer].is_cut) return;
    TransportEvents& receiver = *members_[message.peer].events;
    const std::span<std::byte> place = receiver.place_for(from, message.kind, message.bytes.size());
    if (!place.empty()) {
      std::ranges::copy(message.bytes, place.begin());
      receiver.on_received(from, message.kind);
    }
    members_[from].events->on_sent(message.peer);
  }

  std::mutex delivery_mutex_;  ///< Held during events. It guards `events` and `is_cut`.
  std::mutex mutex_;
  std::condition_variable changed_;
  std::vector<Member> members_;
  std::deque<std::pair<Rank, TransportMessage>> queue_;
  bool is_stopping_ = false;
  std::thread thread_;
};

class InprocTransport final : public Transport {
 public:
  InprocTransport(std::shared_ptr<InprocHub> hub, Rank self) : hub_(std::move(hub)), self_(self) {}
  void send(std::vector<TransportMessage> messages) override { hub_->send(self_, messages); }
  void close() noexcept override { hub_->leave(self_); }

 private:
  std::shared_ptr<InprocHub> hub_;
  Rank self_;
};

}  // namespace

InprocGroup make_inproc_group(Rank size, const CommLimits& limits) {
  CONCERTO_CHECK(size > 0, "a group of no ranks");
  const auto hub = std::make_shared<InprocHub>(size);
  InprocGroup group;
  for (Rank rank = 0; rank < size; ++rank) {
    auto communicator = std::make_unique<HostCommunicator>(rank, size, limits);
    hub->join(rank, *communicator);
    communicator->attach("inproc", std::make_unique<InprocTransport>(hub, rank));
    group.ranks.push_back(std::move(communicator));
  }
  group.faults = hub;
  return group;
}

}  // namespace concerto
