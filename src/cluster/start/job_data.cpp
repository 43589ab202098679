// Prepares a job's data in a shared directory and loads it from there (see job_data.hpp).
#include "cluster/start/job_data.hpp"

#include <atomic>
#include <chrono>
#include <filesystem>
#include <functional>
#include <memory>
#include <optional>
#include <random>
#include <stop_token>
#include <string>
#include <system_error>
#include <thread>
#include <utility>
#include <vector>

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"

#include "base/checksum.hpp"
#include "base/system/descriptor.hpp"
#include "base/system/pages.hpp"
#include "base/team.hpp"
#include "io/storage/listing_cache.hpp"
#include "io/storage/remote_directory.hpp"
#include "io/storage/storage.hpp"
#include "load/prepared_source.hpp"
#include "load/preparing.hpp"

namespace concerto {
namespace {

constexpr const char* kLockSuffix = ".lock";
constexpr const char* kFilledMark = "filled";
constexpr const char* kNamePrefix = ".concerto-data-";

std::string lock_file_of(const std::filesystem::path& directory) {
  return directory.string() + kLockSuffix;
}

/// Tries to lock the directory's lock file. Also returns false if the file is not open, or has been removed since it
/// was opened.
bool try_lock(const Descriptor& file, int kind, const std::filesystem::path& directory) {
  struct stat held {};
  struct stat named {};
  return file && flock(file.get(), kind | LOCK_NB) == 0 && fstat(file.get(), &held) == 0 &&
         stat(lock_file_of(directory).c_str(), &named) == 0 && held.st_ino == named.st_ino;
}

/// Returns the directories whose key begins with `key`, which are found through their lock files.
std::vector<std::filesystem::path> directories_in(const std::filesystem::path& folder, const std::string& key) {
  std::vector<std::filesystem::path> found;
  std::error_code error;
  for (std::filesystem::directory_iterator entry(folder, error), end; !error && entry != end; entry.increment(error)) {
    std::filesystem::path path = entry->path();
    if (path.extension() == kLockSuffix && path.filename().string().starts_with(kNamePrefix + key))
      found.push_back(path.replace_extension());
  }
  return found;
}

void remove_unused_in(const std::filesystem::path& folder) {
  for (const std::filesystem::path& directory : directories_in(folder, "")) {
    const Descriptor lock(open(lock_file_of(directory).c_str(), O_RDWR | O_CLOEXEC | O_NOFOLLOW));
    if (!try_lock(lock, LOCK_EX, directory)) continue;
    std::error_code ignored;
    std::filesystem::remove(directory / kFilledMark, ignored);
    std::filesystem::remove_all(directory, ignored);
    unlink(lock_file_of(directory).c_str());
  }
}

/// A temporary directory that one of several processes fills, all of them read, and the last one removes. They
/// need nothing in common but a file system with locks.
///
/// There is a lock file beside the directory. Readers hold a shared lock. Filling and removing need an exclusive one.
class SharedDirectory {
 public:
  using Fill = std::function<void(const std::filesystem::path&)>;

  /// Returns a filled directory in `folder` for this key, or null.
  [[nodiscard]] static std::unique_ptr<SharedDirectory> find(const std::filesystem::path& folder,
                                                             const std::string& key) {
    for (const std::filesystem::path& path : directories_in(folder, key)) {
      auto directory = std::make_unique<SharedDirectory>(path);
      if (directory->try_lock_shared(false) && directory->is_filled()) return directory;
    }
    remove_unused_in(folder);  // Free the disk space of unused directories.
    return nullptr;
  }

  /// Fills the directory for `key`, or waits while another process fills it. The processes need not know of each other.
  /// Throws Error{kIo}, Error{kCancelled}, and whatever `fill` throws.
  [[nodiscard]] static std::unique_ptr<SharedDirectory> fill_or_await(const std::filesystem::path& folder,
                                                                      const std::string& key, const Fill& fill,
                                                                      const std::stop_token& stop) {
    auto directory = std::make_unique<SharedDirectory>(folder / (kNamePrefix + key));
    std::random_device random;  // Random delays keep processes from blocking each other in lockstep.
    while (!directory->try_to_use(fill)) {
      directory->lock_.reset();
      if (stop.stop_requested()) throw Error(ErrorCode::kCancelled, "stopped while loading data; nothing was saved");
      std::this_thread::sleep_for(std::chrono::milliseconds(5 + random() % 20));
    }
    return directory;
  }

