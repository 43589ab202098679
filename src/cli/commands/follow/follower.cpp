// `train --follow`: reads the options, schedules the steps, runs them in child processes, and reports their outcomes.
#include <atomic>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <ctime>
#include <iterator>
#include <map>
#include <mutex>
#include <sstream>
#include <system_error>
#include <thread>

#include <fcntl.h>
#include <fmt/chrono.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <sys/file.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"
#include "concerto/model/versions.hpp"

#include "base/checksum.hpp"
#include "base/json.hpp"
#include "base/system/descriptor.hpp"
#include "base/system/processors.hpp"
#include "cli/commands/follow/follow.hpp"
#include "cli/process/signals.hpp"
#include "cluster/rendezvous/job_store.hpp"
#include "config/paths.hpp"
#include "events/event_store.hpp"
#include "http/periodic_task.hpp"
#include "io/storage/pipes.hpp"
#include "io/storage/storage.hpp"
#include "load/prepared_source.hpp"
#include "load/provenance.hpp"
#include "load/reading_rules.hpp"
#include "load/value_meaning.hpp"
#include "model/manifest.hpp"
#include "model/metadata.hpp"
#include "monitor/progress.hpp"
#include "run/follow/upkeep.hpp"

namespace concerto {
namespace {

using monitor::seconds_since_1970;

constexpr std::chrono::milliseconds kFollowTick{100};

/// The exit status of a step that refuses an input or a model.
constexpr int kRejectedStatus = 3;

void require_for_follow(bool holds, const char* problem, const std::string& where) {
  if (!holds) throw Error(ErrorCode::kBadInput, problem, where);
}

constexpr const char* kRetrainRule = "must be a duration such as 1d, a time such as 03:00, or never";

double parse_follow_duration(const std::string& text, const char* rule, const std::string& option) try {
  return parse_duration(text, option);
} catch (const Error&) {
  throw Error(ErrorCode::kBadInput, rule, option + " " + text);
}

std::optional<double> duration_if_given(const std::string& text, const char* option) {
  return text.empty() ? std::nullopt : std::optional(parse_duration(text, option));
}

/// Parses the value of --follow. It is checked before the other options, because --follow may have consumed the data
/// file's name as its value.
std::optional<double> parse_follow_interval(const std::string& text) {
  if (text == "once") return std::nullopt;
  return parse_follow_duration(text, "must be an interval such as 1m, or once", "--follow");
}

int parse_time_of_day(const std::string& text) {
  std::tm time{};
  const char* const end = ::strptime(text.c_str(), "%H:%M", &time);
  require_for_follow(end != nullptr && *end == '\0', kRetrainRule, "--retrain " + text);
  return 60 * time.tm_hour + time.tm_min;
}

/// Throws Error{kBadInput} for invalid or conflicting options.
FollowPlan read_plan(const TrainArguments& arguments) {
  const FollowArguments& given = arguments.follow;
  FollowPlan plan;
  plan.interval = parse_follow_interval(given.interval);
  Config& config = plan.config = config::load_run_config(arguments.settings, ConfigUse::kAny).config;
  plan.folder = storage::normalize_path(plan.model()).string() + ".follow";
  plan.kept_versions = given.kept_versions;
  plan.kept_events = duration_if_given(given.kept_events, "--keep-events");
  plan.kept_visitors = duration_if_given(given.kept_visitors, "--keep-visitors");
  if (given.retrain.contains(':')) {
    plan.retrain_at = parse_time_of_day(given.retrain);
  } else if (given.retrain != "never") {
    plan.retrain_every =
        given.retrain.empty() && !plan.interval
            ? 0.0
            : parse_follow_duration(given.retrain.empty() ? "1d" : given.retrain, kRetrainRule, "--retrain");
  }
  require_for_follow(!plan.model().empty() && split_reference(plan.model()).version.empty(),
                     "pass --out with the model directory to keep fresh, without a version", "--follow");
  require_for_follow(config.output.tag.empty(), "--follow names the versions itself; use --keep-versions instead",
                     "output.tag");
  require_for_follow(config.data.event_position == 0, "--follow learns all events; remove this setting",
                     "data.event_position");
  require_for_follow(!arguments.resume, "--follow resumes an interrupted run by itself; remove this option",
                     "--resume");
  require_for_follow(config.model.warm_start.empty() || !is_same_path(config.model.warm_start, plan.model()),
                     "the model has seen the test set, and is updated during a run; remove this setting for --follow",
                     "model.warm_start");
  require_for_follow(!config.data.event_store.empty() || (!plan.kept_events && !plan.kept_visitors),
                     "required for --keep-events and --keep-visitors", "--event-store");
  require_for_follow(!plan.kept_events || !plan.kept_visitors || *plan.kept_events >= *plan.kept_visitors,
                     "must be at least --keep-visitors, because the events show which visitors are active",
                     "--keep-events " + given.kept_events);
  if (!config.data.event_store.empty() && config.data.event_archive.empty() &&
      storage::is_folder(plan.folder + "/events"))
    config.data.event_archive = plan.folder + "/events";
  return plan;
}

bool data_has_times(const DataConfig& data) {
  ThreadPool pool(1);
  if (Dataset::is_prepared(data.train)) return PreparedSource(data.train, pool).has_times();
  return !recognize(data.train, read_options(data, {.use_values = false, .need_values = false})).columns.time.empty();
}

/// Returns configuration overrides that supply a default test split and default publishing conditions, unless the user
/// has set them.
std::vector<std::string> default_test_overrides(const TrainArguments& arguments, const FollowPlan& plan) {
  SharedKey key;
  const Config config =
      config::load_run_config(arguments.settings, ConfigUse::kTraining, make_value_kind_detector(key)).config;
  const DataConfig& data = config.data;
  const bool has_test_set = data.splits_test() || !data.test.empty();
  const bool ranks = config.model.objective == "implicit";
  const bool names_other_split =
      data.split && data.split->by != "time" && std::ranges::count(config.named, "data.split.by") > 0;
  const bool is_by_time =
      has_test_set ? data.split && data.split->by == "time" : ranks && !names_other_split && data_has_times(data);
  std::vector<std::string> settings;
  if (!has_test_set) settings.emplace_back(is_by_time ? "data.split.test=7d" : "data.split.test=0.1");
  if (!config.output.publish_if.empty()) return settings;
  std::vector<std::string> conditions{!ranks       ? "rmse < popularity"
                                      : is_by_time ? "ndcg@20 > recent_popularity"
                                                   : "ndcg@20 > popularity"};
  // A model trained on scrambled data can still match the popularity baseline, so also require half of the previous
  // candidate's score.
  const std::string candidate = plan.candidate_path();
  for (const auto& [name, usual] : is_model(candidate) ? load_manifest(candidate).metrics : NamedMetrics()) {
    if (name == "ndcg@20" && usual >= 0.0) conditions.push_back(fmt::format("ndcg@20 > {:.4f}", usual / 2));
  }
  settings.push_back(fmt::format(R"(output.publish_if=["{}"])", fmt::join(conditions, R"(",")")));
  return settings;
}

int run_training(TrainArguments arguments, const FollowPlan& plan, Console& console) {
  const DataConfig& data = plan.config.data;
  std::vector<std::string> settings;
  if (arguments.follow.step == "test") {
    settings = default_test_overrides(arguments, plan);
    settings.insert(settings.end(), {text_override("output.model", plan.candidate_path()),
                                     "output.checkpoints=", "output.factor_log="});
    settings.push_back(text_override("output.report", plan.candidate_path() + ".json"));
    arguments.page.clear();
  } else {
    const bool keeps_split = data.splits_validation() || plan.config.model.automatic;
    settings = {"output.publish_if=", "data.test=", keeps_split ? "data.split.test=" : "data.split="};
    settings.push_back(text_override("output.model", plan.retrained_path()));
    arguments.auto_resume = true;
    if (const std::string& tested = arguments.follow.tested_data; !tested.empty()) {
      if (tested != fingerprint_files(data.train))
        throw Error(ErrorCode::kIo, "the data has changed since its test began, so it must be tested again",
                    data.train);
      // With any condition, a model whose loss has risen is rejected.
      settings.emplace_back(R"(output.publish_if=["entries > 0"])");
    }
  }
  if (!data.event_archive.empty()) settings.push_back(text_override("data.event_archive", data.event_archive));
  std::ranges::copy(settings, std::back_inserter(arguments.settings.overrides));
  arguments.metrics = {};
  // Suppress the long summary, whose advice is meant for single runs.
  console.is_quiet = console.is_quiet || !events::is_json();
  return run_train(arguments, console);
}

/// Performs `arguments.follow.step`, and returns the exit status.
int run_follow_step(const TrainArguments& arguments, const FollowPlan& plan, Console& console) {
  const auto& [step, tag] = std::tie(arguments.follow.step, arguments.follow.tag);
  const DataConfig& data = plan.config.data;
  note_inputs({{"", plan.model()}});  // The candidate is as private as the model.
  if (step == "test" || step == "train") return run_training(arguments, plan, console);
  ThreadPool pool(plan.config.compute.threads > 0 ? plan.config.compute.threads : default_threads());
  const ModelTarget target(step == "forget" ? plan.candidate_path() : plan.model(), tag, true);
  if ((step == "measure" || step == "publish" || step == "add") && !check_input_sizes(plan, step, pool, console.log))
    return kRejectedStatus;
  if (step == "publish" || step == "forget") {
    save_without_removed(step == "publish" ? plan.retrained_path() : plan.candidate_path(), target, plan, pool,
                         console.log);
  } else if (step == "add") {
    run_add({plan.model(), data.item_features, "", "", tag, /*skips_if_unchanged=*/true}, console);
  } else if (step == "update") {
    UpdateArguments update;
    update.model = update.out = plan.model();
    update.tag = tag;
    update.event_store = data.event_store;
    update.compute.threads = plan.config.compute.threads;
    update.skips_if_unchanged = true;
    run_update(update, console);
    EventStore store(data.event_store);
    plan.join_store(store).purge();
  } else if (step == "expire") {
    // If retraining is scheduled, remove idle visitors (users who are not in the data files) only if a candidate model
    // trained on these files has passed its test. With incomplete files, real customers would be mistaken for visitors.
    const bool trusts_data = !plan.retrains() || arguments.follow.tested_data == fingerprint_files(data.train);
    if (plan.kept_visitors && trusts_data) expire_visitors(plan, target, pool, console.log);
    std::vector<std::string> models{plan.model()};
    if (plan.retrains() && is_model(plan.candidate_path())) models.push_back(plan.candidate_path());
    if (plan.kept_events) {
      EventStore store(data.event_store);
      run_prune({data.event_store, models, arguments.follow.kept_events, "", plan.join_store(store).directory},
                console);
    }
  }
  return 0;
}

std::filesystem::path lock_file_path(const FollowPlan& plan) {
  if (!storage::is_remote(plan.folder)) return plan.folder + "/lock";
  return std::filesystem::temp_directory_path() /
         ("concerto-follow-" + checksum_text(checksum(std::as_bytes(std::span(plan.folder)))));
}

/// An exclusive file lock that is held until the object is destroyed or the process exits.
class FollowLock {
 public:
  /// Creates the lock file and its directory, without locking it. Throws Error{kIo} on failure.
  explicit FollowLock(const std::filesystem::path& file) {
    std::error_code ignored;
    std::filesystem::create_directory(file.parent_path(), ignored);
    descriptor_.reset(::open(file.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0666));
    if (!descriptor_)
      throw Error(ErrorCode::kIo,
                  std::generic_category().message(errno) + "; --follow needs a writable directory beside the model",
                  file.string());
  }

