// The network connections from a reader, such as `concerto serve`, to the workers of a running job.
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
  struct WorkerAddress {
    Identity rank;
    std::string address;
    bool operator==(const WorkerAddress&) const = default;
  };

  explicit ChannelLinks(std::unique_ptr<Network> network) : network_(std::move(network)) {}
  ~ChannelLinks() override;

  /// Sets the workers to stay connected to. Starts the missing connections and closes those to other workers. Does not
  /// block.
  void set_workers(const std::vector<WorkerAddress>& doors);
  /// Returns the error of a worker whose last connection attempt failed, or an empty string if there is none.
  [[nodiscard]] std::string connection_error();

  [[nodiscard]] std::vector<Rank> ranks() override;
  [[nodiscard]] std::vector<ReadResponse> ask(std::vector<RankQuestion> questions, Deadline deadline) override;

 private:
  struct Link {
    WorkerAddress door;
    std::shared_ptr<Channel> channel{};
    bool is_connecting = false;
    std::string failure{};
  };
  struct PendingRequest {
    const Channel* channel = nullptr;
    ReadResponse* answer = nullptr;
  };
  void connect(const WorkerAddress& door);
  void on_message(Channel& channel, const Message& message);
  void on_disconnect(const Channel& channel);

  std::mutex mutex_;
  std::condition_variable changed_;
  std::map<Rank, Link> links_;
  std::map<std::uint64_t, PendingRequest> pending_;  ///< The pending requests, by request id.
  std::uint64_t last_id_ = 0;
  std::unique_ptr<Network> network_;
};

}  // namespace concerto::serve
