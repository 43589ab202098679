// Calls over a connection that may be lost at any time.
#include "comm/embedded/store_client.hpp"

#include <algorithm>

#include <fmt/format.h>

#include "base/check.hpp"
#include "comm/embedded/paged_listing.hpp"

namespace concerto::embedded {
namespace {

/// Between attempts to connect, growing.
constexpr std::chrono::milliseconds kShortestPause{20};
constexpr std::chrono::milliseconds kLongestPause{500};

}  // namespace

StoreClient::StoreClient(Network& network, std::string address, Identity server, const StoreLimits& limits)
    : network_(network), address_(std::move(address)), server_(std::move(server)), limits_(limits) {
  CONCERTO_CHECK(limits_.idle > std::chrono::milliseconds{0}, "a connection needs some time to answer");
}

// ---- Connecting -----------------------------------------------------------------------------------------------------

ChannelEvents StoreClient::events_of(Generation generation) {
  // Weak: callbacks may come after the client is gone.
  return {[client = weak_from_this(), generation](Channel&, const Message& message) {
            if (const auto here = client.lock()) here->receive(generation, message);
          },
          [client = weak_from_this(), generation](Channel&, const Failure&) {
            if (const auto here = client.lock()) here->lose(generation);
          }};
}

Failure StoreClient::unreachable(const Failure& last) const {
  return {FailureKind::kUnreachable, fmt::format("timed out connecting to the embedded store at {}{}{}", address_,
                                                 last.message.empty() ? "" : ": ", last.message)};
}

Result<StoreClient::Generation> StoreClient::connected(Lock& lock, const StoreDeadline& deadline) {
  auto pause = kShortestPause;
  while (true) {
    if (gone_) return *gone_;
    if (channel_) return generation_;
    if (is_connecting_) {
      if (deadline.has_passed()) return unreachable(last_failure_);
      changed_.wait_until(lock, deadline.at());
      continue;
    }
    is_connecting_ = true;
    Result<Generation> made = connect_once(lock, deadline);
    is_connecting_ = false;
    changed_.notify_all();
    if (made || gone_) continue;
    last_failure_ = made.failure();
    // A certificate that is refused now is refused in a second, and so is a version.
    if (last_failure_.kind == FailureKind::kRefused || last_failure_.kind == FailureKind::kMismatch)
      return last_failure_;
    if (deadline.has_passed()) return unreachable(last_failure_);
    changed_.wait_until(lock, deadline.within(pause));
    pause = std::min(2 * pause, kLongestPause);
  }
}

Result<std::shared_ptr<Channel>> StoreClient::dial(Lock& lock, Generation generation, const StoreDeadline& deadline) {
  using Dialled = Result<std::shared_ptr<Channel>>;
  // A channel that comes when nobody waits for it any more ends with this.
  const auto outcome = std::make_shared<std::optional<Dialled>>();
  const auto planned = deadline.at();
  const auto limit = deadline.left();
  lock.unlock();
  network_.start_connect(address_, server_, events_of(generation), limit,
                         [client = weak_from_this(), outcome](Dialled dialled) {
                           const auto here = client.lock();
                           if (!here) return;
                           const std::lock_guard guard(here->mutex_);
                           outcome->emplace(std::move(dialled));
                           here->changed_.notify_all();
                         });
  lock.lock();
  while (!*outcome && !gone_) {
    // The network keeps to the limit that it was given, and says better what was missing.
    if (deadline.at() >= planned) {
      changed_.wait(lock);
    } else if (changed_.wait_until(lock, deadline.at()) == std::cv_status::timeout) {
      break;
    }
  }
  if (*outcome) return std::move(**outcome);
  return Failure{FailureKind::kTimeout, "the connection attempt was abandoned"};
}

Result<StoreClient::Generation> StoreClient::connect_once(Lock& lock, const StoreDeadline& deadline) {
  const Generation generation = ++last_generation_;
  auto channel = dial(lock, generation, deadline);
  if (!channel) return channel.failure();
  const Result<void> greeted = greet(lock, channel.value(), generation, deadline);
  if (!greeted || gone_) {
    lock.unlock();
    channel.value()->close();
    lock.lock();
    return gone_ ? *gone_ : greeted.failure();
  }
  channel_ = channel.value();
  generation_ = generation;
  last_received_ = Clock::now();
  return generation;
}

Result<void> StoreClient::greet(Lock& lock, const std::shared_ptr<Channel>& channel, Generation generation,
                                const StoreDeadline& deadline) {
  const std::uint64_t id = ++last_id_;
  if (!send(lock, channel, generation, id, Hello{})) return Failure{FailureKind::kLost, "the connection was lost"};
  // A server that takes connections and says nothing is left for a new attempt, long before a patient caller gives up.
  const Waited waited = wait_for(lock, id, deadline, Clock::now() + limits_.idle);
  if (waited != Waited::kAnswered) {
    pending_.erase(id);
    if (waited == Waited::kTimeout) return Failure{FailureKind::kTimeout, "connected, but the handshake timed out"};
    return Failure{FailureKind::kLost, "the connection was lost during the handshake"};
  }
  const AnswerBody body = take(id);
  if (const auto* failed = std::get_if<Failed>(&body))
    return Failure{failed->kind, failed->message, failed->is_revoked};
  const auto* welcome = std::get_if<Welcome>(&body);
  if (welcome == nullptr) return Failure{FailureKind::kMismatch, "the server is not an embedded store"};
  if (store_.empty()) store_ = welcome->store;
  if (store_ != welcome->store)
    gone_ = Failure{
        FailureKind::kLost,
        fmt::format("the embedded store at {} was replaced by a new instance, and its contents are lost", address_)};
  return {};
}

// ---- Sending and waiting --------------------------------------------------------------------------------------------

bool StoreClient::send(Lock& lock, std::shared_ptr<Channel> channel, Generation generation, std::uint64_t id,
                       const RequestBody& body) {
  pending_[id].generation = generation;
  lock.unlock();
  const Result<void> sent = channel->send(encode(Request{id, body}));
  // The connection may have ended before it was known here as the present one.
  if (!sent && sent.failure().kind == FailureKind::kLost) lose(generation);
  lock.lock();
  if (!sent) pending_.erase(id);
  return sent.ok();
}

StoreClient::Waited StoreClient::wait_for(Lock& lock, std::uint64_t id, const StoreDeadline& deadline,
                                          Clock::time_point latest) {
  const auto began = Clock::now();
  while (true) {
    const auto found = pending_.find(id);
    CONCERTO_CHECK(found != pending_.end(), "waiting for an answer that nobody asked for");
    if (found->second.body) return Waited::kAnswered;
    if (found->second.is_lost || gone_) return Waited::kLost;
    const auto now = Clock::now();
    if (now >= std::min(deadline.at(), latest)) return Waited::kTimeout;
    changed_.wait_until(lock, std::min(deadline.within(limits_.idle / 4), latest));
    check_connection(lock, began);
  }
}

void StoreClient::check_connection(Lock& lock, Clock::time_point began) {
  if (!channel_) return;
  const auto now = Clock::now();
  const auto silent = now - std::max(last_received_, began);
  if (silent >= limits_.idle) {
    drop(lock, generation_);
  } else if (silent >= limits_.idle / 2 && now - last_ping_ >= limits_.idle / 2) {
    last_ping_ = now;
    const auto channel = channel_;
    const Request ping{++last_id_, Ping{}};  // nobody waits for its answer: that something comes is enough
    lock.unlock();
    if (!channel->send(encode(ping))) channel->close();
    lock.lock();
  }
}

AnswerBody StoreClient::take(std::uint64_t id) {
  auto node = pending_.extract(id);
  return std::move(*node.mapped().body);
}

Result<AnswerBody> StoreClient::call(const RequestBody& body, const StoreDeadline& deadline, Repeat repeat,
                                     const std::string& what) {
  Lock lock(mutex_);
  while (true) {
    const Result<Generation> generation = connected(lock, deadline);
    if (!generation)
      return Failure{generation.failure().kind, fmt::format("{}: {}", what, generation.failure().message)};
    const std::uint64_t id = ++last_id_;
    const auto began = Clock::now();
    if (!send(lock, channel_, generation.value(), id, body)) {
      // Lost, or its queue is full: the latter passes, or the time does.
      if (deadline.has_passed())
        return Failure{FailureKind::kTimeout, fmt::format("{}: timed out sending the request to {}", what, address_)};
      changed_.wait_until(lock, deadline.within(kShortestPause));
      continue;
    }
    const Waited waited = wait_for(lock, id, deadline);
    if (waited == Waited::kAnswered) {
      AnswerBody answer = take(id);
      const auto* failed = std::get_if<Failed>(&answer);
      if (failed != nullptr)
        return Failure{failed->kind, fmt::format("{}: {}", what, failed->message), failed->is_revoked};
      return answer;
    }
    pending_.erase(id);
    if (gone_) return Failure{gone_->kind, fmt::format("{}: {}", what, gone_->message), gone_->is_revoked};
    if (waited == Waited::kTimeout) {
      // The next call had better not wait for the same silence.
      if (last_received_ < began) drop(lock, generation.value());
      return Failure{FailureKind::kTimeout,
                     fmt::format("{}: timed out waiting for a response from the embedded store at {}", what, address_)};
    }
    if (repeat == Repeat::kNever)
      return Failure{FailureKind::kLost,
                     fmt::format("{}: the connection to the embedded store at {} was lost before the response arrived",
                                 what, address_)};
  }
}

Result<Store::Listing> StoreClient::list(const std::string& prefix, std::optional<Page> first,
                                         const std::atomic<bool>* is_interrupted) {
  constexpr int kMostBeginnings = 8;
  const std::string what = fmt::format("list '{}'", prefix);
  PagedListing listing(prefix);
  if (first) listing.add(std::move(*first));
  for (int beginnings = 1; !listing.is_complete();) {
    auto answer = call(listing.request(), StoreDeadline(call_limit_, is_interrupted), Repeat::kSafe, what);
    if (!answer) {
      if (answer.failure().kind != FailureKind::kConflict) return answer.failure();
      if (++beginnings > kMostBeginnings) return Failure{FailureKind::kTimeout, answer.failure().message};
      listing = PagedListing(prefix);
    } else if (auto* whole = std::get_if<Listed>(&answer.value())) {
      return Store::Listing{whole->revision, std::move(whole->entries)};
    } else if (auto* page = std::get_if<Page>(&answer.value())) {
      listing.add(std::move(*page));
    } else {
      return Failure{FailureKind::kCorrupt, what + ": unexpected response from the store"};
    }
  }
  return std::move(listing).take();
}

Result<std::optional<Changed>> StoreClient::reset(Cursor& cursor, Page first) {
  auto listing = list(cursor.prefix, std::move(first), &cursor.is_interrupted);
  if (listing) {
    cursor.after = listing.value().revision;
    return std::optional(make_watch_reset(std::move(listing).value()));
  }
  const FailureKind kind = listing.failure().kind;
  if (kind != FailureKind::kTimeout && kind != FailureKind::kUnreachable) return listing.failure();
  cursor.is_interrupted = false;
  return std::optional<Changed>{};  // the next poll is reset again
}

Result<std::optional<Changed>> StoreClient::poll(Cursor& cursor, std::chrono::milliseconds limit) {
  const StoreDeadline deadline(limit, &cursor.is_interrupted);
  const auto nothing = [&] {
    cursor.is_interrupted = false;
    return std::optional<Changed>{};
  };
  Lock lock(mutex_);
  while (true) {
    if (gone_) return *gone_;
    if (cursor.is_interrupted) return nothing();
    if (cursor.request == 0) {
      const Result<Generation> generation = connected(lock, deadline);
      if (!generation) {
        if (generation.failure().kind == FailureKind::kUnreachable) return nothing();
        return generation.failure();
      }
      const std::uint64_t id = ++last_id_;
      if (send(lock, channel_, generation.value(), id, Poll{cursor.prefix, cursor.after})) {
        cursor.request = id;
      } else if (deadline.has_passed()) {
        return nothing();
      } else {
        changed_.wait_until(lock, deadline.within(kShortestPause));
        continue;
      }
    }
    const Waited waited = wait_for(lock, cursor.request, deadline);
    if (waited == Waited::kTimeout) return nothing();  // asked for still
    const std::uint64_t id = std::exchange(cursor.request, 0);
    if (waited == Waited::kLost) {
      pending_.erase(id);
      continue;
    }
    AnswerBody body = take(id);
    if (const auto* failed = std::get_if<Failed>(&body))
      return Failure{failed->kind, failed->message, failed->is_revoked};
    if (auto* page = std::get_if<Page>(&body)) {
      lock.unlock();
      return reset(cursor, std::move(*page));
    }
    auto* changed = std::get_if<Changed>(&body);
    if (changed == nullptr) return Failure{FailureKind::kCorrupt, "unexpected response from the store"};
    cursor.after = changed->through;
    if (changed->is_reset || !changed->events.empty()) return std::optional<Changed>(std::move(*changed));
  }
}

void StoreClient::limit_calls(std::chrono::milliseconds limit) noexcept {
  const Lock lock(mutex_);
  call_limit_.lower(limit);
  changed_.notify_all();
}

void StoreClient::interrupt(Cursor& cursor) noexcept {
  const Lock lock(mutex_);
  cursor.is_interrupted = true;
  changed_.notify_all();
}

void StoreClient::cancel(const Cursor& cursor) noexcept {
  Lock lock(mutex_);
  const auto found = pending_.find(cursor.request);
  if (found == pending_.end()) return;
  const bool is_under_way = !found->second.is_lost && !found->second.body && channel_;
  pending_.erase(found);
  if (!is_under_way) return;
  const auto channel = channel_;
  const Request request{++last_id_, Cancel{cursor.request}};
  lock.unlock();
  (void)channel->send(encode(request)).ok();  // if it is lost, so is what it cancels
}

// ---- What the network tells -----------------------------------------------------------------------------------------

void StoreClient::receive(Generation generation, const Message& message) {
  std::optional<Answer> answer = parse_answer(message);
  Lock lock(mutex_);
  if (!answer) {
    drop(lock, generation);
    return;
  }
  if (generation == generation_) last_received_ = Clock::now();
  const auto found = pending_.find(answer->id);
  if (found == pending_.end() || found->second.generation != generation) return;
  found->second.body = std::move(answer->body);
  changed_.notify_all();
}

void StoreClient::lose(Generation generation) {
  std::shared_ptr<Channel> ended;  // destroyed after the lock
  const std::lock_guard guard(mutex_);
  for (auto& [id, pending] : pending_) pending.is_lost |= pending.generation == generation && !pending.body;
  if (generation_ == generation) ended = std::move(channel_);
  channel_ = generation_ == generation ? nullptr : channel_;
  changed_.notify_all();
}

void StoreClient::drop(Lock& lock, Generation generation) {
  const auto channel = generation_ == generation ? channel_ : nullptr;
  lock.unlock();
  if (channel) channel->close();
  lose(generation);
  lock.lock();
}

void StoreClient::close() {
  std::shared_ptr<Channel> channel;
  {
    const std::lock_guard guard(mutex_);
    if (!gone_) gone_ = Failure{FailureKind::kAborted, fmt::format("the client for {} is closed", address_)};
    channel = std::move(channel_);
    channel_ = nullptr;
    changed_.notify_all();
  }
  if (channel) channel->close();
}

}  // namespace concerto::embedded
