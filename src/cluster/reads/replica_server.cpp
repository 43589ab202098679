// Accepts readers' connections, checks their requests and passes them to the source (see replica_server.hpp).
#include "cluster/reads/replica_server.hpp"

#include <algorithm>
#include <chrono>
#include <exception>
#include <limits>
#include <utility>

#include <fmt/format.h>

#include "cluster/rendezvous/retrying_put.hpp"
#include "comm/roles.hpp"
#include "comm/run_keys.hpp"
#include "comm/tls/networks.hpp"
#include "comm/trust.hpp"
#include "config/paths.hpp"
#include "load/reading_rules.hpp"

namespace concerto {

// NOLINTNEXTLINE(modernize-pass-by-value): the inputs are mostly references
ReplicaServer::ReplicaServer(Group& group, const WorkerInputs& inputs) : group_(group), inputs_(inputs) {
  subscription_ = group.on_readers_change([this](const ReaderList& roll) { update_readers(roll); });
}

ReplicaServer::~ReplicaServer() {
  subscription_.reset();
  ending_.request_stop();
  opening_.reset();
  listener_.reset();
  {
    const std::scoped_lock lock(mutex_);
    for (const auto& [address, reader] : readers_) reader->cut({FailureKind::kAborted, "the worker is shutting down"});
  }
  network_.reset();
}

void ReplicaServer::set_origin(const RunOrigin& origin, const Dataset& train) {
  const std::scoped_lock lock(mutex_);
  origin_ = origin;
  train_ = &train;
}

std::shared_ptr<void> ReplicaServer::register_source(std::vector<BlockRows> blocks,
                                                     std::shared_ptr<ReplicaSource> source) {
  const std::string& mark = group_.run_id();
  const std::scoped_lock lock(mutex_);
  const std::uint64_t layout = block_layout_checksum(blocks, origin_.refit_epochs > 0 ? mark + " refit" : mark);
  registration_ = std::make_shared<SourceRegistration>(
      SourceRegistration{train_, std::move(blocks), layout, std::move(source), origin_.mean, origin_.snapshots.data});
  return {registration_.get(), [this](const SourceRegistration* made) {
            const std::scoped_lock withdrawing(mutex_);
            if (registration_.get() == made) registration_.reset();
          }};
}

void ReplicaServer::update_readers(const ReaderList& roll) {
  const std::scoped_lock lock(mutex_);
  // A reader that is its own certificate authority may have connected under any name, so its connections cannot be
  // identified. If such a reader is no longer trusted, all readers are disconnected, and the trusted ones reconnect.
  const bool has_lost_trust = own_keyring_ && !std::ranges::includes(roll.readers, reader_list_.readers);
  reader_list_ = roll;
  update_trust();
  for (const auto& [address, reader] : readers_) {
    if (!has_lost_trust && !reader_list_.revoked.contains(name_in_keys(reader->peer()))) continue;
    reader->cut({FailureKind::kRefused, "revoked"});
  }
  if (!reader_list_.readers.empty() && !opening_) opening_.emplace().push([this] { listen(); });
}

void ReplicaServer::update_trust() {
  if (!own_keyring_) return;
  std::vector<std::string> authorities{"none"};  // With an empty list, the keyring's own authority would be trusted.
  for (const auto& [name, authority] : reader_list_.readers) authorities.push_back(authority);
  own_keyring_->trust(std::move(authorities));
}

void ReplicaServer::listen() try {
  const GroupSetup& setup = group_.setup();
  const JobStore& meeting_place = setup.meeting_place;
  const NetworkLimits limits{.linger = std::chrono::milliseconds(100)};
  std::string authority;
  if (meeting_place.own_authority().empty()) {
    network_ = meeting_place.make_network(limits, Privilege::kReadReplicas);
  } else {
    const JobAuthority own(setup.job.job);
    authority = " " + own.fingerprint();
    const std::scoped_lock lock(mutex_);
    own_keyring_ =
        std::make_shared<Keyring>(own.issue({setup.job.job, Role::kRank, setup.job.rank, setup.job.incarnation}));
    update_trust();
    network_ = make_keyring_network(own_keyring_, limits, {}, meeting_place.guard(Privilege::kReadReplicas));
  }
  const std::string host = group_.links(group_.roster()).addresses.at(setup.job.rank);
  const std::uint16_t port = port_.emplace(host, parse_port_range(setup.config.cluster.ports)).number();
  listener_ = network_->listen(host_and_port(host, port), std::bind_front(&ReplicaServer::accept, this));
  const std::string key = run_keys::of_life(run_keys::kReplicas, setup.job.rank, setup.job.incarnation);
  const auto told =
      put_until_stopped(meeting_place.store(), key, listener_->address() + authority, ending_.get_token());
  if (!told && !ending_.stop_requested()) throw Error(ErrorCode::kIo, told.failure().message, "rendezvous store");
} catch (const std::exception& error) {
  const GroupSetup& setup = group_.setup();
  setup.log.warn(fmt::format("factors cannot be read from rank {}: {}", setup.job.rank, error.what()));
}

ChannelEvents ReplicaServer::accept(std::shared_ptr<Channel> channel) {
  const JobStore& meeting_place = group_.setup().meeting_place;
  const std::string who = fmt::format("{} at {}", to_string(channel->peer()), channel->peer_address());
  const std::scoped_lock lock(mutex_);
  if (reader_list_.revoked.contains(name_in_keys(channel->peer()))) {
    meeting_place.audit({"refused", "", who + " is revoked"});
    channel->cut({FailureKind::kRefused, "revoked"});
    return {};
  }
  meeting_place.audit({"read", "", who + " reads replicas"});
  const std::weak_ptr<Channel> weak = channel;
  const Channel* const address = channel.get();
  readers_[address] = std::move(channel);
  has_readers_ = true;
  return {[this, weak](Channel& from, const Message& message) {
            if (auto question = parse_read_request(message)) return answer(weak, *std::move(question));
            from.cut({FailureKind::kCorrupt, "the reader sent an invalid request"});
          },
          [this](Channel& ended, const Failure&) {
            const std::scoped_lock erasing(mutex_);
            readers_.erase(&ended);
            has_readers_ = !readers_.empty();
          }};
}

void ReplicaServer::answer(const std::weak_ptr<Channel>& channel, ReadRequest question) {
  std::unique_lock lock(mutex_);
  const std::shared_ptr<SourceRegistration> offer = registration_;
  lock.unlock();
  const auto reply = [&group = group_, channel, id = question.id,
                      layout = offer ? offer->layout : 0](ReadResponse made) {
    // Check the lease last. If it is still valid, this worker owned the data when it was read.
    if (group.is_paused() || group.end()) made = {};
    made.id = id;
    made.layout = layout;
    const std::shared_ptr<Channel> reader = channel.lock();
    if (reader && !reader->send(encode_read(made)))
      reader->cut({FailureKind::kLost, "the reader is not consuming its responses"});
  };
  if (!offer || (question.kind != ReadRequest::Kind::kListBlocks && question.layout != offer->layout)) return reply({});
  try {
    if (question.kind == ReadRequest::Kind::kDescription) return reply(part_of_description(*offer, question.offset));
    if (question.kind == ReadRequest::Kind::kRows && !is_valid_row_request(*offer, question)) return reply({});
    offer->source->handle_request(std::move(question), reply);
  } catch (const std::exception&) {  // The ids cannot be read, or memory is short. Training matters more.
    reply({});
  }
}

bool ReplicaServer::is_valid_row_request(const SourceRegistration& offer, const ReadRequest& question) const {
  const std::size_t row_bytes = (inputs_.options.rank + 1) * sizeof(float);
  if (question.block >= offer.blocks.size() || question.rows.size() > kMostReadBytes / row_bytes + 1) return false;
  const std::vector<RowRange>& pieces = offer.blocks[question.block].pieces;
  return std::ranges::all_of(question.rows, [&](RowIndex row) {
    const auto piece = std::ranges::upper_bound(pieces, row, {}, &RowRange::end);
    return piece != pieces.end() && piece->begin <= row;
  });
}

ReadResponse ReplicaServer::part_of_description(SourceRegistration& offer, std::uint64_t offset) const {
  if (offer.description.empty()) {
    const Dataset& train = *offer.train;
    const std::string& snapshots = inputs_.config.output.snapshots;
    JobDescription made{{},
                        inputs_.options.rank,
                        offer.blocks,
                        snapshots.empty() ? "" : normalized_absolute_path(snapshots).string(),
                        offer.data};
    made.model.objective = inputs_.options.objective;
    made.model.objective.mean = offer.mean;
    made.model.values_ignored = !train.has_values() || !reading_rules(inputs_.config.model).use_values;
    // Readers get only the parts of the configuration that say how to interpret interactions.
    Config shown;
    shown.data = inputs_.config.data;
    shown.model = inputs_.config.model;
    made.model.config = StoredConfig(config_to_json(shown));
    made.model.user_ids = train.users();
    made.model.item_ids = train.items();
    const RowLengths items = train.lengths(Side::kItems);
    for (RowIndex item = 0; item < items.rows; ++item) {
      const EntryIndex count = std::min<EntryIndex>(items.count(item), std::numeric_limits<std::uint32_t>::max());
      made.model.item_counts.push_back(static_cast<std::uint32_t>(count));
    }
    offer.description = encode_description(made);
  }
  const std::span<const std::byte> all = offer.description;
  const auto rest = all.subspan(std::min<std::uint64_t>(offset, all.size()));
  const auto part = rest.first(std::min(rest.size(), kMostReadBytes));
  ReadResponse made{.is_served = true, .total = all.size(), .bytes = {part.begin(), part.end()}};
  if (!part.empty() && part.size() == rest.size()) offer.description = std::vector<std::byte>();
  return made;
}

}  // namespace concerto
