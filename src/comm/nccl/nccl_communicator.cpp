// Operations become turns of NCCL or transfers between hosts; the first failure gives both up.
#include "comm/nccl/nccl_communicator.hpp"

#include <algorithm>
#include <future>
#include <limits>
#include <numeric>
#include <stdexcept>
#include <stop_token>
#include <string>

#include <fmt/format.h>

#include "base/check.hpp"
#include "comm/collectives/arguments.hpp"
#include "comm/threads.hpp"

namespace concerto {
namespace {

constexpr std::size_t kUncut = std::numeric_limits<std::size_t>::max();
/// How often NCCL is asked how it is: with work under way, and without.
constexpr std::chrono::microseconds kBusyPause{100};
constexpr std::chrono::milliseconds kIdlePause{100};

std::uint64_t sum_of(const std::vector<Transfer>& transfers) {
  return std::accumulate(transfers.begin(), transfers.end(), std::uint64_t{0},
                         [](std::uint64_t sum, const Transfer& one) { return sum + one.bytes; });
}

/// One call where every rank gives as much and in the order of ranks; else a broadcast of each run of bytes.
std::vector<NcclCall> all_gather_calls(Rank rank, Rank size, std::span<std::byte> buffer,
                                       std::span<const GatherBlock> blocks) {
  const auto shares = all_gather_shares(size, blocks, kUncut);
  const std::size_t share = buffer.size() / size;
  bool is_even = share * size == buffer.size() && share > 0;
  for (Rank owner = 0; owner < size && is_even; ++owner) {
    is_even = shares[owner].size() == 1 && shares[owner][0].offset == owner * share && shares[owner][0].bytes == share;
  }
  if (is_even) return {{NcclCall::Kind::kAllGather, 0, buffer.data() + rank * share, buffer.data(), share}};
  std::vector<NcclCall> calls;
  for (Rank owner = 0; owner < size; ++owner) {
    for (const Piece& piece : shares[owner]) {
      std::byte* place = buffer.data() + piece.offset;
      calls.push_back({NcclCall::Kind::kBroadcast, owner, place, place, piece.bytes});
    }
  }
  return calls;
}

}  // namespace

NcclCommunicator::NcclCommunicator(NcclLibrary library, std::unique_ptr<NcclDevice> device,
                                   std::unique_ptr<Communicator> hosts, std::uint64_t group, const nccl::UniqueId& id,
                                   const NcclOptions& options, const CommLimits& limits)
    : library_(std::move(library)),
      device_(std::move(device)),
      rank_(hosts->rank()),
      size_(hosts->size()),
      group_(group),
      options_(options),
      book_(limits, options.formation),
      hosts_(std::move(hosts)),
      lane_(library_.api(), *device_, *hosts_, book_, limits.operation),
      transfers_(*device_, *hosts_, book_) {
  hosts_->on_change([this] { ring(); });
  thread_ = start_thread([this, id] {
    lane_.connect(id);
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
      (void)book_.fail({called_off(), OperationKind::kBarrier, {}, {}});
      ring();
    });
    std::unique_lock lock(mutex_);
    changed_.wait_until(lock, deadline, [&] { return is_connected_ || is_ended_; });
    if (is_connected_) return {};
  }
  (void)book_.fail(
      {{FailureKind::kTimeout, "timed out connecting the GPUs of the workers"}, OperationKind::kBarrier, {}, {}});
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
    advance();
    if (book_.failed()) give_up();
    std::unique_lock lock(mutex_);
    if (is_stopping && (is_ended_ || lane_.is_finished())) return;
    if (!is_connected_ && !is_ended_ && lane_.is_idle()) {
      is_connected_ = true;
      changed_.notify_all();
    }
    const bool is_idle = is_ended_ || (lane_.is_idle() && transfers_.is_idle());
    changed_.wait_for(lock, is_idle ? kIdlePause : kBusyPause, [&] { return is_rung_; });
  }
}

