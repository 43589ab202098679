// Ranks meet in the store, where the first has left the name of their NCCL communicator; then hosts connect, then
// devices.
#include "comm/nccl/nccl_factory.hpp"

#include <algorithm>
#include <cstring>
#include <functional>
#include <random>
#include <stdexcept>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/check.hpp"
#include "base/gpu/device_counters.hpp"
#include "comm/nccl/nccl_communicator.hpp"
#include "comm/rendezvous.hpp"

namespace concerto {
namespace {

[[noreturn]] void refuse_device(const NcclOptions& options, const std::runtime_error& error) {
  throw Error(ErrorCode::kUnsupported, fmt::format("device {} cannot be used", options.device), "", error.what());
}

/// NCCL's status codes say little ("unhandled system error"), but its last error names the cause.
Failure with_last_error(const nccl::Api& api, Failure failure) {
  const char* const text = api.last_error == nullptr ? nullptr : api.last_error(nullptr);
  if (text == nullptr || *text == '\0') return failure;
  std::string line = text;
  std::ranges::replace(line, '\n', ' ');
  failure.message += fmt::format(" (ncclGetLastError: {})", line);
  return failure;
}

/// What a rank has to tell the others: the first, the name; the rest, that they are here, each in words of its own, so
/// that two processes of one rank are noticed.
Result<std::string> announcement(const nccl::Api& api, Rank rank) {
  if (rank != 0) {
    std::random_device random;
    return fmt::format("here {:08x}{:08x}", random(), random());
  }
  nccl::UniqueId id{};
  if (const nccl::Status status = api.get_unique_id(&id); status != nccl::Status::kSuccess) {
    return with_last_error(api, {FailureKind::kUnreachable,
                                 fmt::format("NCCL cannot create a communicator id: {}", api.error_string(status))});
  }
  return std::string(id.bytes, sizeof id.bytes);
}

Result<nccl::UniqueId> meet(Store& store, const nccl::Api& api, Rank rank, Rank size, const NcclOptions& options,
                            Deadline deadline) {
  const std::string place = options.prefix + "/nccl";
  const Formation& formation = options.formation;
  const Result<std::string> mine = announcement(api, rank);
  if (!mine) return mine.failure();
  if (const Result<void> announced = announce(store, rank, place, mine.value(), deadline, formation); !announced) {
    return announced.failure();
  }
  const Result<std::vector<std::string>> all = await_announcements(store, size, place, deadline, formation);
  if (!all) return all.failure();
  nccl::UniqueId id{};
  const std::string& name = all.value()[0];
  if (name.size() != sizeof id.bytes) {
    return Failure{FailureKind::kCorrupt,
                   fmt::format("rank {} announced an invalid NCCL communicator id", formation.rank_at(0))};
  }
  std::memcpy(id.bytes, name.data(), name.size());
  return id;
}

/// NCCL opens its connections when they are first used, so many faults show only in a transfer. This one sends a byte
/// between all pairs of workers. NCCL must be aborted before an object whose `run` has failed is destroyed.
class TestTransfer {
 public:
  /// Throws std::runtime_error if the GPU fails, or if the bytes do not arrive.
  void run(Communicator& nccl, NcclDevice& device, const std::function<bool()>& is_over) {
    const std::size_t size = nccl.size();
    stream_ = {device.open_stream(), [&device](void* stream) { device.close_stream(stream); }};
    on_host_ = {device.allocate_on_host(size), [&device](std::byte* memory) { device.free_on_host(memory); }};
    on_device_ = {device.allocate(size), [&device](std::byte* memory) { device.free(memory); }};
    const std::span arrived(on_host_.get(), size);
    const auto value_of = [](std::size_t worker) { return static_cast<std::byte>(1 + worker % 255); };
    std::ranges::fill(arrived, std::byte{0});
    arrived[nccl.rank()] = value_of(nccl.rank());
    device.copy(stream_.get(), on_device_.get(), on_host_.get(), size);
    add_device_count(DeviceCount::kBytesToDevice, size);
    event_ = record_gpu_event(device, stream_.get());

    Pieces pieces;
    for (std::size_t peer = 0; peer < size; ++peer) pieces.from.emplace_back(on_device_.get() + peer, 1);
    pieces.to.assign(size, pieces.from[nccl.rank()]);
    const auto await = [&](const auto& is_done) {
      for (; !is_done(); std::this_thread::sleep_for(std::chrono::milliseconds(1))) {
        if (nccl.failure() || is_over()) throw std::runtime_error("timed out in the first transfer between the GPUs");
      }
    };
    const OperationHandle enqueued =
        device_collectives(nccl)->exchange_in_place({0, Purpose::kLinkProbe}, pieces, {event_.get(), event_.get()});
    await([&] { return enqueued->state() == OperationState::kDone && device.is_reached(event_.get()); });
    device.copy(stream_.get(), on_host_.get(), on_device_.get(), size);
    add_device_count(DeviceCount::kBytesToHost, size);
    device.record(event_.get(), stream_.get());
    await([&] { return device.is_reached(event_.get()); });
    for (std::size_t peer = 0; peer < size; ++peer) {
      if (arrived[peer] != value_of(peer))
        throw std::runtime_error("the first transfer between the GPUs delivered wrong bytes");
    }
  }

