// What `concerto doctor` finds out on one rank; plain values that travel through the store to the rank that judges.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "concerto/base/ids.hpp"

#include "cluster/rendezvous/fabric.hpp"
#include "load/training_data.hpp"
#include "run/disk_space.hpp"

namespace concerto::doctor {

/// The connection with another rank.
struct LinkFacts {
  Rank peer = 0;
  double round_trip_ms = 0.0;  ///< median
  double megabytes_per_second = 0.0;
};

inline constexpr const char* kRanksCertificate = "the worker certificate";

struct CertificateFacts {
  std::string what;                ///< kRanksCertificate, or a file
  double hours_until_begin = 0.0;  ///< negative: it has begun
  double hours_left = 0.0;
  std::string problem;  ///< why it is none
};

struct Facts {
  Rank rank = 0;
  std::uint32_t local_size = 1;  ///< ranks that share the machine
  RankPlace place;
  std::vector<std::string> interfaces;      ///< that are up: "eth0 10.0.0.1"
  std::vector<std::string> name_addresses;  ///< to which the machine's name leads
  std::uint64_t open_files = 0;             ///< limit of this process, and what it may be raised to
  std::uint64_t open_files_most = 0;
  std::string ports;                ///< cluster.ports, which may differ from machine to machine
  std::uint32_t ports_lacking = 0;  ///< of those that the ranks of the machine may take; its first rank counts
  unsigned threads = 1;             ///< unless compute.threads names a number, and why so many
  std::string threads_reason;
  std::uint64_t memory_limit = 0;      ///< of a container or other control group, in bytes; 0: none
  std::uint64_t memory_available = 0;  ///< bytes
  std::uint64_t memory_held = 0;       ///< by this process now
  std::uint64_t memory_needed = 0;     ///< more, predicted; 0: not known
  std::string memory_of;               ///< of what the prediction is
  std::string sizing;                  ///< how many workers the data needs; only rank 0 says
  Rank enough_workers = 0;             ///< with this much memory each; 0: not known, or no number is enough
  bool can_be_sized = true;            ///< Some number of workers is enough.
  std::string driver;                  ///< NVIDIA's, in its own words; empty: none
  std::string cuda_driver;             ///< "13.0"; empty: no libcuda
  std::string cuda_runtime;            ///< "13.0"; empty: no libcudart where the loader looks
  std::string nccl;                    ///< "2.28.9"; empty: no libnccl
  std::string cuda_obstacle;           ///< why the cuda backend cannot run; empty: it can
  bool is_gpu_checked = false;         ///< The GPU self-check has run.
  std::string gpu_failure;             ///< its report; empty if the GPU passed
  std::string gpu_memory;              ///< The prediction for this run; empty without a GPU or data.
  std::string gpu_remedy;              ///< It is empty if the run fits.
  std::string nccl_obstacle;
  std::string store;  ///< what it is; empty: there is none to ask
  std::string store_problem;
  double store_ms = 0.0;  ///< median of an answer
  std::vector<CertificateFacts> certificates;
  std::string data_problem;
  std::vector<DataPart> data_parts;  ///< of a rank that could read them
  std::string output_problem;        ///< this and the next two of rank 0 alone: no other needs the folder
  ModelSize model_size;              ///< no bytes: not known
  ModelDisk disk;
  bool is_output_shared = true;  ///< what rank 0 wrote beside output.model is seen here
  bool has_clock = false;        ///< measured against rank 0
  double clock_offset_ms = 0.0;
  double clock_uncertainty_ms = 0.0;
  std::vector<LinkFacts> links;
  std::string links_problem;
  std::string meeting_problem;  ///< ranks are missing or not alike; links were not tried
};

[[nodiscard]] std::string to_json(const Facts& facts);
/// Error{kCorrupt} for what to_json did not write.
[[nodiscard]] Facts parse_facts(const std::string& text);

}  // namespace concerto::doctor
