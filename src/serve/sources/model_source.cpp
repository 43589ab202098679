// Implements the source for a model directory. A background thread loads new models. Reads at the levels `strong` and
// `bounded` check a local directory themselves, and wait for that thread if the model has changed or is on S3.
#include "serve/sources/model_source.hpp"

#include <condition_variable>
#include <ctime>
#include <exception>
#include <thread>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"
#include "concerto/model/versions.hpp"

#include "base/checksum.hpp"
#include "base/system/pages.hpp"
#include "io/storage/listing_cache.hpp"
#include "io/storage/remote_directory.hpp"
#include "io/storage/requests.hpp"
#include "io/storage/storage.hpp"
#include "recommend/lists.hpp"
#include "serve/views/model_views.hpp"

namespace concerto::serve {
namespace {

constexpr std::chrono::seconds kModelPollInterval{1};
constexpr std::chrono::seconds kS3PollInterval{5};  // S3 charges for each request.
constexpr std::chrono::seconds kRetryLoadAfter{10};

/// Identifies the model that a path resolves to, without reading the model.
struct ModelLocation {
  std::filesystem::path folder;
  FileIdentity manifest;
  bool operator==(const ModelLocation&) const = default;
};

ModelLocation locate_served_model(const std::filesystem::path& path) {
  const storage::ListingCache listings;
  const std::filesystem::path folder = model_folder(path);
  storage::forget_listings();  // A listing may round the modification time differently from the object's header.
  return {folder, storage::identity_of_contained_file(folder, "manifest.json")};
}

/// Returns the folder with the pointer files that determine which model an S3 path resolves to. They are all in this
/// one folder, so a single listing reveals any change.
std::filesystem::path pointer_folder(const std::filesystem::path& path) {
  const ModelReference named = split_reference(path);
  return named.version.empty() || named.version == "current" ? named.directory : model_folder(path);
}

/// Returns the names and modification times of the folder's files as one string, or an empty string if the folder
/// cannot be listed.
std::string pointer_fingerprint(const std::filesystem::path& folder) {
  std::string stamp;
  storage::ignoring_errors([&] {
    for (const storage::Entry& entry : storage::list(folder))
      stamp += fmt::format("{} {}\n", entry.name, entry.modified_ns);
  });
  return stamp;
}

struct LoadedModel {
  ModelLocation place;
  std::string version;
  std::shared_ptr<const View> view;
  std::uint64_t rules = 0;  ///< How many reloads of the `ListRules` files had been requested when `view` was made.
  std::optional<std::int64_t> trained_at{};
  std::shared_ptr<const View> without_rules{};
};

/// Returns the training time in seconds since 1970, or nullopt for models in format 1, which do not record it.
std::optional<std::int64_t> time_of_training(const Model& model) {
  std::tm time{};
  if (::strptime(model.trained.time_of_training().c_str(), "%Y-%m-%dT%H:%M:%S", &time) == nullptr) return std::nullopt;
  return timegm(&time);
}

class ModelSource final : public Source {
 public:
  explicit ModelSource(ModelSourceOptions options) : options_(std::move(options)) {
    if (storage::is_remote(options_.model)) {
      pointers_ = pointer_folder(options_.model);
      settled_stamp_ = pointer_fingerprint(pointers_);
    }
    install_model(load(options_.model, options_.cache_bytes));
    thread_ = std::jthread([this](const std::stop_token& stop) { watch(stop); });
  }

  std::optional<Reading> try_read(const Query& query) override {
    std::unique_lock lock(mutex_);
    Reading reading = current_reading();
    const ModelLocation place = current_.place;
    lock.unlock();
    if (query.level.kind == ReadLevel::Kind::kEventual) return reading;
    const bool is_current = query.level.kind == ReadLevel::Kind::kAt && query.level.version == reading.version;
    if (!is_current && storage::is_remote(options_.model)) return std::nullopt;  // This thread must not wait for S3.
    if (query.level.kind != ReadLevel::Kind::kAt) {
      return path_resolves_to(place) ? std::optional(Reading{reading.view, reading.version}) : std::nullopt;
    }
    if (is_current) return Reading{reading.view, reading.version};
    const auto view = version_cache_.find(view_cache_key(locate_version(query.level.version)));
    return view ? std::optional(Reading{view, query.level.version}) : std::nullopt;
  }

