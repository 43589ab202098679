// A reader's channels to the ranks of a job.
#pragma once

#include <condition_variable>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "concerto/comm/channel.hpp"

#include "serve/sources/replica.hpp"

namespace concerto::serve {

class ChannelLinks final : public ReaderLinks {
 public:
  struct Door {
    Identity rank;
    std::string address;
    bool operator==(const Door&) const = default;
  };

  explicit ChannelLinks(std::unique_ptr<Network> network) : network_(std::move(network)) {}
  ~ChannelLinks() override;
  ChannelLinks(const ChannelLinks&) = delete;
  ChannelLinks& operator=(const ChannelLinks&) = delete;

  /// Begins to connect to those that it has no channel to, and drops all others. Never waits.
  void follow(const std::vector<Door>& doors);
  /// Why one of them was last not reached; empty: none.
  [[nodiscard]] std::string trouble();

  [[nodiscard]] std::vector<Rank> ranks() override;
  [[nodiscard]] std::vector<ReadAnswer> ask(std::vector<RankQuestion> questions, Deadline deadline) override;

 private:
  struct Link {
    Door door;
    std::shared_ptr<Channel> channel{};
    bool is_connecting = false;
    std::string failure{};
  };
  struct Awaited {
    const Channel* channel = nullptr;
    ReadAnswer* answer = nullptr;
  };
  void connect(const Door& door);
  void take(Channel& channel, const Message& message);
  void forget(const Channel& channel);

  std::mutex mutex_;
  std::condition_variable changed_;
  std::map<Rank, Link> links_;
  std::map<std::uint64_t, Awaited> awaited_;  ///< by the question's id
  std::uint64_t last_id_ = 0;
  std::unique_ptr<Network> network_;
};

}  // namespace concerto::serve