  /// Tries to take the lock without blocking. Always succeeds on a file system that does not support locks.
  [[nodiscard]] bool try_lock() const {
    return ::flock(descriptor_.get(), LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK;
  }

 private:
  Descriptor descriptor_;
};

/// Runs a command and returns its exit status, or 128 plus the number of the signal that ended it. The command is
/// killed if `stop` is requested or the calling thread exits. Throws Error{kIo} if it cannot be started.
[[nodiscard]] int run_step_process(std::vector<std::string> command, const std::stop_token& stop) {
  constexpr int kNotRun = 127;
  std::vector<char*> words;
  words.reserve(command.size() + 1);
  for (std::string& word : command) words.push_back(word.data());
  words.push_back(nullptr);
  const pid_t parent = ::getpid();
  const pid_t child = ::fork();
  if (child < 0) throw Error(ErrorCode::kIo, "cannot start a process: " + std::generic_category().message(errno));
  if (child == 0) {
    sigset_t none;
    sigemptyset(&none);
    ::pthread_sigmask(SIG_SETMASK, &none, nullptr);
    ::setsid();  // In a new session, the child does not receive Ctrl-C.
    ::prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (::getppid() == parent) ::execvp(words[0], words.data());
    ::_exit(kNotRun);
  }
  siginfo_t end{};
  {  // The child's pid stays reserved until it is reaped below, so the callback cannot kill an unrelated process.
    const std::stop_callback kill(stop, [child] {
      ::kill(-child, SIGKILL);
      ::kill(child, SIGKILL);  // The child may not have its own process group yet.
    });
    while (::waitid(P_PID, child, &end, WEXITED | WNOWAIT) != 0 && errno == EINTR) {
    }
  }
  ::waitpid(child, nullptr, 0);
  if (end.si_code == CLD_EXITED && end.si_status == kNotRun)
    throw Error(ErrorCode::kIo, "cannot run this program; check its name and the PATH", command.front());
  return end.si_code == CLD_EXITED ? end.si_status : 128 + end.si_status;
}

class Follower {
 public:
  Follower(const FollowPlan& plan, const std::string& launcher, std::vector<std::string> words, const Log& log,
           std::stop_token stop)
      : plan_(plan), command_(std::move(words)), log_(log), stop_(std::move(stop)) {
    command_.insert(command_.begin(), std::filesystem::read_symlink("/proc/self/exe").string());
    std::istringstream text(launcher);
    launcher_.assign(std::istream_iterator<std::string>(text), {});
    if (!launcher_.empty() && launcher_.back() != "--") launcher_.emplace_back("--");
  }