/// True: the communicator is to end.
bool NcclCommunicator::take_arrivals() {
  std::unique_lock lock(mutex_);
  std::vector<NcclWork> arrivals = std::exchange(arrivals_, {});
  const bool is_stopping = is_stopping_;
  is_rung_ = false;
  lock.unlock();  // the hosts may ring at once
  for (NcclWork& work : arrivals) {
    if (work.on_hosts) {
      OperationHandle handle = work.on_hosts(*hosts_);
      on_hosts_.emplace_back(std::move(work), std::move(handle));
    } else if (work.partner == kNoRank || work.header.tag.purpose == options_.ring_purpose) {
      lane_.push(std::move(work));
    } else {
      transfers_.push(std::move(work));
    }
  }
  return is_stopping;
}

/// Transfers with one worker end in order, so they are looked at from the last to the first and completed forward.
void NcclCommunicator::complete_on_hosts() {
  std::vector<NcclWork> done;
  for (std::size_t at = on_hosts_.size(); at-- > 0;) {
    if (on_hosts_[at].second->state() != OperationState::kDone) continue;
    done.push_back(std::move(on_hosts_[at].first));
    on_hosts_.erase(on_hosts_.begin() + static_cast<std::ptrdiff_t>(at));
  }
  std::ranges::reverse(done);
  for (const NcclWork& work : done) work.complete(book_);
}

void NcclCommunicator::advance() {
  const std::optional<CommFailure> of_hosts = hosts_->failure();  // what they did before it still counts
  book_.expire();
  complete_on_hosts();
  lane_.poll();
  transfers_.poll();
  if (!of_hosts) return;
  if (of_hosts->kind == OperationKind::kAllGather && of_hosts->tag == OperationTag{}) {
    lane_.fail_as(*of_hosts);
  } else {
    (void)book_.fail(*of_hosts);
  }
}

void NcclCommunicator::finish() {
  const Deadline now = std::chrono::steady_clock::now();
  if (finish_deadline_ && now >= *finish_deadline_) {
    (void)book_.fail(
        {{FailureKind::kAborted, "NCCL timed out finalizing a communicator"}, OperationKind::kBarrier, {}, {}});
  } else if (lane_.is_idle()) {
    finish_deadline_ = now + options_.finish_limit;
    lane_.finish();
  }
}