  Reading read_blocking(const Query& query, Deadline deadline) override {
    if (query.level.kind == ReadLevel::Kind::kAt) {
      const ModelLocation place = locate_version(query.level.version);
      const auto load_it = [&] { return load(place.folder, (options_.cache_bytes + 3) / 4).view; };
      return {version_cache_.find_or_load(view_cache_key(place), deadline, load_it), query.level.version};
    }
    std::unique_lock lock(mutex_);
    const std::uint64_t ticket = ++requested_checks_;
    changed_.notify_all();
    if (!changed_.wait_until(lock, deadline, [&] { return completed_checks_ >= ticket; })) {
      throw Refusal(503, "loading",
                    "a newer model is being loaded; retry later, or use level=eventual to read the previous model");
    }
    if (!last_error_.empty()) {
      throw Refusal(
          503, "unavailable",
          "the latest model cannot be loaded (see the server's log); use level=eventual to read the previous model");
    }
    return {current_.view, current_.version};
  }

  [[nodiscard]] SourceStatus status() const override {
    const std::scoped_lock lock(mutex_);
    return {current_.version, last_error_,         loads_,       failed_loads_,         counts_.hits, counts_.misses,
            is_unreadable_,   current_.trained_at, std::nullopt, current_.view->overlap};
  }

  void reload_rules() override {
    const std::scoped_lock lock(mutex_);
    ++rules_;
    ++requested_checks_;
    changed_.notify_all();
  }

 private:
  using Clock = std::chrono::steady_clock;

  [[nodiscard]] std::string view_cache_key(const ModelLocation& place) const {
    return fmt::format("{} {} {} {}", place.folder.string(), place.manifest.number, place.manifest.changed_ns,
                       rules_.load());
  }

  [[nodiscard]] Reading current_reading() const {
    return {current_.view, current_.version, is_behind_ ? 1U : 0U,
            std::chrono::duration<double>(Clock::now() - last_check_).count()};
  }

  [[nodiscard]] bool path_resolves_to(const ModelLocation& place) const {
    try {
      return locate_served_model(options_.model) == place;
    } catch (const Error&) {
      return false;
    }
  }

  /// Locates a version of the model, or throws Refusal. A server started with MODEL@VERSION has no other versions.
  [[nodiscard]] ModelLocation locate_version(const std::string& name) const {
    const storage::ListingCache listings;
    if (has_versions(options_.model) && std::ranges::count(version_names(options_.model), name) > 0) {
      return locate_served_model(version_folder(options_.model, name));
    }
    throw Refusal(404, "unknown_version",
                  fmt::format("version {} does not exist on this server or has been removed", name));
  }

  /// Loads the model at `path`. The model may be replaced or removed until its files are open, so this retries until it
  /// has opened the files of a single version.
  [[nodiscard]] LoadedModel load(const std::filesystem::path& path, std::uint64_t cache_bytes) {
    for (;;) {
      const ModelLocation place = locate_served_model(path);
      std::optional<ModelReader> reader;
      try {
        reader.emplace(place.folder, cache_bytes > 0 ? ModelReader::Arrays::kMapped : ModelReader::Arrays::kInMemory);
      } catch (const std::exception&) {
        if (locate_served_model(path) == place) throw;
      }
      if (!reader || storage::identity_of_contained_file(place.folder, "manifest.json") != place.manifest) continue;
      const std::string version =
          place.folder == path ? checksum_text(reader->digest()) : place.folder.filename().string();
      const auto model = view_of_model(std::make_shared<const ModelReader>(*std::move(reader)), cache_bytes, counts_,
                                       options_.rules, options_.log);
      return with_current_rules({place, version, nullptr, 0, time_of_training(model->catalog().model()), model});
    }
  }

  [[nodiscard]] LoadedModel with_current_rules(LoadedModel model) {
    model.rules = rules_;
    model.view = make_filtered_view(model.without_rules, options_.rules, options_.log,
                                    model.view ? &model.view->catalog() : nullptr);
    return model;
  }

  void apply_latest_rules() {
    LoadedModel changed = with_current_rules(current_);
    options_.log.info(fmt::format("{} items can now be recommended", changed.view->catalog().listed_count()));
    const std::scoped_lock lock(mutex_);
    std::swap(current_, changed);
  }

  /// Applies the reloaded `ListRules` to the served model when the latest model cannot be loaded. `trouble` is the load
  /// error.
  void apply_rules_to_current(const std::string& trouble) {
    try {
      apply_latest_rules();
    } catch (const std::exception& error) {
      if (trouble != last_error_ && trouble != error.what())
        options_.log.warn(fmt::format("still using the previous exclusions: {}", error.what()));
    }
  }