  /// Runs the steps until a stop is requested, and returns 0. With `--follow once`, runs each step once and returns the
  /// status of the last one that failed, or 0. If the first model cannot be trained, returns the status of that
  /// training.
  int run(const SharedKey& key) {
    is_active_ = true;
    const DataConfig& data = plan_.config.data;
    if (!data.event_store.empty()) {
      note_inputs(inputs_of(data));  // A new store is no more readable than the data.
      (void)plan_.join_store(store_.emplace(data.event_store, true, key));
    } else if (plan_.retrains() && !event_cursors_of_model(plan_.model()).empty()) {
      throw Error(ErrorCode::kBadInput,
                  "retraining would lose the model's events and erasures; pass their store, or train once without "
                  "--follow",
                  "--event-store");
    }
    read_state();
    clean_up();
    if (!is_model(plan_.model())) {
      log_.info("there is no model yet, so the first one is trained without a test");
      if (const int status = train_and_publish(); status != 0) return stop_.stop_requested() ? 0 : status;
      has_trained_ = true;
    }
    if (plan_.kept_versions == 0 && has_versions(plan_.model()))
      log_.warn("each update adds a version; pass --keep-versions, or the disk will fill up");
    if (!plan_.interval) {
      retrain_if_due();
      update_model();
      expire_if_due();
      return last_failure_;
    }
    const std::jthread retraining([this] {
      do {
        retrain_if_due();
        expire_if_due();
      } while (serve::sleep_unless_stopped(kFollowTick, stop_));
    });
    for (double next = 0.0; !stop_.stop_requested(); serve::sleep_unless_stopped(kFollowTick, stop_)) {
      if (!has_new_model_.exchange(false) && seconds_since_1970() < next) continue;
      next = seconds_since_1970() + *plan_.interval;
      update_model();
    }
    return 0;
  }