  /// Gives the members that share a file system one new, empty directory. Its name is new too, so a worker that froze
  /// while filling an earlier directory does not block it.
  /// Every member creates a directory, and then uses the first of the members' directories that is visible in its file
  /// system.
  [[nodiscard]] static std::unique_ptr<SharedDirectory> make_for_team(const std::filesystem::path& folder,
                                                                      const std::string& key, const data::Team& team) {
    const auto named = [&](std::uint64_t token) {
      return std::make_unique<SharedDirectory>(folder / fmt::format("{}{}-{:016x}", kNamePrefix, key, token));
    };
    std::random_device random;
    const std::uint64_t token = std::uint64_t{random()} << 32U | random();
    auto own = named(token);
    while (!own->try_lock_shared(true)) own->lock_.reset();
    if (mkdir(own->path_.c_str(), 0700) != 0) throw io_error("create", own->path_.string());
    own->creator_ = team.index();
    const std::vector<std::uint64_t> tokens = team.gather(token);
    std::size_t chosen = 0;
    std::unique_ptr<SharedDirectory> other;
    for (; chosen < team.index(); ++chosen) {
      other = named(tokens[chosen]);
      other->creator_ = chosen;
      if (other->try_lock_shared(false)) break;
    }
    const bool is_other_filled = team.gather(chosen)[chosen] == chosen && chosen != team.index();
    return is_other_filled ? std::move(other) : std::move(own);
  }

  /// Only stores the path, without locking or creating the directory.
  explicit SharedDirectory(std::filesystem::path path) : path_(std::move(path)) {}
  /// Releases the directory and removes it if it is unused. Also removes unused directories that killed processes have
  /// left.
  ~SharedDirectory() {
    if (!lock_) return;
    lock_.reset();
    remove_unused_in(path_.parent_path());
  }

  SharedDirectory(const SharedDirectory&) = delete;
  SharedDirectory& operator=(const SharedDirectory&) = delete;

  [[nodiscard]] const std::filesystem::path& path() const noexcept { return path_; }
  /// Returns the index of the team member that created the directory.
  [[nodiscard]] std::size_t creator() const noexcept { return creator_; }
  void mark_filled() const { write_file(path_ / kFilledMark, ""); }

 private:
  [[nodiscard]] bool try_to_use(const Fill& fill) {
    if (try_lock_shared(true) && is_filled()) return true;
    if (!try_lock(lock_, LOCK_EX, path_)) return false;
    if (!is_filled()) {
      std::error_code ignored;
      std::filesystem::remove_all(path_, ignored);
      if (mkdir(path_.c_str(), 0700) != 0) throw io_error("create", path_.string());
      fill(path_);
      mark_filled();
    }
    return try_lock(lock_, LOCK_SH, path_) && is_filled();
  }

  [[nodiscard]] bool try_lock_shared(bool creates) {
    const std::string file = lock_file_of(path_);
    lock_.reset(open(file.c_str(), O_RDWR | O_CLOEXEC | O_NOFOLLOW | (creates ? O_CREAT : 0), 0600));
    if (creates && !lock_) throw io_error("create", file);
    if (creates && flock(lock_.get(), LOCK_SH | LOCK_NB) != 0 && errno != EWOULDBLOCK) throw io_error("lock", file);
    return try_lock(lock_, LOCK_SH, path_);
  }

  [[nodiscard]] bool is_filled() const { return access((path_ / kFilledMark).c_str(), F_OK) == 0; }

