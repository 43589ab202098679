// Schedules the steps of `train --follow`, runs them in child processes, and reports their outcomes.
#include <atomic>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <iterator>
#include <map>
#include <mutex>
#include <sstream>
#include <system_error>
#include <thread>

#include <fcntl.h>
#include <fmt/chrono.h>
#include <fmt/format.h>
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
#include "cli/commands/follow/follow.hpp"
#include "cli/commands/follow/steps.hpp"
#include "cli/process/signals.hpp"
#include "cluster/rendezvous/job_store.hpp"
#include "config/paths.hpp"
#include "events/event_store.hpp"
#include "http/periodic_task.hpp"
#include "io/storage/storage.hpp"
#include "load/provenance.hpp"
#include "model/manifest.hpp"
#include "model/metadata.hpp"
#include "monitor/progress.hpp"

namespace concerto {
namespace {

using monitor::seconds_since_1970;

constexpr std::chrono::milliseconds kFollowTick{100};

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

}  // namespace

int run_follow(const TrainArguments& arguments, const std::vector<std::string>& words, Console& console) {
  const FollowPlan plan(arguments);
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