  void add_metrics(serve::PrometheusText& text) const {
    const std::scoped_lock lock(mutex_);
    text.family("follow_active", "1 if this process follows the model, and 0 if it waits for another one.")
        .add(is_active_.load());
    text.family("follow_step_up", "1 if the last run of a step has succeeded; otherwise 0.");
    for (const auto& [step, record] : records_) text.add(record.is_up, {{"step", step}});
    text.family("follow_failures_total", "Number of failed runs of a step.");
    for (const auto& [step, record] : records_) text.add(record.failures, {{"step", step}});
    text.family("follow_step_running_seconds", "Time for which a step has been running, or 0.");
    for (const auto& [step, record] : records_)
      text.add(record.began ? seconds_since_1970() - *record.began : 0.0, {{"step", step}});
  }

 private:
  struct StepMetrics {
    bool is_up = true;
    std::uint64_t failures = 0;
    std::optional<double> began{};
  };

  /// Runs `work`, records its outcome for the metrics, and returns its exit status.
  int run_and_record(const std::string& step, const std::function<int()>& work) {
    std::unique_lock lock(mutex_);
    records_[step].began = seconds_since_1970();
    lock.unlock();
    int status = 1;
    try {
      status = work();
    } catch (const std::exception& error) {
      log_.warn(error.what());
    }
    if (status != 0 && !stop_.stop_requested()) {
      last_failure_ = status;
      log_.warn(status == kRejectedStatus && step == "test"
                    ? fmt::format("an input has shrunk or the candidate has failed its test, so the model is not "
                                  "retrained; see the lines above, or {}.json",
                                  plan_.candidate_path())
                    : fmt::format("the step {} has failed with status {}, so the model stays as it is", step, status));
    }
    lock.lock();
    records_[step] = {status == 0, records_[step].failures + (status == 0 ? 0 : 1)};
    return status;
  }

