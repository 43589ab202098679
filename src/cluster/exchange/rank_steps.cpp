// Steps that all ranks take together (see rank_steps.hpp).
#include "cluster/exchange/rank_steps.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <cstring>
#include <exception>
#include <future>
#include <optional>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/progress/activity.hpp"
#include "cluster/exchange/critical_path.hpp"

namespace concerto {
namespace {

constexpr std::chrono::milliseconds kBetweenRounds{500};

enum class StepStatus : std::uint8_t { kWorking, kDone, kFailed };

/// How far a rank's work is, as it is exchanged.
struct State {
  ErrorReason reason = ErrorReason::kOther;
  StepStatus progress = StepStatus::kWorking;
  bool is_bad_input = false;
  std::array<char, 1018> message{};
};
static_assert(sizeof(State) == 1024 && std::is_trivially_copyable_v<State>);

}  // namespace

bool is_bad_input(const std::exception& failure) {
  const auto* const error = dynamic_cast<const Error*>(&failure);
  return error != nullptr && exit_status(error->code()) == exit_status(ErrorCode::kBadInput);
}

OperationTag RankSteps::next_tag() {
  return {membership_, purpose_, operations_++, 0};
}

void RankSteps::wait(const OperationHandle& operation, bool synchronizes) {
  const Result<void> done = communicator_.wait(operation);
  if (synchronizes) note_synchronization();
  if (done) return;
  const std::optional<CommFailure> failure = communicator_.failure();
  std::string who;
  if (failure) {
    for (const Rank suspect : failure->suspects) {
      who += fmt::format("{}rank {}", who.empty() ? "" : " or ", rank_at(suspect));
    }
  }
  throw Error(ErrorCode::kIo, fmt::format("{} was lost: {}", who.empty() ? "a worker" : who, done.failure().message),
              std::string(to_string(purpose_)));
}

void RankSteps::all_gather(std::span<std::byte> buffer, std::span<const GatherBlock> blocks) {
  if (ranks() > 1) wait(communicator_.all_gather(next_tag(), buffer, blocks));
}

/// A long buffer is first divided among the other workers, so that the root sends it only once.
void RankSteps::broadcast(Rank root, std::span<std::byte> buffer) {
  constexpr std::size_t kLongBytes = std::size_t{1} << 20U;
  if (ranks() == 1) return;
  if (buffer.size() < kLongBytes) return wait(communicator_.broadcast(next_tag(), root, buffer));
  Pieces scatter = communicator_.empty_pieces();
  Pieces spread = scatter;
  const auto slice_of = [&](Rank worker) {
    const data::Share share{worker - (worker > root ? 1U : 0U), ranks() - 1};
    return buffer.first(share.end(buffer.size())).subspan(share.begin(buffer.size()));
  };
  for (Rank worker = 0; worker < ranks(); ++worker) {
    if (worker == root) continue;
    if (rank() == root) {
      scatter.to[worker] = slice_of(worker);
    } else {
      spread.to[worker] = scatter.from[root] = slice_of(rank());
      spread.from[worker] = slice_of(worker);
    }
  }
  wait(communicator_.exchange(next_tag(), scatter), false);
  wait(communicator_.exchange(next_tag(), spread));
}

void RankSteps::all_to_all(std::span<const std::byte> given, std::span<std::byte> received,
                           std::span<const std::size_t> sizes) {
  if (ranks() > 1) return wait(communicator_.all_to_all(next_tag(), given, received, sizes));
  std::ranges::copy(given, received.begin());
}

std::string RankSteps::text_of_first(std::string mine) {
  std::uint64_t length = mine.size();
  broadcast(0, std::as_writable_bytes(std::span(&length, 1)));
  mine.resize(length);
  if (length > 0) broadcast(0, std::as_writable_bytes(std::span(mine)));
  return mine;
}

void RankSteps::meet_for_the_last_time() {
  if (ranks() > 1) (void)communicator_.wait(communicator_.barrier(next_tag()));
}

void RankSteps::fail_together(const Error& error) {
  meet_for_the_last_time();
  throw SharedError(error);
}

void RankSteps::work_together(const std::function<void()>& work) {
  std::exception_ptr error;
  // Ends before this returns, also by an exception: whoever unwinds may take away what the work uses.
  std::future<void> running = std::async(std::launch::async, [&work] {
    const AwaitedWork owed;
    work();
  });
  std::vector<State> states(ranks());
  std::vector<GatherBlock> blocks;
  for (Rank r = 0; r < ranks(); ++r) blocks.push_back({r, r * sizeof(State), sizeof(State)});
  const auto any = [&](StepStatus progress) {
    return std::ranges::any_of(states, [&](const State& state) { return state.progress == progress; });
  };
  do {
    State& mine = states[rank()];
    if (running.valid() && running.wait_for(kBetweenRounds) == std::future_status::ready) {
      try {
        running.get();
        mine.progress = StepStatus::kDone;
      } catch (const std::exception& failure) {
        error = std::current_exception();
        mine.progress = StepStatus::kFailed;
        mine.reason = reason_of(failure);
        mine.is_bad_input = is_bad_input(failure);
        std::strncpy(mine.message.data(), failure.what(), mine.message.size() - 1);
      }
    }
    if (ranks() > 1)
      wait(communicator_.all_gather(next_tag(), std::as_writable_bytes(std::span(states)), blocks), false);
  } while (any(StepStatus::kWorking));
  note_synchronization();
  try {
    if (error) std::rethrow_exception(error);
  } catch (const Error& own) {
    fail_together(own);
  } catch (const std::exception&) {
    meet_for_the_last_time();
    throw;
  }
  for (Rank r = 0; r < ranks(); ++r) {
    if (states[r].progress != StepStatus::kFailed) continue;
    states[r].message.back() = '\0';
    const ErrorCode code = states[r].is_bad_input ? ErrorCode::kBadInput : ErrorCode::kIo;
    const std::string message = fmt::format("rank {} failed: {}", rank_at(r), states[r].message.data());
    fail_together(Error(code, message, std::string(to_string(purpose_))).because(states[r].reason));
  }
}

void RankSteps::work_as_team(const std::function<void(const data::Team&)>& work) {
  const data::Team team({rank(), ranks()}, [this](auto given, auto received, auto sizes) {
    const PeerWait waiting;
    all_to_all(given, received, sizes);
  });
  try {
    const AwaitedWork owed;
    team.run_together([&] { work(team); });
  } catch (const Error& error) {
    if (communicator_.failure() && communicator_.counters().interrupted_operations > 0) throw;
    fail_together(error);
  }
}

}  // namespace concerto