  std::filesystem::path path_;
  Descriptor lock_;
  std::size_t creator_ = 0;
};

constexpr const char* kPreparedName = "prepared";

/// Returns a key for the prepared data. It changes with the input files and with every setting that affects what is
/// read from them.
std::string prepared_data_key(const Config& config, const DataSpec& rules, const SharedKey& key) {
  Config reading;
  reading.data = config.data;
  std::string text = fmt::format("{} {} {} {} {} {} {} {} {}", CONCERTO_VERSION, config_to_json(reading),
                                 rules.is_implicit, rules.use_values, rules.need_values, rules.half_life_seconds,
                                 rules.keep_left_out, rules.trains_on_validation, key ? key->id() : 0);
  text += fmt::format(" {} {} {} {} {}", rules.nets_returns, rules.keep_times, rules.wants_times, rules.keeps_repeats,
                      rules.is_automatic);
  for (const std::string& file : {config.data.train, config.data.test, config.data.validation_file}) {
    if (file.empty()) continue;
    text += fmt::format(" {}", Dataset::is_prepared(file)
                                   ? storage::identity_of_contained_file(file, "prepared.bin").changed_ns
                                   : static_cast<std::int64_t>(stamp_of_input(file).digest));
  }
  return checksum_text(checksum(std::as_bytes(std::span(text))));
}

/// Returns the folder in which to prepare the data. Returns nullopt if the data is small or is prepared and needs no
/// rebuild, so that reading it directly is faster, or if this worker has no writable folder.
std::optional<std::filesystem::path> choose_preparation_folder(const Config& config, const DataSpec& rules,
                                                               ThreadPool& pool) {
  constexpr std::uint64_t kSmallBytes = std::uint64_t{1} << 20U;
  const std::string& file = config.data.train;
  const bool is_prepared = Dataset::is_prepared(file);
  if (is_prepared &&
      !needs_rebuild(PreparedSource(file, pool), config.data, rules, {config.compute.memory_limit_bytes}, {}))
    return std::nullopt;
  if ((is_prepared ? predict_loading_bytes(file, true, 0) : stamp_of_input(file).bytes) < kSmallBytes)
    return std::nullopt;
  for (const std::string& neighbor : {config.output.model, config.data.train}) {
    std::filesystem::path folder = storage::folder_beside(neighbor);
    if (access(folder.c_str(), W_OK) == 0) return folder;
  }
  return std::nullopt;
}

/// Prepares the data alone. The other workers of this machine wait meanwhile, so their memory is free.
void prepare_directory_alone(Preparation task, const std::filesystem::path& path) {
  task.budget.ranks = 1;
  task.directory = path / kPreparedName;
  std::filesystem::remove_all(task.directory);  // A failed joint preparation may have left files here.
  prepare(task);
}

/// Whether the workers are still loading the data together. If so, a missing part of the prepared data means that a
/// worker has failed, and the others start over.
using TeamIsLoading = std::shared_ptr<std::atomic<bool>>;

/// Returns the fallback with which a worker prepares all data again in the middle of a job. The fallback reads
/// timestamps from the input only if the jointly prepared data has them.
PartService::PrepareAll make_fallback_preparation(const Preparation& task, const std::filesystem::path& folder,
                                                  const std::string& name, const std::filesystem::path& in_parts,
                                                  const TeamIsLoading& is_loading) {
  const auto whole = std::make_shared<std::unique_ptr<SharedDirectory>>();
  return [=, threads = task.pool->size()] {
    if (*is_loading) throw Error(ErrorCode::kIo, "no worker supplies a part of the prepared data", in_parts.string());
    task.log.warn("no other worker can supply a part of the prepared data, so this worker prepares all of it again");
    ThreadPool pool(threads);  // The task's own pool is busy reading the rows.
    Preparation alone = task;
    alone.pool = &pool;
    alone.stop = {};
    alone.log = {};
    const bool has_times = PreparedDirectory(in_parts, pool).header().has_times;
    alone.rules.is_automatic = alone.rules.is_automatic || has_times;
    alone.rules.wants_times = alone.rules.wants_times && has_times;
    const auto fill = [&alone](const std::filesystem::path& path) {
      alone.directory = path / kPreparedName;
      prepare_spilled(alone);
    };
    *whole = SharedDirectory::fill_or_await(folder, name + "-whole", fill, {});
    return (*whole)->path() / kPreparedName;
  };
}

/// Prepares the data together, one part per member. Returns false if the members must prepare it alone after all.
bool prepare_in_parts(const Preparation& task, const JobLoading& job, std::size_t home, PartService& service) try {
  const data::Team& team = job.team;
  if (!can_prepare_together(task, team)) return false;
  prepared::PartHomes homes{team.gather(std::uint64_t{home})};
  team.run_together([&] {
    if (homes.homes_in_copy_order(0).size() > homes.copies && !service.listen(team, home == team.index()))
      homes.copies = team.size();
    prepare_together(task, team, homes);
  });
  return true;
} catch (const builder::MemoryShortage& shortage) {
  task.log.info(fmt::format("a worker's memory is too small for {}, so the workers do not share the preparation",
                            shortage.message()));
  release_freed_memory();
  return false;
} catch (const Error& error) {
  if (error.code() != ErrorCode::kIo) throw;
  job.team.run_together([] {});  // This throws if the cause was a lost worker.
  task.log.warn(std::string("the workers cannot share the preparation: ") + error.what());
  return false;
}

JobDirectory prepare_job_directory(const std::filesystem::path& folder, const JobLoading& job, const Preparation& task,
                                   const TeamIsLoading& is_loading) {
  const data::Team& team = job.team;
  const std::string name = prepared_data_key(job.config, job.rules, task.key);
  Preparation alone = task;
  alone.log = job.log;
  std::unique_ptr<SharedDirectory> files = SharedDirectory::find(folder, name);
  // An existing directory may rely on parts from workers that have exited. A sole worker tries it anyway, but a team
  // prepares new parts.
  const bool is_filled =
      team.size() == 1 || !team.any(!files || PartService::needs_remote_parts(files->path() / kPreparedName));
  if (!is_filled) files = SharedDirectory::make_for_team(folder, name, team);
  if (!files)
    files = SharedDirectory::fill_or_await(folder, name, std::bind_front(prepare_directory_alone, alone), job.stop);
  Preparation shared = task;
  shared.directory = files->path() / kPreparedName;
  auto service =
      make_part_service(shared.directory, job.links,
                        make_fallback_preparation(alone, folder, name, shared.directory, is_loading), job.log);
  const bool is_in_parts = !is_filled && prepare_in_parts(shared, job, files->creator(), *service);
  if (!is_filled && files->creator() == team.index()) {
    if (!is_in_parts) prepare_directory_alone(alone, files->path());
    files->mark_filled();
  }
  return {std::move(files), std::move(service)};
}

}  // namespace

JobData load_job_data(const JobLoading& job, ThreadPool& pool) {
  const storage::ListingCache listings;
  const std::optional<std::filesystem::path> folder = choose_preparation_folder(job.config, job.rules, pool);
  const bool is_any_without_place = job.team.any(!folder);
  const bool is_first = job.team.index() == 0;
  const Loader loader{job.config.data,
                      job.rules,
                      job.budget,
                      &pool,
                      is_first ? job.log : Log(),
                      job.stop,
                      is_first ? LoaderRole::kFirstWorker : LoaderRole::kWorker};
  if (folder) {
    JobLoading loading = job;
    if (is_any_without_place) loading.team = {};
    try {
      const Preparation task{loader, {}, AtRestKey::held_or_read(job.config.security.at_rest_key)};
      const auto is_loading = std::make_shared<std::atomic<bool>>(loading.team.size() > 1);
      JobDirectory directory;
      std::optional<PreparedSource> source;
      std::optional<LoadedData> data;
      loading.team.run_together([&] { directory = prepare_job_directory(*folder, loading, task, is_loading); });
      release_freed_memory();
      loading.team.run_together([&] {
        source.emplace(directory.parts->directory(), pool, std::bind_front(&PartService::read, directory.parts));
        directory.parts->open(source->files->parts(), task.key);
      });
      loading.team.run_together([&] { data = loader.load_prepared_for_job(source.value()); });
      *is_loading = false;
      if (data) return {std::move(directory), *std::move(data)};
    } catch (const Error& error) {
      if (error.code() != ErrorCode::kIo) throw;
      loading.team.run_together([] {});  // This throws if the cause was a lost worker.
      job.log.warn(std::string("cannot share the prepared data with other workers, so this worker reads all of it: ") +
                   error.what());
    }
  }
  return {{}, loader.load()};
}

}  // namespace concerto
