// See device_collectives.hpp.
#include "comm/nccl/device_collectives.hpp"

#include <algorithm>
#include <chrono>
#include <optional>
#include <stdexcept>
#include <thread>
#include <vector>

#include "comm/nccl/nccl_communicator.hpp"
#include "comm/nccl/staging.hpp"

namespace concerto {
namespace {

/// NCCL opens its connections when they are first used, so many faults show only in a transfer. This sends a few bytes
/// by an all-gather and between all pairs of workers. Throws std::runtime_error if they do not arrive.
void verify_gpu_transfers(Communicator& nccl, Staging& staging, const Formation& formation,
                          std::chrono::milliseconds limit) {
  constexpr std::size_t kShare = 16;
  const std::size_t half = nccl.size() * kShare;
  std::vector<std::byte> expected(2 * half);
  for (std::size_t k = 0; k < expected.size(); ++k) expected[k] = static_cast<std::byte>(1 + k % half / kShare);
  const std::span<std::byte> memory = staging.buffers.take(2 * half).first(2 * half);
  const std::span<std::byte> mine = memory.subspan(nccl.rank() * kShare, kShare);
  const auto deadline = std::chrono::steady_clock::now() + limit;
  const GivenUp is_over = [&] {
    return formation.stop.stop_requested() || std::chrono::steady_clock::now() > deadline;
  };
  if (!staging.uploads.upload(mine.data(), std::span(expected).subspan(nccl.rank() * kShare, kShare), is_over) ||
      !staging.uploads.finish_uploads(is_over)) {
    throw std::runtime_error("timed out copying to the GPU");
  }
  std::vector<GatherBlock> blocks(nccl.size());
  for (Rank owner = 0; owner < nccl.size(); ++owner) blocks[owner] = {owner, owner * kShare, kShare};
  OperationHandle last = nccl.all_gather({0, Purpose::kLinkProbe, 0, 0}, memory.first(half), blocks);
  for (Rank root = 0; root < nccl.size(); ++root) {
    last = nccl.gather({0, Purpose::kLinkProbe, 1, root}, root, mine, memory.subspan(half),
                       std::vector(nccl.size(), kShare));
  }
  while (last->state() == OperationState::kPending && !is_over())
    std::this_thread::sleep_for(std::chrono::milliseconds(1));
  std::vector<std::byte> arrived(expected.size());
  if (last->state() != OperationState::kDone || !staging.downloads.download(arrived, memory.data(), is_over)) {
    throw std::runtime_error("timed out in the first transfer between the GPUs");
  }
  if (arrived != expected) throw std::runtime_error("the first transfer between the GPUs delivered wrong bytes");
}

}  // namespace

Result<std::unique_ptr<Communicator>> make_in_place_nccl_communicator(Store& store, Rank rank, Rank size,
                                                                      const NcclOptions& options,
                                                                      const CommLimits& limits) {
  auto made = make_nccl_communicator(store, rank, size, options, limits);
  if (!made) return made;
  auto& nccl = dynamic_cast<NcclCommunicator&>(*made.value());
  std::optional<Staging> staging;  // Declared here so that NCCL is aborted before this memory is freed.
  try {
    if (size > 1)
      verify_gpu_transfers(nccl, staging.emplace(open_cuda_device(options.cuda_runtime, options.device)),
                           options.formation, limits.connect);
  } catch (const std::runtime_error& error) {
    nccl.abort(error.what());
    return Failure{FailureKind::kUnreachable, nccl.failure()->failure.message};
  }
  nccl.take_host_buffers();
  return made;
}

DeviceCollectives* device_collectives(Communicator& communicator) noexcept {
  auto* const nccl = dynamic_cast<NcclCommunicator*>(&communicator);
  return nccl != nullptr && nccl->takes_host_buffers() ? nccl : nullptr;
}

}  // namespace concerto
