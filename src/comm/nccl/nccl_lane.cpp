// Turns over one NCCL communicator, a phase at a time.
#include "comm/nccl/nccl_lane.hpp"

#include <stdexcept>
#include <thread>
#include <utility>

#include <fmt/format.h>

#include "base/check.hpp"
#include "base/gpu/device_counters.hpp"
#include "base/gpu/transfer_gate.hpp"

namespace concerto {

using nccl::Status;

NcclLane::NcclLane(const nccl::Api& api, NcclDevice& device, Rank rank, OperationBook& book,
                   std::chrono::milliseconds limit)
    : api_(api),
      device_(device),
      rank_(rank),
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

void NcclLane::call(nccl::Status status, const char* action) const {
  if (status == Status::kSuccess || status == Status::kInProgress) return;
  throw std::runtime_error(fmt::format("NCCL cannot {}: {}", action, api_.error_string(status)));
}

void NcclLane::fail(const std::exception& error) {
  const FailureKind kind = phase_ == Phase::kConnecting ? FailureKind::kUnreachable : FailureKind::kLost;
  if (turns_.empty()) {
    book_.fail({{kind, error.what()}});
  } else {
    book_.fail(turns_.front().record->tag(), kind, error.what());
  }
}

void NcclLane::connect(const nccl::UniqueId& id, Rank size) {
  nccl::Config config;
  try {
    device_.make_current();
    call(api_.comm_init(&comm_, static_cast<int>(size), id, static_cast<int>(rank_), &config), "connect");
  } catch (const std::exception& error) {
    fail(error);
  }
}

bool NcclLane::poll() {
  try {
    if (comm_ != nullptr && !book_.failed()) watch_launched();
    while (comm_ != nullptr && !book_.failed()) {
      Status state = Status::kSuccess;
      call(api_.get_async_error(comm_, &state), "report its status");
      call(state, phase_ == Phase::kConnecting ? "connect" : "continue");
      if (state == Status::kInProgress) return true;
      if (!step()) return !turns_.empty() && !turns_.front().agreement;  // The turn waits for the gate.
    }
  } catch (const std::exception& error) {
    fail(error);
  }
  return false;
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
  book_.fail(oldest.record->tag(), FailureKind::kTimeout,
             fmt::format("NCCL did not finish the transfer within {} ms", limit_.count()));
}

/// Only now does the stream hold the calls.
void NcclLane::finish_launch() {
  if (const std::optional<StreamOrder>& order = turns_.front().order) device_.record(order->done, stream_);
  if (last_in_place_) {
    device_.record(last_in_place_.get(), stream_);
  } else {
    last_in_place_ = record_gpu_event(device_, stream_);
  }
  transfer_gate().last_transfer = last_in_place_.get();
  gate_.unlock();
  launched_.push_back({std::move(begun_), record_gpu_event(device_, stream_), turns_.front().record, {}});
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
      return begin_turn();
    case Phase::kLaunching:
      finish_launch();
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

/// Returns false if the next turn has to wait, or if there is none.
bool NcclLane::begin_turn() {
  if (turns_.empty()) return false;
  NcclTurn& turn = turns_.front();
  if (turn.agreement) {
    if (!turn.agreement->is_complete()) return false;
    if (std::optional<CommFailure> failure = turn.agreement->disagreement()) return book_.fail(*std::move(failure));
    turn.agreement.reset();
  }
  if (!turn.order) {
    complete();
    return true;
  }
  if (!gate_.try_lock()) return false;
  launch(turn);
  return true;
}

void NcclLane::launch(const NcclTurn& turn) {
  phase_ = Phase::kLaunching;
  if (turn.order && turn.order->ready != nullptr) device_.follow(stream_, turn.order->ready);
  begun_ = record_gpu_event(device_, stream_);
  const std::span<const std::byte> own = turn.pieces.to[rank_];
  std::byte* const own_place = turn.pieces.from[rank_].data();
  if (!own.empty() && own.data() != own_place) device_.copy(stream_, own_place, own.data(), own.size());
  add_device_count(DeviceCount::kNcclGroups);
  call(api_.group_start(), "start a group");
  try {
    put_calls(turn);
  } catch (const std::exception&) {
    (void)api_.group_end();  // an open group would still hold the communicator when it is aborted
    throw;
  }
  call(api_.group_end(), "complete a group of transfers");
}

void NcclLane::put_calls(const NcclTurn& turn) {
  for (Rank peer = 0; peer < turn.pieces.to.size(); ++peer) {
    if (peer == rank_) continue;
    const std::span<const std::byte> to = turn.pieces.to[peer];
    const std::span<std::byte> from = turn.pieces.from[peer];
    if (!to.empty()) {
      add_device_count(DeviceCount::kSends);
      call(api_.send(to.data(), to.size(), nccl::kBytes, static_cast<int>(peer), comm_, stream_), "send");
    }
    if (!from.empty()) {
      add_device_count(DeviceCount::kReceives);
      call(api_.receive(from.data(), from.size(), nccl::kBytes, static_cast<int>(peer), comm_, stream_), "receive");
    }
    book_.count_bytes(*turn.record, to.size(), from.size());
  }
}

/// A caller that is notified may abort the communicator at once, so the turn leaves the queue first.
void NcclLane::complete() {
  phase_ = Phase::kIdle;
  const NcclTurn turn = std::move(turns_.front());
  turns_.pop_front();
  book_.complete(turn.record);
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

}  // namespace concerto
