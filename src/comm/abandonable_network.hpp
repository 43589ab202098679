// A network that can be destroyed without waiting for its peers. A closed channel sends its queued messages and waits
// for the peer to close too. This takes seconds if the peer is suspended or unreachable, which may become known only
// after the channel was closed.
#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <mutex>
#include <stop_token>
#include <string>
#include <utility>
#include <vector>

#include "base/result.hpp"
#include "comm/channel.hpp"
#include "comm/identity.hpp"

namespace concerto {

/// A network that keeps all its channels alive until it is destroyed. If a stop has been requested on `abandoned`, the
/// destructor aborts the channels instead of waiting for the peers.
class AbandonableNetwork final : public Network {
 public:
  AbandonableNetwork(std::unique_ptr<Network> below, std::stop_token abandoned)
      : abandoned_(std::move(abandoned)), below_(std::move(below)) {}
  ~AbandonableNetwork() override {
    if (!abandoned_.stop_requested()) return;
    const std::lock_guard lock(mutex_);
    for (const auto& channel : channels_) channel->cut({FailureKind::kAborted, "abandoned"});
  }
  AbandonableNetwork(const AbandonableNetwork&) = delete;
  AbandonableNetwork& operator=(const AbandonableNetwork&) = delete;

  [[nodiscard]] std::unique_ptr<Listener> listen(
      const std::string& address, std::function<ChannelEvents(std::shared_ptr<Channel>)> on_accept) override {
    return below_->listen(address, [this, on_accept = std::move(on_accept)](std::shared_ptr<Channel> channel) {
      keep(channel);
      return on_accept(std::move(channel));
    });
  }
  void start_connect(const std::string& address, const Identity& expected, ChannelEvents events,
                     std::chrono::milliseconds limit, Connected done) override {
    below_->start_connect(address, expected, std::move(events), limit,
                          [this, done = std::move(done)](Result<std::shared_ptr<Channel>> made) {
                            if (made) keep(made.value());
                            done(std::move(made));
                          });
  }

 private:
  void keep(const std::shared_ptr<Channel>& channel) {
    const std::lock_guard lock(mutex_);
    channels_.push_back(channel);
  }

  std::stop_token abandoned_;
  std::mutex mutex_;
  std::vector<std::shared_ptr<Channel>> channels_;
  std::unique_ptr<Network> below_;  ///< Declared last so that it is destroyed first, because its thread calls `keep`.
};

}  // namespace concerto