  [[nodiscard]] int run_process(const std::string& step) const {
    const bool trains = step == "test" || step == "train";
    std::vector<std::string> command = trains ? launcher_ : std::vector<std::string>();
    command.insert(command.end(), command_.begin(), command_.end());
    command.push_back("--follow-step=" + step);
    if ((step == "train" || step == "expire") && !tested_data_.empty())
      command.push_back("--follow-tested=" + tested_data_);
    if (step != "forget" && (plan_.kept_versions > 0 || has_versions(plan_.model()))) {
      const std::string tag =
          fmt::format("{}-{:%Y%m%dT%H%M%SZ}", step == "publish" ? "train" : step, fmt::gmtime(std::time(nullptr)));
      command.push_back("--follow-tag=" + (has_versions(plan_.model()) ? free_version_name(plan_.model(), tag) : tag));
    }
    return run_step_process(std::move(command), stop_);
  }

  int train_and_publish() {
    const int status = run_and_record("train", [&] {
      if (const int failure = run_process("train"); failure != 0) return failure;
      const std::scoped_lock lock(writing_);
      return run_process("publish");
    });
    clean_up();
    return status;
  }

  void clean_up() {
    const std::scoped_lock lock(writing_);
    run_and_record("clean", [&] { return remove_leftovers(plan_, log_), 0; });
  }

  /// Runs a step, unless the fingerprint of its inputs, which `look` computes, is the same as before its last success.
  void run_step_if_changed(const std::string& step, const std::function<std::string(const model::Manifest&)>& look) {
    run_and_record(step, [&] {
      const std::string inputs = look(load_manifest(plan_.model()));
      const int status = inputs == inputs_[step] ? 0 : run_process(step);
      if (status == 0) inputs_[step] = inputs;
      return status;
    });
  }

  /// Adds new items, learns new events, applies removals to the candidate and removes old versions. Items come first,
  /// so that their features are known when their first events are learned.
  void update_model() {
    const std::scoped_lock lock(writing_);
    if (!plan_.config.data.item_features.empty()) {
      run_step_if_changed("add", [&](const model::Manifest& manifest) {
        return fmt::format("{} {} {}", fingerprint_files(plan_.config.data.item_features),
                           manifest.trained.time_of_training(), manifest.items);
      });
    }
    if (store_) {
      run_step_if_changed("update", [&](const model::Manifest& manifest) {
        const EventState state = store_->bounds();
        return fmt::format("{} {} {}", state.head, state.stamp, json_line(provenance_json(manifest.trained)));
      });
    }
    run_step_if_changed("forget", [&](const model::Manifest& manifest) {
      return fmt::format("{} {} {}", store_ ? store_->bounds().stamp : 0, json_line(provenance_json(manifest.trained)),
                         fingerprint_files(plan_.candidate_path()));
    });
    if (plan_.kept_versions > 0) run_and_record("remove", [&] { return remove_old_versions(plan_, log_), 0; });
  }

  [[nodiscard]] std::string state_file() const { return plan_.folder + "/state.json"; }

  void read_state() {
    const Json state = Json::parse(storage::is_file(state_file()) ? read_file(state_file()) : "{}", nullptr, false);
    if (state.contains("tested_at") && state["tested_at"].is_number() && plan_.retrains()) {
      retrain_due_ = plan_.next_retraining_time(state["tested_at"].get<double>());
      tested_data_ = state.value("data", "");
      const std::scoped_lock lock(mutex_);
      records_["test"].is_up = state.value("passed", true);
    }
  }

