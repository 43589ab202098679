// Implements `PartService` (see part_service.hpp). The service has its own network, so its thread may wait for the disk
// while it answers.
#include "cluster/start/part_service.hpp"

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <condition_variable>
#include <deque>
#include <map>
#include <mutex>
#include <stop_token>
#include <thread>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/codec/little_endian.hpp"
#include "base/codec/record.hpp"
#include "base/progress/activity.hpp"
#include "io/storage/storage.hpp"

namespace concerto {
namespace {

std::filesystem::path address_file_path(const std::filesystem::path& directory) {
  return directory.string() + ".workers";
}

/// A request for bytes of prepared data. `range` is an index into `PartTable::ranges`. The answer has the bytes, or is
/// empty if the worker that was asked lacks them.
struct PartRequest {
  static constexpr std::uint64_t kMostBytes = std::uint64_t{1} << 20U;

  std::uint64_t range = 0;
  std::uint64_t offset = 0;
  std::uint64_t bytes = 0;
};

struct PartConnection {
  std::mutex mutex;  // Guards the following fields.
  std::condition_variable changed;
  std::shared_ptr<Channel> channel;
  std::optional<std::vector<std::byte>> answer;
  bool is_closed = false;

  /// Applies `edit` if the connection still exists. The network's thread may call this after the connection has been
  /// dropped.
  static void change(const std::weak_ptr<PartConnection>& weak, const std::function<void(PartConnection&)>& edit) {
    const std::shared_ptr<PartConnection> connection = weak.lock();
    if (!connection) return;
    const std::scoped_lock lock(connection->mutex);
    edit(*connection);
    connection->changed.notify_all();
  }

  static std::shared_ptr<PartConnection> start(Network& network, const std::string& address, const Identity& identity,
                                               std::chrono::milliseconds patience) {
    auto connection = std::make_shared<PartConnection>();
    const std::weak_ptr<PartConnection> weak = connection;
    const auto on_message = [weak](Channel&, Message message) {
      change(weak, [&](PartConnection& own) { own.answer = std::move(message.payload); });
    };
    const auto on_closed = [weak](Channel&, const Failure&) {
      change(weak, [](PartConnection& own) { own.is_closed = true; });
    };
    const auto on_connected = [weak](Result<std::shared_ptr<Channel>> result) {
      change(weak, [&](PartConnection& own) {
        if (result) own.channel = result.value();
        own.is_closed = own.is_closed || !result;
      });
    };
    network.start_connect(address, identity, {on_message, on_closed}, patience, on_connected);
    return connection;
  }
};

/// The connection over which a worker reads prepared data from another worker. It carries one request at a time, and is
/// dropped after a failure, so that a late answer is never mistaken for the next one.
class PartPeer {
 public:
  PartPeer(Identity identity, std::string address) : identity_(std::move(identity)), address_(std::move(address)) {}

  [[nodiscard]] const Identity& identity() const noexcept { return identity_; }
  /// Sets the incarnation that now has this peer's rank number, if any. A restarted worker answers at the same address.
  void set_incarnation(std::optional<std::uint64_t> incarnation) noexcept {
    incarnation_ = incarnation.value_or(kAbsent);
  }
  /// Reads the requested range into `bytes`. Returns false if the worker lacks the bytes or does not answer. Calls from
  /// several threads are serialized.
  [[nodiscard]] bool fetch(Network& network, const PartRequest& request, std::span<std::byte> bytes,
                           std::chrono::milliseconds patience, const std::stop_token& stop) {
    constexpr std::chrono::milliseconds kBetweenLooks{20};
    const OpaqueWait waiting;  // Waiting for a peer that hangs must not count as a stall of this worker.
    const bool had_failed = has_failed;
    const std::scoped_lock turn(request_mutex_);
    const std::uint64_t incarnation = incarnation_;
    if (incarnation == kAbsent || (has_failed && !had_failed)) return false;
    Identity current = identity_;
    current.incarnation = static_cast<decltype(current.incarnation)>(incarnation);
    if (!connection_) connection_ = PartConnection::start(network, address_, current, patience);
    const std::shared_ptr<PartConnection> connection = std::exchange(connection_, nullptr);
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

  std::atomic<bool> has_left = false;    ///< Whether the worker that wrote the part has left the job.
  std::atomic<bool> has_failed = false;  ///< Whether the last request got no answer.

 private:
  static constexpr std::uint64_t kAbsent = ~std::uint64_t{0};

  Identity identity_;
  std::string address_;
  /// The peer's current incarnation. Changing it cancels a pending request. 0 matches any incarnation, because a
  /// joining worker loads its data before it has a membership view.
  std::atomic<std::uint64_t> incarnation_ = 0;
  std::mutex request_mutex_;
  std::shared_ptr<PartConnection> connection_;
};

class NetworkPartService final : public PartService {
 public:
  NetworkPartService(std::filesystem::path directory, WorkerLinks links, PrepareAll prepare_all, Log log)
      : directory_(std::move(directory)),
        links_(std::move(links)),
        prepare_all_(std::move(prepare_all)),
        log_(std::move(log)) {}

