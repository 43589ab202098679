// Where ranks are and at which addresses they really reach each other: what of their traffic leaves a machine, and
// whether that is allowed.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "concerto/base/ids.hpp"
#include "concerto/config/config.hpp"

namespace concerto {

/// What a rank says of its place.
struct RankPlace {
  std::string host;     ///< this machine's name: for people
  std::string network;  ///< the same for processes that share a loopback: of one machine, and one namespace in it
  std::string address;  ///< at which others would reach it, a number; empty: none, and `why` says why
  std::string why;
  std::string device;  ///< "0000:17:00.0": the GPU to which NCCL would connect it; empty: none, `no_device` says why
  std::string no_device;
  std::string store_at{};   ///< the number at which it reaches the first launcher from another machine; or empty
  std::string authority{};  ///< as JobStore::own_authority
  bool uses_gpu = false;
  friend bool operator==(const RankPlace&, const RankPlace&) = default;
};

/// Of this process. An interface or name that does not lead to an address of this machine is told in `why`.
[[nodiscard]] RankPlace place_of_this_process(const ClusterConfig& cluster);

/// Where no interface is configured and the machine's name is of no use to others, takes the address from which `store`
/// (as in JobEnvironment) is reached.
void find_way_to_store(RankPlace& place, const ClusterConfig& cluster, const std::string& store);

/// Fills in the device, where cluster.collectives may need one: loads NCCL and CUDA's runtime.
void find_device(RankPlace& place, const ClusterConfig& cluster, bool computes_on_gpu);

/// What connects the ranks: "gloo" or "nccl"; and why not NCCL, where that was left open.
struct CollectivesChoice {
  std::string name;
  std::string why;
};
/// Of those that encrypt nothing: auto is NCCL where every rank has a device of its own, else gloo. Pure: all ranks
/// choose alike. Error{kUnsupported} where NCCL is asked for by its name and a rank has no device; kBadInput where two
/// have the same one.
[[nodiscard]] CollectivesChoice choose_collectives(const ClusterConfig& cluster, const std::vector<RankPlace>& places);

/// At which address each rank is reached: loopback where all share it and no interface is configured, else its own;
/// beside the first launcher, for lack of one, that at which the others reach the launcher.
/// Pure. Error{kBadInput} for a rank that has none, and for one whose address leads nowhere from other machines.
[[nodiscard]] std::vector<std::string> addresses_used(const std::vector<RankPlace>& places,
                                                      const ClusterConfig& cluster);

/// Pairs of addresses between which bytes leave a machine, each once: "10.0.0.1 - 10.0.0.2". Pure.
[[nodiscard]] std::vector<std::string> links_between_machines(const std::vector<RankPlace>& places,
                                                              const std::vector<std::string>& addresses);

/// Returns whether the workers span several machines on a network that is not declared trusted.
[[nodiscard]] bool must_encrypt(const std::vector<RankPlace>& places, const SecurityConfig& security);

/// Chooses the transport if `must_encrypt` holds, which is always "channel". Throws Error{kBadInput} if the settings
/// ask for an unencrypted transport, or if "auto" would choose NCCL. The remedy follows a semicolon in the message.
[[nodiscard]] CollectivesChoice choose_encrypted_collectives(const Config& config,
                                                             const std::vector<RankPlace>& places);

/// How the ranks of a job are connected: the same on all of them.
struct RankLinks {
  std::string collectives;                 ///< "gloo", "channel", "nccl"
  std::vector<std::string> addresses;      ///< at which each rank is reached
  std::vector<std::string> in_the_clear;   ///< links_between_machines, of which nothing is encrypted
  std::string why_not_nccl;                ///< where that was left open
  std::vector<std::string> hosts{};        ///< by rank; empty: all are on one machine
  std::vector<std::string> authorities{};  ///< of ranks that are their own
  bool are_all_on_gpus = false;
  std::vector<std::string> devices{};  ///< See RankPlace::device. They are in the order of the members.
};
/// Chooses the addresses and the transport. All workers get the same result. Throws the errors of `addresses_used`,
/// `choose_collectives` and `choose_encrypted_collectives`.
[[nodiscard]] RankLinks choose_links(const std::vector<RankPlace>& places, const Config& config);

/// The same for `members` among `places`, which are by rank: empty for ranks that never were, and those of ranks that
/// are gone count only for addresses and for encryption.
[[nodiscard]] RankLinks choose_links(const std::vector<RankPlace>& places, const std::vector<Rank>& members,
                                     const Config& config);

/// Says for the log what carries the factors. `connected` is the name of the communicator that the workers have made.
[[nodiscard]] std::string describe_transport(const RankLinks& links, std::string_view connected, bool is_relaxed);

/// Returns the bytes per second that GPU workers typically exchange over such links, or 0 if some worker is a CPU.
[[nodiscard]] double gpu_link_speed(const RankLinks& links, std::string_view connected);

/// Whether all share a loopback.
[[nodiscard]] bool is_one_network(const std::vector<RankPlace>& places);

/// "127.0.0.1", "::1".
[[nodiscard]] bool is_loopback(const std::string& address);

}  // namespace concerto