  /// If retraining is due, tests a candidate model, and retrains if it passes. After a rejection, the next attempt is
  /// at the next scheduled time. After an error, it is retried with exponential backoff.
  void retrain_if_due() {
    constexpr double kLongestPause = 3600.0;
    const double began = seconds_since_1970();
    if (!plan_.retrains() || began < retrain_due_) return;
    const std::string accepted = tested_data_;
    int verdict = run_and_record("test", [&] {
      tested_data_ = fingerprint_files(plan_.config.data.train);
      const int status = run_process("measure");
      return status != 0 ? status : run_process("test");
    });
    clean_up();
    // The test right after the first training only sets the baseline for later tests, so no retraining follows it.
    if (verdict == 0 && !std::exchange(has_trained_, false)) verdict = train_and_publish();
    if (verdict != 0) tested_data_ = accepted;
    if (verdict != 0 && verdict != kRejectedStatus) {
      retry_pause_ = std::min(std::max(2.0 * retry_pause_, plan_.interval.value_or(0.0)), kLongestPause);
      retrain_due_ = seconds_since_1970() + retry_pause_;
      return;
    }
    has_trained_ = false;
    has_new_model_ = true;
    retry_pause_ = expiry_due_ = 0.0;
    retrain_due_ = plan_.next_retraining_time(began);
    try {
      write_file(
          state_file(),
          fmt::format(R"({{"tested_at":{:.3f},"passed":{},"data":"{}"}})", began, verdict == 0, tested_data_) + '\n');
    } catch (const Error& error) {
      log_.warn(error.what());
    }
  }

  void expire_if_due() {
    constexpr double kRunsInLifetime = 24.0;
    const std::optional<double> lifetime = plan_.kept_visitors ? plan_.kept_visitors : plan_.kept_events;
    if (!lifetime || seconds_since_1970() < expiry_due_ || stop_.stop_requested()) return;
    run_and_record("expire", [&] { return run_process("expire"); });
    expiry_due_ =
        seconds_since_1970() + std::max(plan_.interval.value_or(0.0), std::min(*lifetime / kRunsInLifetime, 86'400.0));
  }

  const FollowPlan& plan_;
  std::vector<std::string> command_;
  std::vector<std::string> launcher_;
  const Log& log_;
  std::stop_token stop_;
  std::atomic<bool> is_active_ = false;
  std::atomic<bool> has_new_model_ = false;
  std::atomic<int> last_failure_ = 0;
  // Keeps the updating thread from writing during a clean-up, and from overtaking a publication again and again.
  std::mutex writing_;
  mutable std::mutex mutex_;
  std::map<std::string, StepMetrics> records_;
  // The next two members belong to the updating thread, and those after them to the retraining thread.
  std::optional<EventStore> store_;
  std::map<std::string, std::string> inputs_;
  bool has_trained_ = false;
  std::string tested_data_;  // The fingerprint of the training data that is being tested, or that was last accepted.
  double retrain_due_ = 0.0;
  double retry_pause_ = 0.0;
  double expiry_due_ = 0.0;
};

void refuse_pipe(const NamedPath& input) {
  if (!storage::is_pipe(input.path)) return;
  throw Error(ErrorCode::kBadInput, "--follow reads its inputs again and again, so pass a file instead of a pipe",
              input.what);
}

}  // namespace

int run_follow(const TrainArguments& arguments, const std::vector<std::string>& words, Console& console) {
  refuse_pipe({"DATA", arguments.settings.input});
  const FollowPlan plan = read_plan(arguments);
  for (const NamedPath& input : inputs_of(plan.config.data)) refuse_pipe(input);
  const SharedKey key = AtRestKey::read(plan.config.security.at_rest_key);
  if (!arguments.follow.step.empty()) return run_follow_step(arguments, plan, console);
  if (job_of_this_process())
    throw Error(ErrorCode::kBadInput, R"(run it by itself, with --retrain-with "concerto-launch OPTIONS")", "--follow");
  StopSignals signals(console.err);
  signals.leaves("the model stays as it is");
  arguments.metrics.check();
  require_output_parent(plan.model(), "--out");
  if (!is_model(plan.model())) require_data(plan.config.data.train, "data.train");
  Follower follower(plan, arguments.follow.launcher, words, console.log, signals.token());
  std::optional<monitor::MetricsServer> metrics;
  if (!arguments.metrics.listen.empty())
    metrics.emplace(arguments.metrics, console.log).serve(std::bind_front(&Follower::add_metrics, &follower));
  const FollowLock lock(lock_file_path(plan));
  if (!lock.try_lock()) {
    if (!plan.interval) throw Error(ErrorCode::kIo, "another process is following this model", plan.model());
    console.log.warn(plan.model() + ": another process is following this model; this one takes over when it ends");
    while (!lock.try_lock()) {
      if (!serve::sleep_unless_stopped(kFollowTick, signals.token())) return 0;
    }
  }
  const int status = follower.run(key);
  return !plan.interval && signals.token().stop_requested() ? StopSignals::kStoppedStatus : status;
}

}  // namespace concerto