  ~NetworkPartService() override {
    copier_ = {};
    listener_.reset();
    peers_.clear();
    std::unique_lock lock(mutex_);
    auto readers = std::exchange(readers_, {});
    lock.unlock();
    readers.clear();
    network_.reset();
  }

  [[nodiscard]] const std::filesystem::path& directory() const override { return directory_; }

  bool listen(const data::Team& team, bool is_home) override {
    try {
      if (!links_.host.empty()) {
        network_ = links_.make_network();
        listener_ = network_->listen(host_and_port(links_.host, port_.emplace(links_.host, links_.ports).number()),
                                     std::bind_front(&NetworkPartService::accept, this));
      }
    } catch (const Error& error) {
      log_.warn(std::string("each machine stores all prepared data, because this worker cannot serve it: ") +
                error.what());
    }
    if (team.any(!listener_)) {
      listener_.reset();
      port_.reset();
      return false;
    }
    RecordEncoder own;
    own(to_uri(links_.self), listener_->address());
    std::string all;
    for (const std::string& worker : team.gather(own.text())) all += worker;
    if (is_home) write_file(address_file_path(directory_), all);
    return true;
  }

  void open(prepared::PartTable table, SharedKey key) override {
    table_ = std::move(table);
    key_ = std::move(key);
    is_open_ = true;
    if (table_.homes.empty() || !needs_remote_parts(directory_)) return;
    const std::string addresses = read_file(address_file_path(directory_));
    RecordDecoder record(addresses);
    if (!network_) network_ = links_.make_network();
    while (peers_.size() < table_.homes.size()) {
      std::string uri;
      std::string address;
      record(uri, address);
      peers_.emplace_back(parse_identity(uri).value_or(Identity()), address);
      if (peers_.back().identity().index != links_.self.index) continue;
      if (!listener_) replace_listener(address);
      if (listener_) own_ = peers_.size() - 1;
    }
    record.require_whole(address_file_path(directory_));
    if (own_) copier_ = std::jthread(std::bind_front(&NetworkPartService::replicate_lost_parts, this, *own_));
  }

  void read(const prepared::FileRange& range, std::uint64_t first, std::uint64_t offset,
            std::span<std::byte> bytes) override {
    if (!has_whole_ && read_from_peers(range, offset, bytes, {})) return;
    std::call_once(preparing_, [&] {
      whole_ = prepare_all_();
      has_whole_ = true;
    });
    StoredInput(whole_ / range.whole).read_at(first + offset, bytes);
  }

  void update_peers(const Roster& roster) override {
    const std::scoped_lock lock(mutex_);
    for (PartPeer& peer : peers_) {
      const auto member = std::ranges::find(roster.members, peer.identity().index, &RosterMember::rank);
      const auto incarnation = member != roster.members.end() ? std::optional(member->incarnation) : std::nullopt;
      peer.set_incarnation(incarnation);
      if (incarnation != peer.identity().incarnation && !peer.has_left.exchange(true)) has_lost_peers_ = true;
    }
    peers_changed_.notify_all();
  }