 private:
  std::shared_ptr<std::byte> on_host_;
  std::shared_ptr<std::byte> on_device_;
  std::shared_ptr<void> stream_;
  OwnedGpuEvent event_;
};

}  // namespace

Result<std::unique_ptr<Communicator>> connect_nccl(Store& store, NcclLibrary library,
                                                   std::shared_ptr<NcclDevice> device, Rank rank, Rank size,
                                                   const NcclOptions& options, const CommLimits& limits) {
  CONCERTO_CHECK(rank < size, "a rank outside its group");
  Deadline deadline = std::chrono::steady_clock::now() + limits.arrival + limits.connect;
  const nccl::Api api = library.api();
  const Result<nccl::UniqueId> id = meet(store, api, rank, size, options, deadline);
  if (!id) return id.failure();
  deadline = std::min(deadline, std::chrono::steady_clock::now() + limits.connect);
  // An operation's own limit ends first: it knows which operation it is.
  const CommLimits of_hosts{
      limits.operation + limits.connect, time_until(deadline), limits.reach, {}, limits.last_progress};
  auto hosts = make_gloo_communicator(
      store, rank, size,
      {"", options.address, options.prefix + "/hosts", options.ports, options.hosts, options.formation}, of_hosts);
  if (!hosts) return hosts.failure();
  std::unique_ptr<NcclCommunicator> communicator;
  try {
    communicator = std::make_unique<NcclCommunicator>(std::move(library), std::move(device), std::move(hosts).value(),
                                                      id.value(), options, limits);
  } catch (const std::runtime_error& error) {
    refuse_device(options, error);
  }
  if (const Result<void> connected = communicator->await_connected(deadline); !connected) {
    return with_last_error(api, connected.failure());
  }
  return std::unique_ptr<Communicator>(std::move(communicator));
}

Result<std::unique_ptr<Communicator>> make_nccl_communicator(Store& store, Rank rank, Rank size,
                                                             const NcclOptions& options, const CommLimits& limits) {
  NcclLibrary library(options.library);
  const std::shared_ptr<NcclDevice> device = open_cuda_device(options.cuda_runtime, options.device);
  auto made = connect_nccl(store, std::move(library), device, rank, size, options, limits);
  if (!made || size == 1) return made;
  Communicator& nccl = *made.value();
  const Deadline deadline = std::chrono::steady_clock::now() + limits.connect;
  TestTransfer transfer;
  try {
    transfer.run(nccl, *device, [&] {
      return options.formation.stop.stop_requested() || std::chrono::steady_clock::now() > deadline;
    });
  } catch (const std::runtime_error& error) {
    nccl.abort(error.what());
    return Failure{FailureKind::kUnreachable, nccl.failure()->failure.message};
  }
  return made;
}

std::string nccl_device_place(const NcclOptions& options) {
  const NcclLibrary library(options.library);
  const auto device = open_cuda_device(options.cuda_runtime, options.device);
  try {
    return device->place();
  } catch (const std::runtime_error& error) {
    refuse_device(options, error);
  }
}

std::string nccl_obstacle(const NcclOptions& options) {
  try {
    (void)nccl_device_place(options);
  } catch (const Error& error) {
    return error.message();
  }
  return "";
}

}  // namespace concerto
