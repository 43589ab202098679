// See host_communicator.hpp.
#include "comm/collectives/host_communicator.hpp"

#include <algorithm>
#include <chrono>
#include <cstring>
#include <ranges>

#include <fmt/format.h>

#include "base/check.hpp"
#include "comm/threads.hpp"

namespace concerto {

HostCommunicator::HostCommunicator(Rank rank, Rank size, const CommLimits& limits, const Formation& formation)
    : rank_(rank), size_(size), book_(limits, formation) {
  CONCERTO_CHECK(rank < size, "a rank outside its group");
  for (Rank peer = 0; peer < size; ++peer) peers_.emplace_back(book_, rank, peer);
}

HostCommunicator::~HostCommunicator() {
  if (book_.has_pending()) abort("the communicator was destroyed with operations pending");
  close_transport();
  if (thread_.joinable()) thread_.join();
}

void HostCommunicator::attach(std::string_view name, std::unique_ptr<Transport> transport) {
  const Lock lock(mutex_);
  name_ = name;
  transport_ = std::move(transport);
  thread_ = start_thread([this] { run(); });
}

OperationHandle HostCommunicator::start(const OperationTag& tag,
                                        const std::function<void(const Record&)>& start_parts) {
  const Record record = book_.open(tag);
  Lock lock(mutex_);
  if (book_.failed()) return record;
  start_parts(Record(record.get(), [this, record](OperationRecord*) {
    if (!book_.failed()) finished_.push_back(record);
  }));
  flush(lock);
  return record;
}

/// Even if the pieces are empty, each worker sends a header to its successor. If any two workers disagree on the tag,
/// then so do two neighbors, and one of them notices.
OperationHandle HostCommunicator::exchange(const OperationTag& tag, const Pieces& pieces) {
  CONCERTO_CHECK(pieces.to.size() == size_ && pieces.from.size() == size_, "an exchange needs pieces for each worker");
  const std::span<const std::byte> own = pieces.to[rank_];
  const std::span<std::byte> own_place = pieces.from[rank_];
  CONCERTO_CHECK(own.size() == own_place.size(), "a worker's piece for itself has two sizes");
  if (!own.empty() && own.data() != own_place.data()) std::memmove(own_place.data(), own.data(), own.size());
  const bool is_barrier = tag.kind == OperationKind::kBarrier;
  return start(tag, [&](const Record& record) {
    ++rounds_;
    // Each worker begins with its successor, so that they do not all send to the same peer at first.
    for (Rank distance = 1; distance < size_; ++distance) {
      const Rank peer = (rank_ + distance) % size_;
      const OperationHeader header{tag, OperationRole::kRound, rounds_, pieces.to[peer].size(),
                                   pieces.from[peer].size()};
      peers_[peer].start({record, header, pieces.to[peer], pieces.from[peer]}, is_barrier || distance == 1,
                         is_barrier || distance == size_ - 1);
      release(peer);
    }
  });
}

OperationHandle HostCommunicator::transfer(const OperationTag& tag, OperationRole role, Rank peer,
                                           std::span<const std::byte> to, std::span<std::byte> from) {
  CONCERTO_CHECK(peer < size_ && peer != rank_, "a transfer needs another worker of the group");
  const OperationHeader header{tag.as(OperationKind::kTransfer), role, 0, to.size(), from.size()};
  return start(header.tag, [&](const Record& record) {
    peers_[peer].start({record, header, to, from}, true, true);
    release(peer);
  });
}

OperationHandle HostCommunicator::send(const OperationTag& tag, Rank to, std::span<const std::byte> buffer) {
  return transfer(tag, OperationRole::kSender, to, buffer, {});
}

OperationHandle HostCommunicator::receive(const OperationTag& tag, Rank from, std::span<std::byte> buffer) {
  return transfer(tag, OperationRole::kReceiver, from, {}, buffer);
}

void HostCommunicator::post(std::vector<Letter> letters) {
  Lock lock(mutex_);
  for (const Letter& letter : letters) {
    peers_.at(letter.peer).post(letter);
    release(letter.peer);
  }
  flush(lock);
}

std::vector<Letter> HostCommunicator::take_letters() {
  const Lock lock(mutex_);
  std::vector<Letter> letters;
  for (PeerQueues& peer : peers_) peer.take_letters(letters);
  return letters;
}

void HostCommunicator::on_letter(std::function<void()> notify) {
  const Lock lock(mutex_);
  on_letter_ = std::move(notify);
}

std::optional<Rank> HostCommunicator::lost_peer() {
  const Lock lock(mutex_);
  if (book_.failed() && size_ > 1) return (rank_ + 1) % size_;
  return lost_.empty() ? std::nullopt : std::optional(lost_.begin()->first);
}

void HostCommunicator::release(Rank peer) {
  if (!is_closed_ && !lost_.contains(peer)) peers_[peer].release(released_);
}

void HostCommunicator::flush(Lock& lock) {
  // The transport is called without the lock, so one thread at a time sends the messages of all, to keep their order.
  if (!std::exchange(is_flushing_, true)) {
    while (!released_.empty()) {
      std::vector<TransportMessage> messages = std::exchange(released_, {});
      book_.count_messages(messages.size());
      lock.unlock();
      transport_->send(std::move(messages));
      lock.lock();
    }
    is_flushing_ = false;
  }
  const bool has_news = !finished_.empty() || !lost_.empty() || book_.failed() || is_closed_;
  lock.unlock();
  if (has_news) changed_.notify_all();
}

std::span<std::byte> HostCommunicator::place_for(Rank peer, MessageKind kind, std::size_t bytes) {
  Lock lock(mutex_);
  const std::span<std::byte> place = peers_[peer].place_for(kind, bytes);
  if (place.empty()) flush(lock);
  return place;
}

void HostCommunicator::on_received(Rank peer, MessageKind kind) {
  Lock lock(mutex_);
  const bool had_letters = peers_[peer].has_letters();
  peers_[peer].on_received(kind);
  if (!had_letters && peers_[peer].has_letters()) on_letter_();
  release(peer);
  flush(lock);
}

void HostCommunicator::on_sent(Rank peer) {
  Lock lock(mutex_);
  peers_[peer].on_sent();
  release(peer);
  flush(lock);
}

void HostCommunicator::on_lost(Rank peer, const std::string& why) {
  Lock lock(mutex_);
  if (lost_.try_emplace(peer, why).second) on_letter_();
  flush(lock);
}

void HostCommunicator::run() {
  for (Lock lock(mutex_);;) {
    if (!finished_.empty()) {
      const std::vector<Record> finished = std::exchange(finished_, {});
      lock.unlock();
      for (const Record& record : finished) book_.complete(record);
      lock.lock();
    } else if (book_.failed() || is_closed_) {
      break;
    } else if (missed_peer()) {
      fail_for_lost_peer(lock);
    } else {
      changed_.wait_until(lock, book_.expire([this](const Record& record) { return awaited_by(record); }));
    }
  }
  await_headers_after_mismatch();
  close_transport();
  if (book_.failed()) book_.drop_all();
}

/// The peer learns of a disagreement from this worker's header, and closing discards what has not been written.
void HostCommunicator::await_headers_after_mismatch() {
  const std::optional<CommFailure> failure = book_.failure();
  if (!failure || failure->failure.kind != FailureKind::kMismatch) return;
  const auto is_untold = [this](Rank peer) { return !lost_.contains(peer) && peers_[peer].has_unsent_header(); };
  Lock lock(mutex_);
  changed_.wait_for(lock, std::chrono::seconds(2),
                    [&] { return is_closed_ || std::ranges::none_of(std::views::iota(Rank{0}, size_), is_untold); });
}

std::vector<Rank> HostCommunicator::awaited_by(const Record& record) const {
  std::vector<Rank> awaited;
  for (Rank peer = 0; peer < size_; ++peer) {
    if (std::ranges::contains(peers_[peer].waiting(), record)) awaited.push_back(peer);
  }
  return awaited;
}

std::optional<Rank> HostCommunicator::missed_peer() const {
  for (const Rank peer : lost_ | std::views::keys) {
    if (!peers_[peer].waiting().empty()) return peer;
  }
  return std::nullopt;
}

/// A worker that fails ends its connections, which makes others fail. The first loss that is reported here may
/// therefore be a consequence of one that is reported a moment later, and all of them are suspects.
void HostCommunicator::fail_for_lost_peer(Lock& lock) {
  constexpr std::chrono::milliseconds kTogether{50};
  const Rank peer = missed_peer().value_or(kNoRank);
  changed_.wait_for(lock, kTogether, [&] { return lost_.size() + 1 == size_ || book_.failed(); });
  const std::vector<Record> waiting = peers_[peer].waiting();
  if (waiting.empty()) return;
  std::vector<Rank> suspects{peer};
  std::ranges::remove_copy(lost_ | std::views::keys, std::back_inserter(suspects), peer);
  book_.fail(waiting.front()->tag(), FailureKind::kLost,
             fmt::format("the connection to rank {} was closed: {}", rank_at(peer), lost_[peer]), std::move(suspects));
}

void HostCommunicator::abort(std::string_view reason) noexcept {
  book_.fail({{FailureKind::kAborted, std::string(reason)}});
  await_headers_after_mismatch();
  close_transport();
}

void HostCommunicator::close_transport() noexcept {
  std::call_once(closing_, [this] {
    Lock lock(mutex_);
    is_closed_ = true;
    changed_.wait(lock, [this] { return !is_flushing_; });
    lock.unlock();
    if (transport_) transport_->close();
    changed_.notify_all();
  });
}

}  // namespace concerto
