// Rights, answers and waiting of the embedded store.
#include "comm/embedded/store_service.hpp"

#include <algorithm>
#include <limits>
#include <utility>

#include <fmt/format.h>

#include "comm/embedded/paged_listing.hpp"

namespace concerto::embedded {
namespace {

/// Requests of one connection that may wait at a time.
constexpr std::size_t kMaxWaiting = 1024;
/// Longer leases make no sense in a job, and their ends would overflow.
constexpr std::uint64_t kLongestLeaseMs = std::uint64_t{7} * 24 * 3600 * 1000;

AnswerBody failed(const Failure& failure) {
  return Failed{failure.kind, failure.message.substr(0, kMaxFailureMessage), failure.is_revoked};
}
AnswerBody failed(FailureKind kind, std::string message) {
  return failed(Failure{kind, std::move(message)});
}

}  // namespace

StoreService::StoreService(std::string job, std::string store, const MachineLimits& limits)
    : job_(std::move(job)), store_(std::move(store)), page_bytes_(limits.page_bytes), machine_(limits) {}

void StoreService::connect(ClientId client, const Identity& identity) {
  clients_[client].identity = identity;
}

void StoreService::disconnect(ClientId client) {
  const auto found = clients_.find(client);
  if (found == clients_.end()) return;
  while (!found->second.polls.empty()) forget_poll(*found->second.polls.begin());
  clients_.erase(found);
}

std::vector<Outgoing> StoreService::handle(ClientId client, Request request, StoreTime now) {
  std::vector<Outgoing> out = tick(now);
  if (!clients_.contains(client)) return out;
  if (auto body = answer(client, request)) out.push_back({client, {request.id, std::move(*body)}});
  serve_waiting(out);
  return out;
}

std::vector<Outgoing> StoreService::tick(StoreTime now) {
  std::vector<Outgoing> out;
  machine_.advance(now);
  forget_ended_leases();
  serve_waiting(out);
  return out;
}

void StoreService::forget_ended_leases() {
  if (lease_owners_.size() <= 2 * machine_.leases()) return;  // so that a pass is paid for by those it removes
  std::erase_if(lease_owners_, [&](const auto& owned) { return !machine_.has_lease(owned.first); });
}

void StoreService::end_leases_if_revocation(std::string_view key) {
  if (!key.starts_with(run_keys::kRevoked)) return;
  for (const auto& [lease, owner] : lease_owners_) {
    if (owner.role == Role::kLauncher && can_be_revoked(owner) && revocation_key(owner) == key) machine_.revoke(lease);
  }
}

std::optional<Failure> StoreService::may_use(const Client& client, LeaseId lease) const {
  const auto owner = lease_owners_.find(lease);
  if (!machine_.has_lease(lease)) return std::nullopt;  // the machine says that there is no such lease
  if (client.identity.role == Role::kLauncher || owner->second == client.identity) return std::nullopt;
  return Failure{FailureKind::kRefused, fmt::format("{} may not use lease {}, which was granted to {}",
                                                    to_string(client.identity), lease, to_string(owner->second))};
}

std::optional<Failure> StoreService::objection(const Identity& who, const StoreAccess& access) const {
  if (!may(who.role, access.privilege)) {
    return Failure{FailureKind::kRefused,
                   access.key.empty() ? refusal_of(to_string(who), access.privilege)
                                      : fmt::format("{} may not {} '{}'", to_string(who), access.verb, access.key)};
  }
  const bool learns_of_it = who.role == Role::kRank && access.is_read() && access.key.starts_with(run_keys::kAll);
  if (learns_of_it || !can_be_revoked(who)) return std::nullopt;
  const std::optional<StoreEntry> revoked = machine_.get(revocation_key(who));
  if (!revoked) return std::nullopt;
  return Failure{FailureKind::kRefused, fmt::format("{}{}{}", to_string(who), run_keys::kIsRevoked, revoked->value),
                 true};
}

void StoreService::note(Client& client, AuditEvent event) {
  constexpr std::size_t kMostRemembered = 256;
  if (client.told.size() == kMostRemembered) client.told.clear();
  if (client.told.insert(event.kind + event.what).second) events_.push_back(std::move(event));
}

StoreService::Reply StoreService::reply(const Caller& caller, Hello& hello) {
  if (hello.version != kProtocolVersion)
    return failed(FailureKind::kMismatch,
                  fmt::format("the store uses protocol version {}, but the client uses version {}", kProtocolVersion,
                              hello.version));
  caller.client.is_greeted = true;
  return Welcome{kProtocolVersion, store_};
}

StoreService::Reply StoreService::reply(const Caller&, Ping&) {
  return Done{};
}

StoreService::Reply StoreService::reply(const Caller& caller, Put& put) {
  if (const auto refusal = may_use(caller.client, put.lease)) return failed(*refusal);
  const auto written = machine_.put(put.key, put.value, put.lease);
  if (!written) return failed(written.failure());
  end_leases_if_revocation(put.key);
  return Written{written.value()};
}

StoreService::Reply StoreService::reply(const Caller&, Get& get) {
  return Found{machine_.get(get.key)};
}

StoreService::Reply StoreService::reply(const Caller&, List& list) {
  StoreMachine::Keys keys = machine_.list(list.prefix);
  if (keys.has_more) return Page{machine_.revision(), {}, std::move(keys.entries), true};
  return Listed{machine_.revision(), std::move(keys.entries)};
}

StoreService::Reply StoreService::reply(const Caller&, ListMore& more) {
  auto changes = machine_.changes(more.prefix, more.revision, page_bytes_, more.last_key);
  if (!changes) return failed(FailureKind::kConflict, "the keys are changing too fast to be listed");
  if (changes->through < machine_.revision()) return Page{changes->through, std::move(changes->events), {}, true};
  StoreMachine::Keys keys = machine_.list(more.prefix, more.last_key);
  return Page{machine_.revision(), std::move(changes->events), std::move(keys.entries), keys.has_more};
}

StoreService::Reply StoreService::reply(const Caller& caller, Swap& swap) {
  if (const auto refusal = may_use(caller.client, swap.lease)) return failed(*refusal);
  auto outcome = machine_.compare_and_swap(swap.key, swap.expected, swap.value, swap.lease);
  if (!outcome) return failed(outcome.failure());
  SwapOutcome& found = outcome.value();
  if (found.swapped) end_leases_if_revocation(swap.key);
  return Swapped{found.swapped, found.revision, std::move(found.present)};
}

StoreService::Reply StoreService::reply(const Caller&, Erase& erase) {
  return Erased{machine_.erase(erase.key)};
}

StoreService::Reply StoreService::reply(const Caller& caller, Grant& grant) {
  if (grant.time_to_live_ms == 0 || grant.time_to_live_ms > kLongestLeaseMs)
    return failed(FailureKind::kRefused, fmt::format("invalid lease duration of {} ms", grant.time_to_live_ms));
  const auto lease = machine_.grant(StoreTime(grant.time_to_live_ms));
  if (!lease) return failed(lease.failure());
  lease_owners_[lease.value()] = caller.client.identity;
  return Granted{lease.value()};
}

StoreService::Reply StoreService::reply(const Caller& caller, KeepAlive& keep_alive) {
  if (const auto refusal = may_use(caller.client, keep_alive.lease)) return failed(*refusal);
  const auto left = machine_.keep_alive(keep_alive.lease);
  if (!left) return failed(left.failure());
  return Kept{static_cast<std::uint64_t>(left.value().count())};
}

StoreService::Reply StoreService::reply(const Caller& caller, Revoke& revoke) {
  if (const auto refusal = may_use(caller.client, revoke.lease)) return failed(*refusal);
  machine_.revoke(revoke.lease);
  return Done{};
}

bool StoreService::is_falling_behind(Revision after) const {
  return after < machine_.revision() && machine_.revision() - after > machine_.reach() / 2;
}

StoreService::Reply StoreService::changes_of(const WaitingPoll& poll, Revision checked) const {
  auto changes = machine_.changes(poll.prefix, std::max(poll.after, checked), page_bytes_);
  if (!changes) {
    StoreMachine::Keys keys = machine_.list(poll.prefix);
    if (keys.has_more) return Page{machine_.revision(), {}, std::move(keys.entries), true};
    return make_watch_reset({machine_.revision(), std::move(keys.entries)});
  }
  // Without events too, before the history has moved past the revision that a new connection would ask from.
  if (changes->events.empty() && !is_falling_behind(poll.after)) return std::nullopt;
  return Changed{false, changes->through, std::move(changes->events)};
}

StoreService::Reply StoreService::reply(const Caller& caller, Poll& poll) {
  WaitingPoll waiting{caller.id, caller.request, std::move(poll.prefix), poll.after};
  if (auto changed = changes_of(waiting, 0)) return changed;
  if (caller.client.polls.size() >= kMaxWaiting)
    return failed(FailureKind::kRefused, "the client has too many pending requests");
  const PollId id = ++last_poll_;
  caller.client.polls.insert(id);
  polls_by_prefix_[waiting.prefix].insert(id);
  polls_by_revision_.emplace(waiting.after, id);
  polls_.emplace(id, std::move(waiting));
  return std::nullopt;
}

void StoreService::forget_poll(PollId id) {
  const auto node = polls_.extract(id);
  const WaitingPoll& poll = node.mapped();
  clients_.at(poll.client).polls.erase(id);
  const auto alike = polls_by_prefix_.find(poll.prefix);
  alike->second.erase(id);
  if (alike->second.empty()) polls_by_prefix_.erase(alike);
  polls_by_revision_.erase({poll.after, id});
}

StoreService::Reply StoreService::reply(const Caller& caller, Cancel& cancel) {
  const std::set<PollId>& polls = caller.client.polls;
  const auto found = std::ranges::find(polls, cancel.request, [&](PollId id) { return polls_.at(id).request; });
  if (found != polls.end()) forget_poll(*found);
  return Done{};
}

StoreService::Reply StoreService::reply(const Caller&, Reserved&) {
  return failed(FailureKind::kRefused, "unknown request");
}

StoreService::Reply StoreService::answer(ClientId id, Request& request) {
  Client& client = clients_.at(id);
  const std::optional<StoreAccess> access = required_access(client.identity, request.body);
  std::string why;
  if (client.identity.job != job_) {
    why = fmt::format("this store belongs to job '{}' and does not accept {}", job_, to_uri(client.identity));
  } else if (!client.is_greeted && !std::holds_alternative<Hello>(request.body)) {
    why = fmt::format("{} sent a request before the handshake", to_string(client.identity));
  }
  std::optional<Failure> refusal = access ? objection(client.identity, *access) : std::nullopt;
  if (!why.empty()) refusal = Failure{FailureKind::kRefused, why};
  const auto serve = [&](auto& one) { return reply(Caller{id, request.id, client}, one); };
  Reply body = refusal ? failed(*refusal) : std::visit(serve, request.body);
  const auto* const failure = body ? std::get_if<Failed>(&*body) : nullptr;
  if (failure != nullptr && failure->kind == FailureKind::kRefused) {
    note(client, {"refused", "the store", failure->message});
  } else if (access && client.identity.role == Role::kOperator) {
    note(client, {access->is_read() ? "read" : "request", to_string(client.identity), describe(*access)});
  }
  return body;
}

std::set<StoreService::PollId> StoreService::polls_concerned() const {
  std::set<PollId> concerned;
  if (polls_.empty() || served_ == machine_.revision()) return concerned;
  const auto changes = machine_.changes("", served_, std::numeric_limits<std::size_t>::max());
  for (const auto& [after, id] : polls_by_revision_) {
    if (changes && !is_falling_behind(after)) break;
    concerned.insert(id);
  }
  if (!changes) return concerned;
  for (const StoreEvent& event : changes->events) {
    const std::string_view key = event.entry.key;
    for (std::size_t size = 0; size <= key.size(); ++size) {
      const auto found = polls_by_prefix_.find(key.substr(0, size));
      if (found != polls_by_prefix_.end()) concerned.insert(found->second.begin(), found->second.end());
    }
  }
  return concerned;
}

void StoreService::serve_waiting(std::vector<Outgoing>& out) {
  for (const PollId id : polls_concerned()) {
    const WaitingPoll& poll = polls_.at(id);
    Client& client = clients_.at(poll.client);
    const auto refusal = objection(client.identity, required_read_access(poll.prefix));
    if (refusal) note(client, {"refused", "the store", refusal->message});
    Reply body = refusal ? failed(*refusal) : changes_of(poll, served_);
    if (!body) continue;
    out.push_back({poll.client, {poll.request, std::move(*body)}});
    forget_poll(id);
  }
  served_ = machine_.revision();
}

}  // namespace concerto::embedded
