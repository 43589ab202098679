// Making communicators: processes over TCP (gloo) or the job's own channels (channel), and devices (nccl).
#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "concerto/base/ids.hpp"

#include "base/result.hpp"
#include "comm/channel.hpp"
#include "comm/communicator.hpp"
#include "comm/formation.hpp"
#include "comm/identity.hpp"
#include "comm/ports.hpp"
#include "comm/store.hpp"

namespace concerto {

struct GlooOptions {
  std::string network_interface;  ///< "eth0"; empty: by address
  /// What other ranks reach this one at, name or number; where both are empty this machine's name is looked up.
  std::string address;
  /// Below which the group's ranks meet in the store: another one for each membership epoch, used once.
  std::string prefix = "collectives/0";
  std::optional<PortRange> ports{};  ///< of which a worker takes one; nothing: any
  std::vector<std::string> hosts{};  ///< names of machines by rank of the run, for messages; may be empty
  Formation formation{};
};

/// The number ("10.0.0.2", "::1") at which a rank with these options is reached. Error{kBadInput} for an interface or
/// address that is not this machine's. Blocks as long as the resolver does.
[[nodiscard]] std::string gloo_address(const GlooOptions& options);

/// Returns whether this build includes Gloo.
[[nodiscard]] bool has_gloo() noexcept;

/// Connects rank `rank` of `size` with all others over TCP; blocks until all have come, at most for limits.connect.
/// Nothing is encrypted and nobody is asked who they are: for networks that are trusted. kTimeout naming the ranks that
/// did not come; kUnreachable, within seconds and naming the port; kConflict where the rank is taken; what the store
/// answers. Error{kBadInput} for an interface or address that is not this machine's. It uses one connection for each
/// peer, and two threads.
///
/// If any worker was built without Gloo, all use unencrypted channels instead, and the name is "channel".
[[nodiscard]] Result<std::unique_ptr<Communicator>> make_gloo_communicator(Store& store, Rank rank, Rank size,
                                                                           const GlooOptions& options,
                                                                           const CommLimits& limits);

struct ChannelOptions {
  Identity self;  ///< this rank, as the network shows it: not its place
  Rank size = 1;
  std::string listen_address = "127.0.0.1:0";
  std::string reached_at;                ///< as in MeshOptions; empty: where it listens
  std::string prefix = "collectives/0";  ///< as in GlooOptions
  std::vector<std::string> hosts{};      ///< as in GlooOptions
  Formation formation{};
};

/// As make_gloo_communicator over the connections of a network, which is what encrypts them and asks who peers are.
/// `network` and `store` outlive it. kTimeout naming the ranks that did not come. Error: make_mesh's. It uses one
/// connection for each peer, and one thread besides the network's.
[[nodiscard]] Result<std::unique_ptr<Communicator>> make_channel_communicator(Network& network, Store& store,
                                                                              const ChannelOptions& options,
                                                                              const CommLimits& limits);

struct NcclOptions {
  std::string library;                   ///< file of libnccl; empty: it is looked for
  std::string cuda_runtime;              ///< file of libcudart; empty: it is looked for
  int device = 0;                        ///< one rank a device
  std::string prefix = "collectives/0";  ///< as in GlooOptions
  /// How long NCCL may take to give a communicator up before `on_hung_abort` is called, and to end one in order before
  /// it is given up.
  std::chrono::milliseconds abort_limit{10'000};
  std::chrono::milliseconds finish_limit{10'000};
  /// What ends the process when NCCL hangs: a device that may still write to memory is no longer in our hands. Unset:
  /// the process ends with a message.
  std::function<void(const std::string& what)> on_hung_abort;
  std::string address{};             ///< of the hosts' own connections, as in GlooOptions
  std::optional<PortRange> ports{};  ///< of the hosts' own connections; NCCL takes any
  std::vector<std::string> hosts{};  ///< as in GlooOptions
  Formation formation{};
};

/// Where on its machine's bus the device is that a communicator with these options would use: "0000:17:00.0". Ranks
/// that share one cannot be connected. Error{kUnsupported} where NCCL, CUDA's runtime or the device is not there.
[[nodiscard]] std::string nccl_device_place(const NcclOptions& options);

/// Why make_nccl_communicator cannot be used on this machine; empty: it can, as far as libraries go.
[[nodiscard]] std::string nccl_obstacle(const NcclOptions& options);

/// Creates a communicator for workers that all compute on GPUs. Its `DeviceCollectives` use NCCL. Its other operations
/// take host memory, and go over a Gloo communicator. With several workers, creation fails unless a test transfer
/// between the GPUs succeeds. Throws Error{kUnsupported} if NCCL (2.26.2 or later), CUDA's runtime or the GPU is
/// missing.
[[nodiscard]] Result<std::unique_ptr<Communicator>> make_nccl_communicator(Store& store, Rank rank, Rank size,
                                                                           const NcclOptions& options,
                                                                           const CommLimits& limits);

}  // namespace concerto
