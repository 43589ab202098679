// Credentials in memory; peers by their link.
#include "rendezvous/store_services.hpp"

#include <sys/mman.h>
#include <unistd.h>

#include "concerto/base/error.hpp"

#include "rendezvous/succession.hpp"

namespace concerto {
namespace {

constexpr Incarnation kFirstLife = 1;

}  // namespace

Descriptor in_memory(const std::string& text) {
  Descriptor memory(::memfd_create("concerto-credentials", MFD_CLOEXEC));
  if (!memory || ::write(memory.get(), text.data(), text.size()) != static_cast<ssize_t>(text.size()) ||
      ::lseek(memory.get(), 0, SEEK_SET) != 0) {
    throw io_error("create an in-memory file", "worker credentials");
  }
  return memory;
}

RankGrant StoreServices::admit(Rank rank) {
  return {kFirstLife, credentials_of(rank, kFirstLife)};
}

std::vector<PeerEvent> StoreServices::take_events() {
  std::vector<PeerEvent> events = peers_->take_events();
  if (peers_->have_all_joined()) stop_inviting();
  for (const PeerEvent& event : events) overhear(event);
  return events;
}

void StoreServices::meet_peers(const ServiceOptions& options) {
  const Assignment& assignment = options.assignment;
  const auto [policy, revision] = agree_on_policy(*client_, options);
  const auto silence = is_etcd(assignment.rendezvous) ? std::optional(options.store_silence) : std::nullopt;
  peers_ = std::make_unique<LauncherPeerLink>(
      *client_, LauncherPeerLinkOptions{assignment.node_rank, policy.nodes, options.lost_after, options.join_limit,
                                        silence, options.host, options.pause, options.is_late});
  seat_ = {policy, peers_->node()};
  job_revision_ = revision;
  run_ = std::make_unique<AsyncRunStore>(*client_, revision,
                                         [this](Rank rank, Incarnation life) { return credentials_of(rank, life); });
}

void StoreServices::leave() noexcept {
  if (run_) run_->stop();
  peers_.reset();
  if (client_) client_->limit_calls(Tick{1});
  run_.reset();
  client_.reset();
}

}  // namespace concerto
