// Turns over one NCCL communicator, a phase at a time.
#include "comm/nccl/nccl_lane.hpp"

#include <algorithm>
#include <stdexcept>
#include <thread>
#include <utility>

#include <fmt/format.h>

#include "base/check.hpp"
#include "base/gpu/device_counters.hpp"
#include "base/gpu/transfer_gate.hpp"

namespace concerto {

using nccl::Status;

NcclLane::NcclLane(const nccl::Api& api, NcclDevice& device, Communicator& hosts, OperationBook& book,
                   std::chrono::milliseconds limit)
    : api_(api),
      device_(device),
      hosts_(hosts),
      book_(book),
      stream_(device.open_stream()),
      limit_(limit),
      gate_(transfer_gate().mutex, std::defer_lock) {}

NcclLane::~NcclLane() {
  CONCERTO_CHECK(comm_ == nullptr, "an NCCL communicator is neither finished nor aborted");
  if (last_in_place_) {
    const std::lock_guard lock(transfer_gate().mutex);
    if (transfer_gate().last_transfer == last_in_place_.get()) transfer_gate().last_transfer = nullptr;
  }
  device_.close_stream(stream_);
}

void NcclLane::call(Status status, const char* action) const {
  if (status == Status::kSuccess || status == Status::kInProgress) return;
  throw std::runtime_error(fmt::format("NCCL cannot {}: {}", action, api_.error_string(status)));
}

void NcclLane::fail(FailureKind kind, const std::string& what, std::vector<Rank> suspects) {
  if (turns_.empty()) {
    (void)book_.fail({{kind, what}, OperationKind::kBarrier, {}, std::move(suspects)});
  } else {
    (void)book_.fail(*turns_.front().works.front().record, kind, what, std::move(suspects));
  }
}

void NcclLane::fail(const std::exception& error) {
  fail(phase_ == Phase::kConnecting ? FailureKind::kUnreachable : FailureKind::kLost, error.what(), {});
}

void NcclLane::fail_as(const CommFailure& of_hosts) {
  std::string what = of_hosts.failure.message;
  const std::string exchange = describe(of_hosts.kind, of_hosts.tag) + ": ";  // which no caller has asked for
  if (what.starts_with(exchange)) what.erase(0, exchange.size());
  fail(of_hosts.failure.kind, what, of_hosts.suspects);
}

void NcclLane::connect(const nccl::UniqueId& id) {
  nccl::Config config;
  try {
    device_.make_current();
    call(api_.comm_init(&comm_, static_cast<int>(hosts_.size()), id, static_cast<int>(hosts_.rank()), &config),
         "connect");
  } catch (const std::exception& error) {
    fail(error);
  }
}

void NcclLane::push(NcclWork work) {
  const bool is_half = work.partner != kNoRank;
  if (is_half && (halves_.empty() || halves_.front().is_send() == work.is_send())) {
    halves_.push_back(std::move(work));
    return;
  }
  Turn& turn = turns_.emplace_back();
  turn.works.push_back(std::move(work));
  if (is_half) {
    turn.works.insert(halves_.front().is_send() ? turn.works.begin() : turn.works.end(), std::move(halves_.front()));
    halves_.pop_front();
  }
  announce(turn);
}

/// To the hosts all turns look alike: it is the headers that tell where ranks differ.
void NcclLane::announce(Turn& turn) {
  constexpr std::size_t kShare = 2 * kHeaderBytes;
  const std::size_t self = hosts_.rank();
  const std::size_t size = hosts_.size();
  turn.headers.resize(2 * size);
  turn.headers[2 * self] = encode(turn.works.front().header);
  turn.headers[2 * self + 1] = encode(turn.works.back().header);
  std::vector<GatherBlock> blocks(size);
  for (Rank rank = 0; rank < size; ++rank) blocks[rank] = {rank, rank * kShare, kShare};
  turn.exchange = hosts_.all_gather({}, std::as_writable_bytes(std::span(turn.headers)), blocks);
  book_.count_header((size - 1) * kShare);
}

void NcclLane::poll() {
  try {
    if (comm_ != nullptr && !book_.failed()) watch_launched();
    while (comm_ != nullptr && !book_.failed()) {
      Status state = Status::kSuccess;
      call(api_.get_async_error(comm_, &state), "report its status");
      call(state, phase_ == Phase::kConnecting ? "connect" : "continue");
      if (state == Status::kInProgress || !step()) return;
    }
  } catch (const std::exception& error) {
    fail(error);
  }
}

void NcclLane::watch_launched() {
  constexpr std::chrono::milliseconds kPause{100};
  const auto now = std::chrono::steady_clock::now();
  if (now < next_watch_) return;
  next_watch_ = now + kPause;
  while (!launched_.empty() && device_.is_reached(launched_.front().ended.get())) launched_.pop_front();
  is_waiting_ = !launched_.empty() && device_.is_reached(launched_.front().begun.get());
  if (!is_waiting_) return;
  Launched& oldest = launched_.front();
  if (!oldest.deadline) oldest.deadline = now + limit_;
  if (now < book_.extended(*oldest.deadline)) return;
  (void)book_.fail(*oldest.record, FailureKind::kTimeout,
                   fmt::format("NCCL did not finish the transfer within {} ms", limit_.count()), {});
}

/// Only now does the stream hold the calls.
void NcclLane::finish_launch() {
  passed_ = record_gpu_event(device_, stream_);
  phase_ = Phase::kRunning;
  const std::vector<NcclWork>& works = turns_.front().works;
  if (!works.front().order) return;
  for (const NcclWork& work : works) {
    if (work.order) device_.record(work.order->done, stream_);
  }
  if (last_in_place_) {
    device_.record(last_in_place_.get(), stream_);
  } else {
    last_in_place_ = record_gpu_event(device_, stream_);
  }
  transfer_gate().last_transfer = last_in_place_.get();
  gate_.unlock();
  launched_.push_back({std::move(begun_), std::move(passed_), works.front().record, {}});
  complete();
}

void NcclLane::drain(std::chrono::milliseconds limit) noexcept {
  is_waiting_ = false;
  if (gate_.owns_lock()) gate_.unlock();
  if (launched_.empty() && !begun_) return;
  launched_.clear();
  begun_.reset();
  try {
    const OwnedGpuEvent end = record_gpu_event(device_, stream_);
    const auto deadline = std::chrono::steady_clock::now() + limit;
    while (!device_.is_reached(end.get()) && std::chrono::steady_clock::now() < deadline) {
      std::this_thread::sleep_for(std::chrono::milliseconds(1));
    }
  } catch (const std::exception&) {  // NOLINT(bugprone-empty-catch): a broken device writes nothing any more
  }
}

/// With no call of NCCL in progress. False: there is nothing to do now.
bool NcclLane::step() {
  switch (phase_) {
    case Phase::kConnecting:
      phase_ = Phase::kIdle;
      return true;
    case Phase::kIdle:
      if (turns_.empty() || !is_agreed(turns_.front())) return false;
      if (std::ranges::all_of(turns_.front().works, [](const NcclWork& work) { return work.calls.empty(); })) {
        complete();
      } else {
        if (turns_.front().works.front().order && !gate_.try_lock()) return false;
        launch(turns_.front());
      }
      return true;
    case Phase::kLaunching:
      finish_launch();
      return true;
    case Phase::kRunning:
      if (!device_.is_reached(passed_.get())) return false;
      complete();
      return true;
    case Phase::kFinishing:
      call(api_.comm_destroy(release()), "end");
      phase_ = Phase::kFinished;
      break;
    case Phase::kFinished:
      break;
  }
  return false;
}

/// False while the headers are on their way, and where they differ, which is a failure.
bool NcclLane::is_agreed(const Turn& turn) {
  if (turn.exchange->state() != OperationState::kDone) return false;
  for (const NcclWork& work : turn.works) {
    for (Rank peer = 0; peer < hosts_.size(); ++peer) {
      if (peer == hosts_.rank() || (work.partner != kNoRank && work.partner != peer)) continue;
      const HeaderBytes& theirs = turn.headers[2 * std::size_t{peer} + (work.is_send() ? 1 : 0)];
      if (const std::optional<Failure> failure = disagreement(work.header, theirs, peer, book_.formation())) {
        (void)book_.fail(*work.record, failure->kind, failure->message, {peer});
        return false;
      }
    }
  }
  return true;
}

void NcclLane::launch(const Turn& turn) {
  phase_ = Phase::kLaunching;
  for (const NcclWork& work : turn.works) {
    if (NcclDevice::Mark ready = work.order ? work.order->ready : work.ready.get()) device_.follow(stream_, ready);
  }
  if (turn.works.front().order) begun_ = record_gpu_event(device_, stream_);
  call(api_.group_start(), "start a group");
  try {
    for (const NcclWork& work : turn.works) {
      for (const NcclCall& one : work.calls) put(one);
    }
  } catch (const std::exception&) {
    (void)api_.group_end();  // an open group would still hold the communicator when it is aborted
    throw;
  }
  call(api_.group_end(), "complete a group of transfers");
}

void NcclLane::put(const NcclCall& one) {
  const int peer = static_cast<int>(one.peer);
  switch (one.kind) {
    case NcclCall::Kind::kSend:
      add_device_count(DeviceCount::kSends);
      return call(api_.send(one.source, one.bytes, nccl::kBytes, peer, comm_, stream_), "send");
    case NcclCall::Kind::kReceive:
      add_device_count(DeviceCount::kReceives);
      return call(api_.receive(one.destination, one.bytes, nccl::kBytes, peer, comm_, stream_), "receive");
    case NcclCall::Kind::kBroadcast:
      add_device_count(DeviceCount::kBroadcasts);
      return call(api_.broadcast(one.source, one.destination, one.bytes, nccl::kBytes, peer, comm_, stream_),
                  "broadcast");
    case NcclCall::Kind::kAllGather:
      add_device_count(DeviceCount::kAllGathers);
      return call(api_.all_gather(one.source, one.destination, one.bytes, nccl::kBytes, comm_, stream_), "gather");
    case NcclCall::Kind::kCopy:
      return device_.copy(stream_, one.destination, one.source, one.bytes);
  }
}

void NcclLane::complete() {
  phase_ = Phase::kIdle;
  const Turn turn = std::move(turns_.front());
  turns_.pop_front();
  for (const NcclWork& work : turn.works) work.complete(book_);
}

void NcclLane::finish() {
  CONCERTO_CHECK(is_idle(), "a lane ends with work in it");
  phase_ = Phase::kFinishing;
  try {
    call(api_.comm_finalize(comm_), "finish");
  } catch (const std::exception& error) {
    fail(error);
  }
}

nccl::Comm NcclLane::release() noexcept {
  return std::exchange(comm_, nullptr);
}

void NcclLane::drop_all() {
  for (const Turn& turn : std::exchange(turns_, {})) {
    for (const NcclWork& work : turn.works) book_.drop(work.record);
  }
  for (const NcclWork& work : std::exchange(halves_, {})) book_.drop(work.record);
}

}  // namespace concerto