  void install_model(LoadedModel loaded) {
    if (options_.check) options_.check(*loaded.view);
    const Model& model = loaded.view->catalog().model();
    const std::string what = fmt::format("version {} of {}", loaded.version, options_.model.string());
    options_.log.info(fmt::format("{}: {} users, {} items", what, model.user_ids.used(), model.item_ids.used()));
    warn_of_rare_items(*loaded.view, options_.log);
    if (!model.key && (was_encrypted_ || AtRestKey::held_or_read(""))) options_.log.warn(what + " is NOT encrypted");
    was_encrypted_ = model.key != nullptr;
    if (options_.audit) options_.audit({"model", "serve", what});
    const std::scoped_lock lock(mutex_);
    std::swap(current_, loaded);
    ++loads_;
    is_unreadable_ = false;
  }

  void check_files(bool only_failed) {
    bool is_unreadable = false;
    try {
      current_.view->check_files(only_failed);
    } catch (const Error& error) {
      if (!is_unreadable_) options_.log.warn(fmt::format("the served model can no longer be read: {}", error.what()));
      is_unreadable = true;
    }
    const std::scoped_lock lock(mutex_);
    is_unreadable_ = is_unreadable;
  }

  /// Loads the latest model and rules if they have changed. Returns why that failed, or an empty string on success.
  [[nodiscard]] std::string reload_if_changed() {
    const std::string stamp = pointers_.empty() ? "" : pointer_fingerprint(pointers_);
    const bool is_unchanged = !stamp.empty() && stamp == settled_stamp_;
    check_files(is_unchanged && !is_unreadable_);
    const std::uint64_t rules = rules_;
    const bool is_served = is_unchanged || path_resolves_to(current_.place);
    settled_stamp_ = is_served ? stamp : "";
    if (is_served && current_.rules == rules && !is_unreadable_) return {};
    if (std::exchange(tried_rules_, rules) == rules && failed_ && Clock::now() < retry_at_ &&
        path_resolves_to(*failed_))
      return last_error_;
    {
      const std::scoped_lock lock(mutex_);
      is_behind_ = true;
    }
    try {
      failed_.reset();
      failed_ = locate_served_model(options_.model);
      *failed_ == current_.place && !is_unreadable_ ? apply_latest_rules()
                                                    : install_model(load(options_.model, options_.cache_bytes));
      failed_.reset();
      release_freed_memory();
      return {};
    } catch (const std::exception& error) {
      retry_at_ = Clock::now() + kRetryLoadAfter;
      if (last_error_ != error.what())
        options_.log.warn(fmt::format("cannot load the latest model{}, still serving version {}: {}",
                                      current_.rules != rules ? " or exclusions" : "", current_.version, error.what()));
      if (current_.rules != rules) apply_rules_to_current(error.what());
      const std::scoped_lock lock(mutex_);
      ++failed_loads_;
      return error.what();
    }
  }

  void watch(const std::stop_token& stop) {
    const std::chrono::seconds interval = storage::is_remote(options_.model) ? kS3PollInterval : kModelPollInterval;
    std::unique_lock lock(mutex_);
    while (changed_.wait_for(lock, stop, interval, [this] { return requested_checks_ > completed_checks_; }),
           !stop.stop_requested()) {
      const std::uint64_t ticket = requested_checks_;
      const Clock::time_point began = Clock::now();
      lock.unlock();
      std::string trouble = reload_if_changed();
      lock.lock();
      last_error_ = std::move(trouble);
      is_behind_ = !last_error_.empty();
      last_check_ = began;
      completed_checks_ = ticket;
      changed_.notify_all();
    }
  }

  ModelSourceOptions options_;
  CacheCounts counts_;
  VersionCache version_cache_;
  std::atomic<std::uint64_t> rules_ = 0;
  std::filesystem::path pointers_;  ///< The result of `pointer_folder`, or empty for a local model.
  /// The last model that failed to load. This and the next four members are used only by the loading thread.
  std::optional<ModelLocation> failed_;
  std::string settled_stamp_;  ///< The result of `pointer_fingerprint` when the path last resolved to the served model.
  std::uint64_t tried_rules_ = 0;
  Clock::time_point retry_at_;
  bool was_encrypted_ = false;
  // Guards the members below. The loading thread may read those that only it changes without the lock.
  mutable std::mutex mutex_;
  std::condition_variable_any changed_;
  LoadedModel current_;
  Clock::time_point last_check_ = Clock::now();
  bool is_behind_ = false;
  bool is_unreadable_ = false;
  std::string last_error_;
  std::uint64_t requested_checks_ = 0;
  std::uint64_t completed_checks_ = 0;
  std::uint64_t loads_ = 0;
  std::uint64_t failed_loads_ = 0;
  std::jthread thread_;
};

}  // namespace

std::unique_ptr<Source> make_model_source(ModelSourceOptions options) {
  return std::make_unique<ModelSource>(std::move(options));
}

}  // namespace concerto::serve