 private:
  /// Listens at the address of this worker's previous incarnation, to serve the prepared data that it has left on this
  /// machine.
  void replace_listener(const std::string& address) try {
    listener_ = network_->listen(address, std::bind_front(&NetworkPartService::accept, this));
  } catch (const Error& error) {
    log_.info(std::string("this worker does not serve its machine's prepared data: ") + error.what());
  }

  ChannelEvents accept(std::shared_ptr<Channel> channel) {
    const std::scoped_lock lock(mutex_);
    const Channel* const address = channel.get();
    readers_[address] = std::move(channel);
    return {std::bind_front(&NetworkPartService::answer, this), [this](Channel& ended, const Failure&) {
              const std::scoped_lock erasing(mutex_);
              readers_.erase(&ended);
            }};
  }

  void answer(Channel& channel, const Message& message) const {
    PartRequest request;
    RecordDecoder record(message.payload);
    record(request.range, request.offset, request.bytes);
    Message reply;
    try {
      if (is_open_ && record.is_whole() && request.range < table_.ranges.size() &&
          request.bytes <= PartRequest::kMostBytes) {
        reply.payload.resize(request.bytes);
        if (!prepared::read_local_range(directory_, table_.ranges[request.range], request.offset, reply.payload))
          reply.payload.clear();
      }
    } catch (const Error&) {
      reply.payload.clear();  // Answer with nothing, because another copy may be intact.
    }
    (void)channel.send(std::move(reply));
  }

  /// Returns the workers in the order in which they are asked for a part of the prepared data. The order varies with
  /// `part`, which spreads the requests over a machine's workers.
  [[nodiscard]] std::vector<std::size_t> peers_to_ask(std::uint64_t part) const {
    std::vector<std::size_t> order;
    for (const std::uint64_t home : peers_.empty() ? std::vector<std::uint64_t>() : table_.homes_in_copy_order(part)) {
      for (std::size_t k = 0; k < peers_.size(); ++k) {
        const std::size_t peer = (part + k) % peers_.size();
        if (table_.homes[peer] == home && peer != own_) order.push_back(peer);
      }
    }
    std::ranges::stable_partition(order, [this](std::size_t peer) { return !peers_[peer].has_failed; });
    return order;
  }

  /// Reads from the first peer that has the bytes, and returns false if none does. If `home` is given, only the workers
  /// that share that directory (see `PartHomes`) are asked.
  bool read_from_peers(const prepared::FileRange& range, std::uint64_t offset, std::span<std::byte> bytes,
                       const std::stop_token& stop, std::optional<std::uint64_t> home = {}) {
    const auto is_range = [&](const prepared::FileRange& one) {
      return one.part == range.part && one.name == range.name;
    };
    const auto place =
        static_cast<std::uint64_t>(std::ranges::find_if(table_.ranges, is_range) - table_.ranges.begin());
    for (std::uint64_t done = 0; done < bytes.size(); done += PartRequest::kMostBytes) {
      const std::span<std::byte> some = bytes.subspan(done, std::min(PartRequest::kMostBytes, bytes.size() - done));
      const auto supplies = [&](std::size_t peer) {
        if (home && table_.homes[peer] != *home) return false;
        return peers_[peer].fetch(*network_, {place, offset + done, some.size()}, some, links_.timeout, stop);
      };
      if (std::ranges::any_of(peers_to_ask(range.part), supplies)) continue;
      // Try all peers once more, which replaces broken connections.
      if (std::ranges::none_of(peers_to_ask(range.part), supplies)) return false;
    }
    return true;
  }

  /// Returns the first worker that uses the shared directory `home` (see `PartHomes`) and is still in the job.
  [[nodiscard]] std::optional<std::size_t> first_live_worker(std::uint64_t home) const {
    for (std::size_t peer = 0; peer < peers_.size(); ++peer) {
      if (table_.homes[peer] == home && !peers_[peer].has_left) return peer;
    }
    return std::nullopt;
  }

