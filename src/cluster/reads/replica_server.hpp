// The server through which readers fetch factors from a worker of a running job. It opens no port and starts no thread
// until a reader asks for it in the store. Its data comes from a `ReplicaSource`, which training registers for as long
// as the division into blocks stays the same.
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

#include "cluster/exchange/work_queue.hpp"
#include "cluster/membership/group.hpp"
#include "cluster/reads/read_messages.hpp"
#include "cluster/rendezvous/ranked_inputs.hpp"
#include "cluster/rendezvous/run_origin.hpp"
#include "comm/keyring.hpp"
#include "comm/ports.hpp"

namespace concerto {

class ReplicaSource {
 public:
  using Reply = std::function<void(ReadResponse)>;
  virtual ~ReplicaSource() = default;
  /// Handles a `kListBlocks` request, or a `kRows` request whose rows are known to be in its block. It is called on the
  /// network's thread. `reply` may be called later, from any thread.
  virtual void handle_request(ReadRequest question, Reply reply) = 0;
};

/// This class is thread-safe.
class ReplicaServer {
 public:
  /// `group` and the objects that `inputs` refers to must outlive the server.
  ReplicaServer(Group& group, const WorkerInputs& inputs);
  ~ReplicaServer();
  ReplicaServer(const ReplicaServer&) = delete;
  ReplicaServer& operator=(const ReplicaServer&) = delete;

  /// Sets the run's origin and training data. Call this before `register_source()`.
  void set_origin(const RunOrigin& origin, const Dataset& train);
  /// Answers readers from `source` until the returned handle is destroyed. The handle must not outlive the server.
  [[nodiscard]] std::shared_ptr<void> register_source(std::vector<BlockRows> blocks,
                                                      std::shared_ptr<ReplicaSource> source);
  [[nodiscard]] bool has_readers() const noexcept { return has_readers_; }

 private:
  struct SourceRegistration {
    const Dataset* train = nullptr;
    std::vector<BlockRows> blocks;
    std::uint64_t layout = 0;
    std::shared_ptr<ReplicaSource> source;
    double mean = 0.0;
    std::string data;
    std::vector<std::byte> description{};  ///< Cached while a reader fetches it. Only the network's thread uses it.
  };

  void update_readers(const ReaderList& roll);
  /// Opens the port for readers and publishes its address in the store. A failure is only logged.
  void listen();
  [[nodiscard]] ChannelEvents accept(std::shared_ptr<Channel> channel);
  void answer(const std::weak_ptr<Channel>& channel, ReadRequest question);
  [[nodiscard]] ReadResponse part_of_description(SourceRegistration& offer, std::uint64_t offset) const;
  [[nodiscard]] bool is_valid_row_request(const SourceRegistration& offer, const ReadRequest& question) const;
  /// Requires `mutex_` to be held.
  void update_trust();

  Group& group_;
  WorkerInputs inputs_;
  const Dataset* train_ = &inputs_.data.train;
  std::atomic<bool> has_readers_{false};
  std::optional<ReservedPort> port_;
  std::mutex mutex_;  // Guards `train_` and the fields from `origin_` to `own_keyring_`.
  RunOrigin origin_;
  ReaderList reader_list_;
  std::shared_ptr<SourceRegistration> registration_;
  std::map<const Channel*, std::shared_ptr<Channel>> readers_;
  /// With etcd, a separate keyring, so that readers are trusted only by this server.
  std::shared_ptr<Keyring> own_keyring_;
  std::unique_ptr<Network> network_;
  std::unique_ptr<Listener> listener_;
  std::stop_source ending_;
  std::optional<ComputeLane> opening_;
  std::shared_ptr<void> subscription_;
};

}  // namespace concerto
