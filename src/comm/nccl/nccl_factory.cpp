// Ranks meet in the store, where the first has left the name of their NCCL communicator; then hosts connect, then
// devices.
#include "comm/nccl/nccl_factory.hpp"

#include <algorithm>
#include <cstring>
#include <random>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/check.hpp"
#include "base/checksum.hpp"
#include "comm/nccl/nccl_communicator.hpp"
#include "comm/nccl/staged_communicator.hpp"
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

}  // namespace

Result<std::unique_ptr<Communicator>> connect_nccl(Store& store, NcclLibrary library,
                                                   std::unique_ptr<NcclDevice> device, Rank rank, Rank size,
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
  const std::uint64_t group = checksum(std::as_bytes(std::span(options.prefix)));
  std::unique_ptr<NcclCommunicator> communicator;
  try {
    communicator = std::make_unique<NcclCommunicator>(std::move(library), std::move(device), std::move(hosts).value(),
                                                      group, id.value(), options, limits);
  } catch (const std::runtime_error& error) {
    refuse_device(options, error);
  }
  if (const Result<void> connected = communicator->await_connected(deadline); !connected) {
    return with_last_error(api, connected.failure());
  }
  return std::unique_ptr<Communicator>(std::move(communicator));
}

Result<std::unique_ptr<Communicator>> connect_staged_nccl(Store& store, NcclLibrary library,
                                                          std::unique_ptr<NcclDevice> device,
                                                          std::unique_ptr<NcclDevice> of_staging, Rank rank, Rank size,
                                                          const NcclOptions& options, const CommLimits& limits) {
  std::unique_ptr<Staging> staging;
  try {
    staging = std::make_unique<Staging>(std::move(of_staging));
  } catch (const std::runtime_error& error) {
    refuse_device(options, error);
  }
  NcclOptions with_stream = options;
  with_stream.stream = staging->uploads.stream();
  auto below = connect_nccl(store, std::move(library), std::move(device), rank, size, with_stream, limits);
  if (!below) return below.failure();
  return std::unique_ptr<Communicator>(
      std::make_unique<StagedCommunicator>(std::move(staging), std::move(below).value(), limits, options.formation));
}

Result<std::unique_ptr<Communicator>> make_nccl_communicator(Store& store, Rank rank, Rank size,
                                                             const NcclOptions& options, const CommLimits& limits) {
  return connect_nccl(store, NcclLibrary(options.library), open_cuda_device(options.cuda_runtime, options.device), rank,
                      size, options, limits);
}

Result<std::unique_ptr<Communicator>> make_staged_nccl_communicator(Store& store, Rank rank, Rank size,
                                                                    const NcclOptions& options,
                                                                    const CommLimits& limits) {
  return connect_staged_nccl(store, NcclLibrary(options.library),
                             open_cuda_device(options.cuda_runtime, options.device),
                             open_cuda_device(options.cuda_runtime, options.device), rank, size, options, limits);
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