void NcclCommunicator::abort(std::string_view reason) noexcept {
  (void)book_.fail({{FailureKind::kAborted, std::string(reason)}, OperationKind::kBarrier, {}, {}});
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
  lane_.drop_all();
  transfers_.drop_all();
  for (const auto& [work, handle] : std::exchange(on_hosts_, {})) book_.drop(work.record);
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

OperationHandle NcclCommunicator::start(OperationKind kind, NcclWork work, const Schedule& schedule) {
  work.record = book_.open(kind, work.header.tag);
  OperationHandle handle = work.record;
  if (work.record->state() != OperationState::kPending) return handle;
  work.record->set_awaited(work.partner);
  work.header.sender = rank_;
  work.header.group = group_;
  work.sent = sum_of(schedule.sends);
  work.received = sum_of(schedule.receives);
  try {
    if (!work.calls.empty() && !work.order && !work.on_hosts) work.ready = record_gpu_event(*device_, options_.stream);
  } catch (const std::runtime_error& error) {
    (void)book_.fail(*work.record, FailureKind::kLost, error.what(), {});  // the thread drops it
  }
  const std::lock_guard lock(mutex_);
  arrivals_.push_back(std::move(work));
  is_rung_ = true;
  changed_.notify_all();
  return handle;
}

OperationHandle NcclCommunicator::all_gather(const OperationTag& tag, std::span<std::byte> buffer,
                                             std::span<const GatherBlock> blocks) {
  check_blocks(buffer.size(), blocks, size_);
  NcclWork work;
  work.header = {OperationKind::kAllGather, 0, 0, tag, buffer.size(), layout_digest(buffer.size(), blocks), 0};
  if (takes_host_buffers_) {
    work.on_hosts = [tag, buffer, kept = std::vector(blocks.begin(), blocks.end())](Communicator& hosts) {
      return hosts.all_gather(tag, buffer, kept);
    };
  } else {
    work.calls = all_gather_calls(rank_, size_, buffer, blocks);
  }
  return start(OperationKind::kAllGather, std::move(work), all_gather_schedule(rank_, size_, blocks, kUncut));
}

OperationHandle NcclCommunicator::all_to_all(const OperationTag& tag, std::span<const std::byte> given,
                                             std::span<std::byte> received, std::span<const std::size_t> sizes) {
  if (!takes_host_buffers_) return Communicator::all_to_all(tag, given, received, sizes);
  NcclWork work;
  work.header = {OperationKind::kAllToAll, 0, 0, tag, 0, layout_digest(sizes), 0};
  work.on_hosts = [tag, given, received, kept = std::vector(sizes.begin(), sizes.end())](Communicator& hosts) {
    return hosts.all_to_all(tag, given, received, kept);
  };
  return start(OperationKind::kAllToAll, std::move(work), all_to_all_schedule(rank_, size_, sizes, kUncut));
}

OperationHandle NcclCommunicator::gather(const OperationTag& tag, Rank root, std::span<const std::byte> mine,
                                         std::span<std::byte> received, std::span<const std::size_t> sizes) {
  const std::size_t total = check_gather(rank_, size_, root, mine, received, sizes);
  NcclWork work;
  work.header = {OperationKind::kGather, root, 0, tag, total, layout_digest(sizes), 0};
  const Schedule schedule = gather_schedule(rank_, size_, root, sizes, kUncut);
  if (takes_host_buffers_) {
    work.on_hosts = [tag, root, mine, received, kept = std::vector(sizes.begin(), sizes.end())](Communicator& hosts) {
      return hosts.gather(tag, root, mine, received, kept);
    };
    return start(OperationKind::kGather, std::move(work), schedule);
  }
  for (const Transfer& send : schedule.sends) {
    work.calls.push_back({NcclCall::Kind::kSend, send.peer, mine.data() + send.offset, nullptr, send.bytes});
  }
  for (const Transfer& receive : schedule.receives) {
    work.calls.push_back(
        {NcclCall::Kind::kReceive, receive.peer, nullptr, received.data() + receive.offset, receive.bytes});
  }
  if (rank_ == root && !mine.empty()) {
    const std::size_t place = std::accumulate(sizes.begin(), sizes.begin() + root, std::size_t{0});
    work.calls.push_back({NcclCall::Kind::kCopy, root, mine.data(), received.data() + place, mine.size()});
  }
  return start(OperationKind::kGather, std::move(work), schedule);
}

OperationHandle NcclCommunicator::broadcast(const OperationTag& tag, Rank root, std::span<std::byte> buffer) {
  CONCERTO_CHECK(root < size_, "a broadcast from no rank of the group");
  NcclWork work;
  work.header = {OperationKind::kBroadcast, root, 0, tag, buffer.size(), 0, 0};
  if (takes_host_buffers_) {
    work.on_hosts = [tag, root, buffer](Communicator& hosts) { return hosts.broadcast(tag, root, buffer); };
  } else if (!buffer.empty()) {
    work.calls.push_back({NcclCall::Kind::kBroadcast, root, buffer.data(), buffer.data(), buffer.size()});
  }
  return start(OperationKind::kBroadcast, std::move(work),
               broadcast_schedule(rank_, size_, root, buffer.size(), kUncut));
}

OperationHandle NcclCommunicator::barrier(const OperationTag& tag) {
  NcclWork work;
  work.header = {OperationKind::kBarrier, 0, 0, tag, 0, 0, 0};
  return start(OperationKind::kBarrier, std::move(work), {});
}

NcclWork NcclCommunicator::sending(const OperationTag& tag, Rank to, std::span<const std::byte> buffer) const {
  CONCERTO_CHECK(to < size_ && to != rank_, "a send to no other rank of the group");
  NcclWork work;
  work.header = {OperationKind::kSend, rank_, 0, tag, buffer.size(), 0, 0};
  work.partner = to;
  if (!buffer.empty()) work.calls.push_back({NcclCall::Kind::kSend, to, buffer.data(), nullptr, buffer.size()});
  return work;
}

NcclWork NcclCommunicator::receiving(const OperationTag& tag, Rank from, std::span<std::byte> buffer) const {
  CONCERTO_CHECK(from < size_ && from != rank_, "a receive from no other rank of the group");
  NcclWork work;
  work.header = {OperationKind::kSend, from, 0, tag, buffer.size(), 0, 0};
  work.partner = from;
  if (!buffer.empty()) work.calls.push_back({NcclCall::Kind::kReceive, from, nullptr, buffer.data(), buffer.size()});
  return work;
}

OperationHandle NcclCommunicator::send(const OperationTag& tag, Rank to, std::span<const std::byte> buffer) {
  NcclWork work = sending(tag, to, buffer);
  if (takes_host_buffers_) work.on_hosts = [=](Communicator& hosts) { return hosts.send(tag, to, buffer); };
  return start(OperationKind::kSend, std::move(work), send_schedule(to, buffer.size(), kUncut));
}

OperationHandle NcclCommunicator::receive(const OperationTag& tag, Rank from, std::span<std::byte> buffer) {
  NcclWork work = receiving(tag, from, buffer);
  if (takes_host_buffers_) work.on_hosts = [=](Communicator& hosts) { return hosts.receive(tag, from, buffer); };
  return start(OperationKind::kReceive, std::move(work), receive_schedule(from, buffer.size(), kUncut));
}

OperationHandle NcclCommunicator::send_in_place(const OperationTag& tag, Rank to, std::span<const std::byte> buffer,
                                                StreamOrder order) {
  CONCERTO_CHECK(tag.purpose == options_.ring_purpose, "a transfer in place that is not part of the ring");
  NcclWork work = sending(tag, to, buffer);
  work.order = order;
  return start(OperationKind::kSend, std::move(work), send_schedule(to, buffer.size(), kUncut));
}

OperationHandle NcclCommunicator::receive_in_place(const OperationTag& tag, Rank from, std::span<std::byte> buffer,
                                                   StreamOrder order) {
  CONCERTO_CHECK(tag.purpose == options_.ring_purpose, "a transfer in place that is not part of the ring");
  NcclWork work = receiving(tag, from, buffer);
  work.order = order;
  return start(OperationKind::kReceive, std::move(work), receive_schedule(from, buffer.size(), kUncut));
}

OperationHandle NcclCommunicator::all_gather_in_place(const OperationTag& tag, std::span<std::byte> buffer,
                                                      StreamOrder order) {
  const std::size_t share = buffer.size() / size_;
  CONCERTO_CHECK(share * size_ == buffer.size(), "an all-gather in place needs equal shares");
  std::vector<GatherBlock> blocks(size_);
  for (Rank owner = 0; owner < size_; ++owner) blocks[owner] = {owner, owner * share, share};
  NcclWork work;
  work.header = {OperationKind::kAllGather, 0, 0, tag, buffer.size(), 0, 0};
  work.order = order;
  work.calls = all_gather_calls(rank_, size_, buffer, blocks);
  return start(OperationKind::kAllGather, std::move(work), all_gather_schedule(rank_, size_, blocks, kUncut));
}

OperationHandle NcclCommunicator::all_to_all_in_place(const OperationTag& tag,
                                                      std::span<const std::span<const std::byte>> given,
                                                      std::span<std::byte> received, StreamOrder order) {
  CONCERTO_CHECK(given.size() == size_ && received.size() == size_ * given[rank_].size(), "one part for each worker");
  const std::size_t share = given[rank_].size();
  NcclWork work;
  Schedule schedule;
  std::vector<std::size_t> sizes;
  for (Rank peer = 0; peer < size_; ++peer) {
    const std::span<const std::byte> part = given[peer];
    std::byte* const place = received.data() + peer * share;
    sizes.push_back(part.size());
    if (peer == rank_) {
      if (share > 0) work.calls.push_back({NcclCall::Kind::kCopy, peer, part.data(), place, share});
      continue;
    }
    if (!part.empty()) work.calls.push_back({NcclCall::Kind::kSend, peer, part.data(), nullptr, part.size()});
    if (share > 0) work.calls.push_back({NcclCall::Kind::kReceive, peer, nullptr, place, share});
    schedule.sends.emplace_back().bytes = part.size();
    schedule.receives.emplace_back().bytes = share;
  }
  work.header = {OperationKind::kGather, 0, 0, tag, 0, layout_digest(sizes), 0};
  work.order = order;
  return start(OperationKind::kGather, std::move(work), schedule);
}

}  // namespace concerto
