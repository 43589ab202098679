// A rank's door for readers of the running job. It has no port and no thread until a reader asks for it in the store.
// What it gives comes from a source, which training offers for as long as it goes on under one layout.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "concerto/comm/keyring.hpp"
#include "concerto/comm/ports.hpp"

#include "cluster/exchange/work_queue.hpp"
#include "cluster/membership/group.hpp"
#include "cluster/reads/read_messages.hpp"
#include "cluster/rendezvous/ranked_inputs.hpp"
#include "cluster/rendezvous/run_origin.hpp"

namespace concerto {

class ReplicaSource {
 public:
  using Reply = std::function<void(ReadAnswer)>;
  virtual ~ReplicaSource() = default;
  /// A survey, or rows that are all of their block. On the network's thread; `reply` may be called later, from any.
  virtual void ask(ReadQuestion question, Reply reply) = 0;
};

/// Thread-safe.
class ReplicaServer {
 public:
  /// `group`, and what `inputs` refer to, outlive this.
  ReplicaServer(Group& group, const RankedInputs& inputs);
  ~ReplicaServer();
  ReplicaServer(const ReplicaServer&) = delete;
  ReplicaServer& operator=(const ReplicaServer&) = delete;

  /// Before an offer.
  void set_origin(const RunOrigin& origin, const Dataset& train);
  /// Readers are answered by `source` until what is returned is destroyed, which is before this is.
  [[nodiscard]] std::shared_ptr<void> offer(std::vector<BlockRows> blocks, std::shared_ptr<ReplicaSource> source);
  [[nodiscard]] bool has_readers() const noexcept { return has_readers_; }

 private:
  struct Offer {
    const Dataset* train = nullptr;
    std::vector<BlockRows> blocks;
    std::uint64_t layout = 0;
    std::shared_ptr<ReplicaSource> source;
    double mean = 0.0;
    std::string data;
    std::vector<std::byte> description{};  ///< while it is being fetched; of the network's thread
  };

  void follow(const ReaderRoll& roll);
  void open();
  void listen();
  [[nodiscard]] ChannelEvents accept(std::shared_ptr<Channel> channel);
  void answer(const std::weak_ptr<Channel>& channel, ReadQuestion question);
  [[nodiscard]] ReadAnswer part_of_description(Offer& offer, std::uint64_t offset) const;
  [[nodiscard]] bool are_rows_of_block(const Offer& offer, const ReadQuestion& question) const;
  /// With the mutex held.
  void update_trust();

  Group& group_;
  RankedInputs inputs_;
  const Dataset* train_ = &inputs_.data.train;
  std::atomic<bool> has_readers_{false};
  std::optional<ReservedPort> port_;
  std::mutex mutex_;  // of what follows
  RunOrigin origin_;
  ReaderRoll roll_;
  std::shared_ptr<Offer> offer_;
  std::map<const Channel*, std::shared_ptr<Channel>> readers_;
  std::shared_ptr<Keyring> own_keyring_;  ///< with etcd: readers are trusted at this door alone
  std::unique_ptr<Network> network_;
  std::unique_ptr<Listener> listener_;
  std::stop_source ending_;
  std::optional<ComputeLane> opening_;
  std::shared_ptr<void> subscription_;
};

}  // namespace concerto
