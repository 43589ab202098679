// Operations become turns of NCCL or transfers between hosts; the first failure gives both up.
#include "comm/nccl/nccl_communicator.hpp"

#include <algorithm>
#include <future>
#include <iterator>
#include <stdexcept>
#include <stop_token>
#include <string>

#include <fmt/format.h>

#include "base/check.hpp"
#include "comm/threads.hpp"

namespace concerto {
namespace {

/// How often NCCL is asked how it is: with work under way, and without.
constexpr std::chrono::microseconds kBusyPause{100};
constexpr std::chrono::milliseconds kIdlePause{100};

}  // namespace

NcclCommunicator::NcclCommunicator(NcclLibrary library, std::shared_ptr<NcclDevice> device,
                                   std::unique_ptr<Communicator> hosts, const nccl::UniqueId& id,
                                   const NcclOptions& options, const CommLimits& limits)
    : library_(std::move(library)),
      device_(std::move(device)),
      rank_(hosts->rank()),
      size_(hosts->size()),
      options_(options),
      book_(limits, options.formation),
      hosts_(std::move(hosts)),
      lane_(library_.api(), *device_, rank_, book_, limits.operation) {
  hosts_->on_change([this] { ring(); });
  thread_ = start_thread([this, id] {
    lane_.connect(id, size_);
    run();
  });
}

NcclCommunicator::~NcclCommunicator() {
  if (book_.has_pending()) abort("the communicator was destroyed with operations pending");
  {
    const std::lock_guard lock(mutex_);
    is_stopping_ = is_rung_ = true;
    changed_.notify_all();
  }
  thread_.join();
}

Result<void> NcclCommunicator::await_connected(Deadline deadline) {
  {
    const std::stop_callback call_off(options_.formation.stop, [this] {
      book_.fail({called_off()});
      ring();
    });
    std::unique_lock lock(mutex_);
    changed_.wait_until(lock, deadline, [&] { return is_connected_ || is_ended_; });
    if (is_connected_) return {};
  }
  book_.fail({{FailureKind::kTimeout, "timed out connecting the GPUs of the workers"}});
  abort("not connected");
  return book_.failure()->failure;
}

void NcclCommunicator::ring() {
  const std::lock_guard lock(mutex_);
  is_rung_ = true;
  changed_.notify_all();
}

void NcclCommunicator::run() {
  for (;;) {
    const bool is_stopping = take_arrivals();
    if (is_stopping && !book_.failed()) finish();
    const std::optional<CommFailure> of_hosts = hosts_->failure();  // What they finished before it still counts.
    complete_on_hosts();
    const bool is_busy = lane_.poll();
    if (of_hosts) book_.fail(*of_hosts);
    book_.expire([](const Record&) { return std::vector<Rank>(); });
    if (book_.failed()) give_up();
    std::unique_lock lock(mutex_);
    if (is_stopping && (is_ended_ || lane_.is_finished())) return;
    if (!is_connected_ && !is_ended_ && lane_.is_idle()) {
      is_connected_ = true;
      changed_.notify_all();
    }
    changed_.wait_for(lock, is_busy ? kBusyPause : kIdlePause, [&] { return is_rung_; });
  }
}

/// True: the communicator is to end.
bool NcclCommunicator::take_arrivals() {
  const std::scoped_lock lock(mutex_);
  for (NcclTurn& turn : std::exchange(arrivals_, {})) lane_.push(std::move(turn));
  is_rung_ = false;
  return is_stopping_;
}

/// Transfers with one worker end in order, so they are looked at from the last to the first and completed forward.
void NcclCommunicator::complete_on_hosts() {
  std::deque<HostOperation> done;
  std::unique_lock lock(mutex_);
  for (auto at = std::ssize(on_hosts_); at-- > 0;) {
    const auto operation = on_hosts_.begin() + at;
    if (operation->of_hosts->state() != OperationState::kDone) continue;
    done.push_front(std::move(*operation));
    on_hosts_.erase(operation);
  }
  lock.unlock();
  for (const HostOperation& operation : done) {
    book_.count_bytes(*operation.record, operation.sent, operation.received);
    book_.complete(operation.record);
  }
}

void NcclCommunicator::finish() {
  const Deadline now = std::chrono::steady_clock::now();
  if (finish_deadline_ && now >= *finish_deadline_) {
    book_.fail({{FailureKind::kAborted, "NCCL timed out finalizing a communicator"}});
  } else if (lane_.is_idle()) {
    finish_deadline_ = now + options_.finish_limit;
    lane_.finish();
  }
}

void NcclCommunicator::abort(std::string_view reason) noexcept {
  book_.fail({{FailureKind::kAborted, std::string(reason)}});
  if (std::this_thread::get_id() == thread_.get_id())
    return give_up();  // told of a change, who called asks for the end
  ring();
  std::unique_lock lock(mutex_);
  if (changed_.wait_for(lock, options_.abort_limit, [&] { return is_ended_; })) return;
  lock.unlock();
  tell_of_hung_abort();  // the thread may be held in another call, and no abort is allowed beside that
  lock.lock();
  changed_.wait(lock, [&] { return is_ended_; });
}

/// The hosts first, by which the other ranks learn of it and abort too, as NCCL asks of all. Then NCCL, so that the
/// device stops using buffers; then the operations are told.
void NcclCommunicator::give_up() noexcept {
  hosts_->abort(book_.failure()->failure.message);
  if (const nccl::Comm comm = lane_.release(); comm != nullptr && !abort_in_time(comm)) tell_of_hung_abort();
  lane_.drain(options_.abort_limit / 2);
  {
    const std::lock_guard lock(mutex_);
    is_ended_ = true;
    changed_.notify_all();
  }
  book_.drop_all();
}

/// In a thread of its own, which is left behind where NCCL does not come back. False then. The only other thread that
/// calls NCCL waits here meanwhile.
bool NcclCommunicator::abort_in_time(nccl::Comm comm) const {
  const auto aborted = std::make_shared<std::promise<void>>();
  const std::future<void> done = aborted->get_future();
  std::thread aborting = start_thread([aborted, comm, device = device_, comm_abort = library_.api().comm_abort] {
    try {
      device->make_current();
    } catch (const std::runtime_error&) {  // NOLINT(bugprone-empty-catch): a broken device is given up all the same
    }
    (void)comm_abort(comm);
    aborted->set_value();
  });
  const bool is_in_time = done.wait_for(options_.abort_limit) == std::future_status::ready;
  is_in_time ? aborting.join() : aborting.detach();
  return is_in_time;
}

void NcclCommunicator::tell_of_hung_abort() noexcept {
  std::call_once(hung_abort_, [&] {
    const std::string what = fmt::format("NCCL did not abort a communicator within {} ms of this failure: {}",
                                         options_.abort_limit.count(), book_.failure()->failure.message);
    CONCERTO_CHECK(options_.on_hung_abort, what.c_str());
    options_.on_hung_abort(what);
  });
}

CommCounters NcclCommunicator::counters() const noexcept {
  CommCounters counters = book_.counters();
  counters.messages_sent = hosts_->counters().messages_sent;
  return counters;
}

OperationHandle NcclCommunicator::start_on_hosts(const OperationTag& tag, std::uint64_t sent, std::uint64_t received,
                                                 const std::function<OperationHandle()>& start) {
  const Record record = book_.open(tag);
  if (record->state() != OperationState::kPending) return record;
  HostOperation operation{record, start(), sent, received};
  std::unique_lock lock(mutex_);
  on_hosts_.push_back(std::move(operation));
  lock.unlock();
  ring();
  return record;
}

OperationHandle NcclCommunicator::exchange(const OperationTag& tag, const Pieces& pieces) {
  std::uint64_t sent = 0;
  std::uint64_t received = 0;
  for (Rank peer = 0; peer < size_; ++peer) {
    if (peer == rank_) continue;
    sent += pieces.to.at(peer).size();
    received += pieces.from.at(peer).size();
  }
  return start_on_hosts(tag, sent, received, [&] { return hosts_->exchange(tag, pieces); });
}

OperationHandle NcclCommunicator::send(const OperationTag& tag, Rank to, std::span<const std::byte> buffer) {
  return start_on_hosts(tag.as(OperationKind::kTransfer), buffer.size(), 0,
                        [&] { return hosts_->send(tag, to, buffer); });
}

OperationHandle NcclCommunicator::receive(const OperationTag& tag, Rank from, std::span<std::byte> buffer) {
  return start_on_hosts(tag.as(OperationKind::kTransfer), 0, buffer.size(),
                        [&] { return hosts_->receive(tag, from, buffer); });
}

void NcclCommunicator::queue(NcclTurn turn) {
  const std::scoped_lock lock(mutex_);
  arrivals_.push_back(std::move(turn));
  is_rung_ = true;
  changed_.notify_all();
}

OperationHandle NcclCommunicator::agree_on_rounds(const OperationTag& tag, std::uint32_t rounds,
                                                  std::span<const std::uint64_t> digests) {
  const Record record = book_.open(tag.as(OperationKind::kAgreement));
  announced_rounds_ = rounds;
  queue({.record = record, .agreement = std::make_unique<RoundAgreement>(*hosts_, record->tag(), rounds, digests)});
  return record;
}

OperationHandle NcclCommunicator::exchange_in_place(const OperationTag& tag, const Pieces& pieces, StreamOrder order) {
  CONCERTO_CHECK(pieces.to.size() == size_ && pieces.from.size() == size_, "an exchange needs pieces for each worker");
  CONCERTO_CHECK(pieces.to[rank_].size() == pieces.from[rank_].size(), "a worker's piece for itself has two sizes");
  const Record record = book_.open(tag.as(OperationKind::kInPlace));
  NcclTurn turn{record, order, pieces};
  if (announced_rounds_ > 0) {
    --announced_rounds_;
  } else {
    std::vector<std::uint64_t> sizes;
    for (Rank peer = 0; peer < size_; ++peer)
      sizes.insert(sizes.end(), {pieces.to[peer].size(), pieces.from[peer].size()});
    turn.agreement = std::make_unique<RoundAgreement>(*hosts_, record->tag(), 1, sizes);
  }
  queue(std::move(turn));
  return record;
}

}  // namespace concerto
