// See job_data.hpp.
#include "cluster/start/job_data.hpp"

#include <filesystem>
#include <optional>
#include <string>
#include <utility>

#include <fmt/format.h>
#include <unistd.h>

#include "concerto/base/checksum.hpp"
#include "concerto/base/pages.hpp"

#include "base/storage/listing_cache.hpp"
#include "base/storage/remote_directory.hpp"
#include "base/storage/storage.hpp"
#include "data/bytes/file_shares.hpp"
#include "setup/data/prepared_source.hpp"
#include "setup/data/preparing.hpp"

namespace concerto {
namespace {

constexpr const char* kPreparedName = "prepared";

/// Changes with the files and with all settings that decide what is read from them.
std::string key_of_text(const Config& config, const ReadingRules& rules, const SharedKey& key) {
  Config reading;
  reading.data = config.data;
  std::string text = fmt::format("{} {} {} {} {} {} {} {} {}", CONCERTO_VERSION, config_to_json(reading),
                                 rules.is_implicit, rules.use_values, rules.need_values, rules.half_life_seconds,
                                 rules.keep_left_out, rules.trains_on_validation, key ? key->id() : 0);
  text += fmt::format(" {} {} {} {}", rules.keep_times, rules.wants_times, rules.keeps_repeats, rules.is_automatic);
  for (const std::string& file : {config.data.train, config.data.test, config.data.validation_file}) {
    if (file.empty()) continue;
    text += fmt::format(" {}", Dataset::is_prepared(file) ? storage::identity_in(file, "prepared.bin").changed_ns
                                                          : static_cast<std::int64_t>(stamp_of_input(file).digest));
  }
  return checksum_text(checksum(std::as_bytes(std::span(text))));
}

/// Nothing for data that is read faster than it is written, and where this worker may write nowhere.
std::optional<std::filesystem::path> place_for_text(const Config& config, const ReadingRules& rules, ThreadPool& pool) {
  constexpr std::uint64_t kSmallBytes = std::uint64_t{1} << 20U;
  const std::string& file = config.data.train;
  const bool is_prepared = Dataset::is_prepared(file);
  if (is_prepared &&
      !is_built_again(PreparedSource(file, pool), config.data, rules, {config.compute.memory_limit_bytes}, {}))
    return std::nullopt;
  if ((is_prepared ? predict_loading_bytes(file, true, 0) : stamp_of_input(file).bytes) < kSmallBytes)
    return std::nullopt;
  for (const std::string& neighbor : {config.output.model, config.data.train}) {
    std::filesystem::path folder = storage::folder_beside(neighbor);
    if (access(folder.c_str(), W_OK) == 0) return folder;
  }
  return std::nullopt;
}

/// If the workers' files differ, each directory is filled alone, and comparing the results then names the difference.
bool shares_the_work(const Preparation& task, const data::Team& team) {
  if (team.any(!can_spill(task)) || !data::have_same_files(team, task.data.train)) return false;
  const std::string& test = task.data.test;
  return !team.any(!test.empty() && !Dataset::is_prepared(test)) || data::have_same_files(team, test);
}

std::unique_ptr<SharedDirectory> filled_directory(const std::filesystem::path& folder, const JobLoading& job,
                                                  const Loader& loader) {
  const data::Team& team = job.team;
  const SharedKey key = AtRestKey::held_or_read(job.config.security.at_rest_key);
  const std::string name = key_of_text(job.config, job.rules, key);
  std::unique_ptr<SharedDirectory> found = SharedDirectory::find(folder, name);
  if (!team.any(found == nullptr)) return found;
  Preparation task{loader, {}, key};
  const auto fill = [&](const std::filesystem::path& path) {
    Preparation alone = task;
    alone.budget.ranks = 1;  // The other workers of this machine wait meanwhile, so their memory is free.
    alone.directory = path / kPreparedName;
    alone.log = job.log;
    prepare(alone);
  };
  if (team.size() == 1) return SharedDirectory::fill_or_await(folder, name, fill, job.stop);

  std::unique_ptr<SharedDirectory> made = SharedDirectory::make_for_team(folder, name, team);
  bool is_shared = shares_the_work(task, team);
  try {
    task.directory = made->path() / kPreparedName;
    if (is_shared) team.together([&] { prepare_spilled(task, team, made->is_own()); });
  } catch (const MemoryShortage& shortage) {
    if (team.index() == 0)
      job.log.info(fmt::format("a worker's memory is too small for {}, so the workers do not share the preparation",
                               shortage.message()));
    release_freed_memory();
    is_shared = false;
  } catch (const Error& error) {
    if (error.code() != ErrorCode::kIo) throw;
    team.together([] {});  // This throws if the cause was a lost worker.
    if (team.index() == 0) job.log.warn(std::string("the workers cannot share the preparation: ") + error.what());
    is_shared = false;
  }
  if (!made->is_own()) return made;
  if (!is_shared) fill(made->path());
  made->mark_filled();
  return made;
}

}  // namespace

JobData load_job_data(const JobLoading& job, ThreadPool& pool) {
  const storage::ListingCache listings;
  const std::optional<std::filesystem::path> folder = place_for_text(job.config, job.rules, pool);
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
      std::unique_ptr<SharedDirectory> directory;
      std::optional<LoadedData> data;
      loading.team.together([&] { directory = filled_directory(*folder, loading, loader); });
      release_freed_memory();
      loading.team.together([&] { data = loader.load_prepared_for_job(directory->path() / kPreparedName); });
      if (data) return {std::move(directory), *std::move(data)};
    } catch (const Error& error) {
      if (error.code() != ErrorCode::kIo) throw;
      loading.team.together([] {});  // This throws if the cause was a lost worker.
      job.log.warn(std::string("cannot share the prepared data with other workers, so this worker reads all of it: ") +
                   error.what());
    }
  }
  return {nullptr, loader.load()};
}

}  // namespace concerto
