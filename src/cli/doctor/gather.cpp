// Asking the system.
#include "cli/doctor/gather.hpp"

#include <algorithm>
#include <array>
#include <fstream>
#include <list>
#include <memory>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <netdb.h>
#include <sys/resource.h>
#include <sys/socket.h>

#include "concerto/base/error.hpp"

#include "base/system/processors.hpp"
#include "base/system/shared_library.hpp"
#include "base/thread_pool.hpp"
#include "cluster/membership/connections.hpp"
#include "cluster/run/sizing/job_sizes.hpp"
#include "cluster/run/sizing/rank_memory.hpp"
#include "comm/communicators.hpp"
#include "comm/ports.hpp"
#include "comm/trust.hpp"
#include "compute/backends.hpp"
#include "config/parsing/gpu_name.hpp"
#include "config/paths.hpp"
#include "config/train_options.hpp"
#include "data/dataset.hpp"
#include "load/fitted_settings.hpp"
#include "load/reading_rules.hpp"
#include "load/training_data.hpp"
#include "machine/engine.hpp"
#include "machine/machine.hpp"
#include "machine/memory.hpp"
#include "run/disk_space.hpp"
#include "run/training_memory.hpp"

namespace concerto::doctor {
namespace {

std::string number_of(const sockaddr* address) {
  std::array<char, NI_MAXHOST> text{};
  const socklen_t size = address->sa_family == AF_INET ? sizeof(sockaddr_in) : sizeof(sockaddr_in6);
  return getnameinfo(address, size, text.data(), text.size(), nullptr, 0, NI_NUMERICHOST) == 0 ? text.data() : "";
}

bool is_internet(const sockaddr* address) {
  return address != nullptr && (address->sa_family == AF_INET || address->sa_family == AF_INET6);
}

std::vector<std::string> interfaces_up() {
  std::vector<std::string> found;
  ifaddrs* raw = nullptr;
  if (getifaddrs(&raw) != 0) return found;
  const std::unique_ptr<ifaddrs, decltype(&freeifaddrs)> all(raw, &freeifaddrs);
  for (const ifaddrs* one = all.get(); one != nullptr; one = one->ifa_next) {
    if ((one->ifa_flags & IFF_UP) == 0 || !is_internet(one->ifa_addr)) continue;
    found.push_back(fmt::format("{} {}", one->ifa_name, number_of(one->ifa_addr)));
  }
  return found;
}

std::vector<std::string> addresses_of(const std::string& name) {
  std::vector<std::string> found;
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* raw = nullptr;
  if (getaddrinfo(name.c_str(), nullptr, &hints, &raw) != 0) return found;
  const std::unique_ptr<addrinfo, decltype(&freeaddrinfo)> all(raw, &freeaddrinfo);
  for (const addrinfo* one = all.get(); one != nullptr; one = one->ai_next) {
    if (is_internet(one->ai_addr)) found.push_back(number_of(one->ai_addr));
  }
  return found;
}

/// Takes ports as ranks would, and gives them back. No rank of the job holds one before all have met.
std::uint32_t ports_lacking(const std::string& range, std::uint32_t needed) {
  std::list<ReservedPort> taken;
  try {
    while (taken.size() < needed) taken.emplace_back("0.0.0.0", parse_port_range(range));
  } catch (const Error&) {
    return needed - static_cast<std::uint32_t>(taken.size());
  }
  return 0;
}

/// What a library says of its version by a function that writes it as one number; nothing where it is not there.
std::optional<int> version_of(const char* library, const char* function, const char* package = "cuda_runtime") {
  const auto ask = SharedLibrary::search({library}, package).find<int (*)(int*)>(function);
  int version = 0;
  return ask != nullptr && ask(&version) == 0 ? std::optional(version) : std::nullopt;
}

bool would_use_gpu(const Config& config, const Facts& facts) {
  return facts.cuda_obstacle.empty() && (config.compute.backend == "auto" || parse_gpu_index(config.compute.backend));
}

void look_for_gpu(const Config& config, Facts& facts) {
  if (std::ifstream version("/proc/driver/nvidia/version"); version) std::getline(version, facts.driver);
  const auto cuda_text = [](int version) { return fmt::format("{}.{}", version / 1000, version % 1000 / 10); };
  if (const auto cuda = version_of("libcuda.so.1", "cuDriverGetVersion")) facts.cuda_driver = cuda_text(*cuda);
  for (const char* runtime : {"libcudart.so.13", "libcudart.so.12", "libcudart.so"}) {
    const auto cuda = facts.cuda_runtime.empty() ? version_of(runtime, "cudaRuntimeGetVersion") : std::nullopt;
    if (cuda) facts.cuda_runtime = cuda_text(*cuda);
  }
  if (const auto nccl = version_of("libnccl.so.2", "ncclGetVersion", "nccl")) {
    facts.nccl = fmt::format("{}.{}.{}", *nccl / 10'000, *nccl % 10'000 / 100, *nccl % 100);
  }
  try {
    facts.cuda_obstacle = cuda_obstacle(parse_gpu_index(config.compute.backend).value_or(0));
  } catch (const Error& error) {
    facts.cuda_obstacle = error.what();
  }
  facts.nccl_obstacle = nccl_obstacle({});
  find_device(facts.place, config.cluster, would_use_gpu(config, facts));
}

/// How many workers are enough if each has `total` bytes, and how much memory jobs of some sizes take. A worker holds
/// `held` bytes before it trains.
void describe_sizing(const WorkerMemory& job, Rank ranks, std::uint64_t total, std::uint64_t held, bool fits_alone,
                     Facts& facts) {
  const std::uint64_t room = total - std::min(total, limit_that_fits(held, 0));
  const std::optional<Rank> fewest = job.fewest_workers(room);
  facts.enough_workers = fewest.value_or(0);
  if (facts.rank != 0) return;
  facts.can_be_sized = fits_alone || fewest;
  std::vector<std::string> sizes;
  for (Rank workers = fewest.value_or(2); sizes.size() < 3; workers *= 2) {
    const ShardedOptions layout = job.layout_for(workers, room);
    sizes.push_back(fmt::format("{} workers need {} each ({})", workers,
                                bytes_text(limit_that_fits(held, job.bytes(layout, workers))),
                                layout.is_partitioned ? "partitioned" : "replicated"));
  }
  const std::string enough = fits_alone ? "one process is enough"
                             : fewest   ? fmt::format("{} workers are enough", *fewest)
                                        : "no number of workers is enough";
  facts.sizing = fmt::format("with {} for each worker, {}; {}", bytes_text(total), enough, fmt::join(sizes, ", "));
  const Rank workers = ranks > 1 ? ranks : fewest.value_or(2);
  facts.sizing += fmt::format("; each of {} machines stores about {} of prepared data", workers,
                              bytes_text(predict_stored_bytes(job, workers)));
  if (const auto sent = predict_sent_bytes(job, job.layout_for(workers, room)))
    facts.sizing += fmt::format(", and sends {} per epoch", bytes_text(*sent));
}

void describe_gpu_memory(WorkerMemory job, Rank ranks, Facts& facts) {
  job.data->features.apply_to(job.options);
  const std::uint64_t free = gpu_free_bytes(job.config.compute);
  Rank enough = 1;
  while (enough <= kBlocksPerTable && job.least_gpu_bytes(enough > 1 ? enough : 0) > free) ++enough;
  const std::string count = enough == 1                ? "one such GPU is enough"
                            : enough > kBlocksPerTable ? "no number of such GPUs is enough"
                                                       : fmt::format("the data needs {} such GPUs, with {} on each",
                                                                     enough, bytes_text(job.least_gpu_bytes(enough)));
  const std::uint64_t need = job.least_gpu_bytes(ranks);
  facts.gpu_memory =
      fmt::format("training needs about {}, and {} is free; {}", bytes_text(need), bytes_text(free), count);
  if (need <= free) return;
  facts.gpu_remedy = enough > kBlocksPerTable || enough <= ranks
                         ? "lower model.rank, or use GPUs with more memory"
                         : fmt::format("start {} workers with concerto-launch, or lower model.rank", enough);
}

/// What memory and disk training takes, by the code that `train` refuses it with: once the data is there, so text is
/// read for it, unless reading alone does not fit. `ranks`: 0 for one process. Sets `shape` if the data was read.
void predict_needs(const Config& config, Rank ranks, Facts& facts, std::optional<MemoryShape>& shape) {
  const DataSpec rules = reading_rules(config.model);
  const std::uint64_t loading =
      predict_loading_bytes(config.data.train, rules.use_values, config.data.users + config.data.items);
  facts.memory_needed = loading;
  facts.memory_of = "reading " + config.data.train;
  const std::uint64_t limit = config.compute.memory_limit_bytes;
  const bool is_prepared = Dataset::is_prepared(config.data.train);
  const MemoryBudget of_machine{.ranks = facts.local_size};
  const bool is_too_much = loading > memory_left(of_machine) || (limit > 0 && loading + resident_bytes() > limit);
  if (is_too_much && !is_prepared) return;
  const bool streams = ranks == 0 && is_streamed(config.data.train, {.configured_bytes = limit});
  ThreadPool pool(config.compute.threads > 0 ? config.compute.threads : facts.threads);
  const std::uint64_t before = resident_bytes();
  LoadedData data = Loader{with_data_defaults(config).data, rules, {limit}, &pool, {}, {}, LoaderRole::kWorker}.load();
  const std::uint64_t with_interactions = resident_bytes();
  data.features = load_features(config, data.train, {}, data.read_as.columns);
  const std::uint64_t side_data = std::max(resident_bytes(), with_interactions) - with_interactions;
  data.train.drop_pages();
  const std::uint64_t held = std::max(resident_bytes(), before) - before;
  if (!is_prepared || ranks > 0) facts.data_parts = data.parts;
  const Config fitted = fit_settings(config, data.train);
  const WorkerMemory job(fitted, train_options(fitted), data, pool.size());
  shape = job.shape;
  if (would_use_gpu(config, facts)) describe_gpu_memory(job, ranks, facts);
  const std::uint64_t room = memory_left({.configured_bytes = limit, .ranks = facts.local_size});
  facts.memory_needed =
      ranks > 0 ? held + job.bytes(job.layout_for(ranks, room), ranks)
                : (is_prepared && !streams ? loading + side_data : held) +
                      predict_host_bytes(fitted, job.shape, "cpu", data.features.fitting_bytes(job.options));
  const bool fits = facts.memory_needed <= held + room;
  if (streams && !fits) facts.memory_needed = memory_to_request(config.data.train, facts.memory_needed);
  facts.memory_of = fmt::format("training with {} factors", fitted.model.rank);
  if (facts.rank == 0) facts.model_size = predict_model_size(data.train, job.options, fitted);
  // A job prepares text once, so its workers do not hold the whole data set. When they check their memory, they have
  // met the others, which maps more of the program and opens connections.
  constexpr std::uint64_t kRendezvousBytes = std::uint64_t{16} << 20U;
  describe_sizing(job, ranks, limit > 0 ? limit : available_memory_bytes() + resident_bytes(),
                  before + std::max(is_prepared ? held : 0, side_data + kRendezvousBytes), ranks == 0 && fits, facts);
}

/// What `check` throws, as text.
template <class Check>
std::string problem_of(const Check& check) {
  try {
    check();
    return {};
  } catch (const std::exception& error) {
    return error.what();
  }
}

/// Without data, checks the configured solver with the kernels for long rows too.
void run_gpu_check(const Config& config, Rank ranks, std::optional<MemoryShape> shape, Facts& facts) {
  if (!would_use_gpu(config, facts)) return;
  facts.is_gpu_checked = true;
  try {
    if (!shape) {
      shape = memory_shape(train_options(config));
      shape->users = kNoRow;
    }

    facts.gpu_failure = check_gpu(config.compute, *shape, {.has_features = true, .is_job = ranks > 0});
  } catch (const Error& error) {
    facts.is_gpu_checked = false;
    facts.cuda_obstacle = "the GPU self-check could not run: " + error.message();
  }
}

void look_at_files(const Config& config, Rank ranks, Facts& facts, std::optional<MemoryShape>& shape) {
  facts.data_problem = problem_of([&] {
    require_inputs(config.data);
    predict_needs(config, ranks, facts, shape);
  });
  if (facts.rank != 0) return;
  facts.output_problem = problem_of([&] {
    require_model_target(config.output.model, config.output.tag, "output.model");
    if (!config.output.report.empty()) require_file_target(config.output.report, "output.report");
    facts.disk = disk_of_model(config.output.model);
  });
}

}  // namespace

CertificateFacts look_at_certificate(const std::string& pem, const std::string& what) {
  CertificateFacts facts;
  facts.what = what;
  facts.problem = problem_of([&] {
    const Validity validity = validity_of(pem, what);
    const auto hours = [](WallTime time) {
      return std::chrono::duration<double, std::ratio<3600>>(time - std::chrono::system_clock::now()).count();
    };
    facts.hours_until_begin = hours(validity.from);
    facts.hours_left = hours(validity.until);
  });
  return facts;
}

Facts gather(const Config& config, bool has_config, const std::optional<JobEnvironment>& job) {
  Facts facts;
  if (job) {
    facts.rank = job->rank;
    facts.local_size = job->local_size;
  }
  facts.place = place_of_this_process(config.cluster);
  if (job) find_way_to_store(facts.place, config.cluster, job->store);
  facts.ports = config.cluster.ports;
  if (!job || job->local_rank == 0) facts.ports_lacking = ports_lacking(facts.ports, facts.local_size);
  facts.interfaces = interfaces_up();
  facts.name_addresses = addresses_of(facts.place.host);
  rlimit files{};
  if (getrlimit(RLIMIT_NOFILE, &files) == 0) {
    facts.open_files = files.rlim_cur;
    facts.open_files_most = files.rlim_max;
  }
  const ThreadChoice choice = choose_threads(processors_of_this_process(), facts.local_size);
  facts.threads = choice.threads;
  facts.threads_reason = choice.reason;
  if (const std::uint64_t capacity = memory_capacity_bytes(); capacity < physical_memory_bytes())
    facts.memory_limit = capacity;
  facts.memory_available = available_memory_bytes();
  facts.memory_held = resident_bytes();
  look_for_gpu(config, facts);
  const Rank ranks = job ? job->world_size : 0;
  std::optional<MemoryShape> shape;
  if (has_config) look_at_files(config, ranks, facts, shape);
  run_gpu_check(config, ranks, shape, facts);
  return facts;
}

}  // namespace concerto::doctor