  /// Returns whether some worker that uses the shared directory `home` still serves that directory's own part. A
  /// restarted worker does, unless it has a new disk or address.
  [[nodiscard]] bool serves_its_part(std::uint64_t home, const std::stop_token& stop) {
    const auto is_own = [home](const prepared::FileRange& range) { return range.part == home && range.bytes > 0; };
    const auto range = std::ranges::find_if(table_.ranges, is_own);
    std::array<std::byte, 1> first{};
    return range != table_.ranges.end() && read_from_peers(*range, 0, first, stop, home);
  }

  [[nodiscard]] bool must_hold_part(std::uint64_t part, std::size_t own, const std::stop_token& stop) {
    std::uint64_t copies = 0;
    for (const std::uint64_t home : table_.homes_in_copy_order(part)) {
      const std::optional<std::size_t> keeper = first_live_worker(home);
      if (home == table_.homes[own]) return keeper.value_or(own) == own;
      if (keeper || serves_its_part(home, stop)) ++copies;
      if (copies >= table_.copies) break;
    }
    return false;
  }

  void replicate_lost_parts(std::size_t own, const std::stop_token& stop) {
    std::unique_lock lock(mutex_);
    while (peers_changed_.wait(lock, stop, [this] { return std::exchange(has_lost_peers_, false); })) {
      lock.unlock();
      for (const prepared::FileRange& range : table_.ranges) {
        const bool is_missing = !storage::is_file(prepared::part_folder(directory_, range.part) / range.name);
        if (!stop.stop_requested() && range.bytes > 0 && is_missing && must_hold_part(range.part, own, stop))
          copy_from_peers(range, stop);
      }
      lock.lock();
    }
  }

  void copy_from_peers(const prepared::FileRange& range, const std::stop_token& stop) try {
    const std::filesystem::path folder = prepared::part_folder(directory_, range.part);
    std::filesystem::create_directory(folder);
    prepared::copy_into_file(folder / range.name, range.bytes, key_, [&](std::uint64_t at, std::span<std::byte> bytes) {
      if (!read_from_peers(range, at, bytes, stop)) throw Error(ErrorCode::kCancelled, "no worker supplies it");
    });
  } catch (const std::exception& failure) {
    const auto* const error = dynamic_cast<const Error*>(&failure);
    if (error == nullptr || error->code() != ErrorCode::kCancelled)
      log_.warn(fmt::format("cannot keep another copy of the prepared data: {}", failure.what()));
  }

  std::filesystem::path directory_;
  WorkerLinks links_;
  PrepareAll prepare_all_;
  Log log_;
  prepared::PartTable table_;
  SharedKey key_;
  std::atomic<bool> is_open_ = false;
  std::deque<PartPeer> peers_;  // Indexed by part.
  // This worker's index in `peers_`. It is set if the worker listens at the address stored for its rank number.
  std::optional<std::size_t> own_;

  std::once_flag preparing_;
  std::filesystem::path whole_;
  std::atomic<bool> has_whole_ = false;

  std::mutex mutex_;  // Guards the next two fields.
  std::map<const Channel*, std::shared_ptr<Channel>> readers_;
  bool has_lost_peers_ = false;
  std::condition_variable_any peers_changed_;

  std::optional<ReservedPort> port_;
  std::unique_ptr<Network> network_;
  std::unique_ptr<Listener> listener_;
  std::jthread copier_;
};

}  // namespace

std::shared_ptr<PartService> make_part_service(std::filesystem::path directory, WorkerLinks links,
                                               PartService::PrepareAll prepare_all, Log log) {
  return std::make_shared<NetworkPartService>(std::move(directory), std::move(links), std::move(prepare_all),
                                              std::move(log));
}

bool PartService::needs_remote_parts(const std::filesystem::path& directory) {
  return storage::is_file(address_file_path(directory));
}

}  // namespace concerto
