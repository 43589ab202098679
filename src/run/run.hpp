// A training run, from its data to a published model. Every front end fills in a `Run`, and calls `run_training`:
//
//   Run run{TrainingSetup(config), {}, engine, log, stop};
//   RunDriver driver(run);
//   run_training(run, driver);
//
// `RunDriver` works in one process, as a team of one. A worker of a job overrides it.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>

#include "run/choice.hpp"
#include "run/publication.hpp"
#include "run/training_setup.hpp"
#include "train/state.hpp"

namespace concerto {

/// What a front end asks of a run beyond its configuration, and the part that this process has in it.
struct RunRequest {
  bool publishes = false;  ///< Whether the run writes output.model. Otherwise it leaves the model in `Run::model`.
  bool resumes = false;
  bool resumes_automatically = false;  ///< If set, `resumes` is true until `inspect_checkpoints` has decided.
  std::string page{};                  ///< The path of the HTML page, or empty.
  bool is_worker = false;
  bool is_first = true;  ///< Whether this process writes the outputs. In a job, that changes with the members.
  bool joins = false;    ///< Whether this worker joins a job that is already running.
  unsigned local_workers = 1;
};

/// The sizes of the data of a run, without those of its refit.
struct DataFacts {
  std::uint64_t users = 0;
  std::uint64_t items = 0;
  std::uint64_t train_entries = 0;
  std::uint64_t test_entries = 0;
  std::uint64_t validation_entries = 0;
  BuildCounts counts{};
};

/// The decision on a model, which all workers have before anything is written. Otherwise a new coordinator would decide
/// again, and might compare the model with its own published copy.
struct ModelVerdict : Publication {
  std::optional<MetricValues> test{};  ///< The test metrics that the decision was based on.
  std::string provenance{};            ///< The coordinator's, as JSON, so that all workers record the same time.
};

struct Run : TrainingSetup, RunRequest {
  Engine& engine;
  const Log& log;
  std::stop_token stop{};
  /// Stops the run like `stop`, except that it lets the item-to-item baseline finish.
  std::stop_token training_stop = stop;
  /// If it is set, it supplies the data instead of the files in the configuration.
  std::function<LoadedData(const Log& log)> read_data{};
  /// Returns the observer of a series of epochs. A refit and a rollback each begin a new series.
  std::function<TrainObserver(std::uint32_t epochs, EntryIndex entries)> observe = [](auto...) {
    return TrainObserver();
  };

  // The steps of the run fill in the other members.
  std::shared_ptr<LoadedData> data{};  ///< One process frees it as soon as the model is evaluated.
  DataFacts sizes{};
  std::chrono::steady_clock::time_point begin = std::chrono::steady_clock::now();
  double load_seconds = 0.0;
  /// If set, the earlier run's checkpoints are removed, and the one with this name is set aside instead.
  std::optional<std::string> spared_checkpoint{};
  SelectionReport choices = SelectionReport();  // With braces, GCC 16 wrongly warns that it is not initialized.
  bool has_settings = false;
  bool has_room = false;
  std::optional<WarmStartFactors> warm{};
  Model model{};
  TrainingOutcome outcome{};
  ModelVerdict verdict{};
  bool has_verdict = false;

  [[nodiscard]] bool is_refit() const noexcept { return rules.trains_on_validation; }
  /// Returns the log for lines that only one worker of a job should write.
  [[nodiscard]] Log first_log() const { return is_first ? log : Log(); }
  /// Returns the number of workers that share this machine's free memory. A joining worker counts only itself, because
  /// running workers have already allocated theirs.
  [[nodiscard]] unsigned workers_sharing_memory() const noexcept { return joins ? 1 : local_workers; }
};

/// Supplies the team of a run, and its way of loading, training and writing. `run_training` calls the methods in the
/// order in which they are declared.
class RunDriver {
 public:
  using Preparation = std::function<void(const data::Team& team, const std::stop_token& stop)>;

  explicit RunDriver(Run& run) : driven_(run) {}
  virtual ~RunDriver() = default;

  /// Calls `prepare`, and calls it again if the team changes before training begins.
  virtual void start(const Preparation& prepare) { prepare({}, driven_.training_stop); }
  /// Returns the data. If it is called again, it may return the same data.
  [[nodiscard]] virtual std::shared_ptr<LoadedData> load(const data::Team& team, const std::stop_token& stop);
  /// Throws unless all workers have the same data.
  virtual void agree_on_data(const data::Team& /*team*/) {}
  /// Throws Error{kOutOfMemory} if the training does not fit.
  virtual void require_memory();
  /// Runs the epochs, and sets `Run::outcome`. In a job, that includes the refit.
  virtual void train();
  /// Calls `conclusion`, and calls it again if a worker is lost meanwhile.
  virtual void conclude(const std::function<void()>& conclusion) { conclusion(); }
  /// Calls `work` on all workers, each with its own users. If it fails on one, all throw the same error.
  virtual void work_together(const std::function<void(const data::OwnUsers&)>& work) { work({}); }
  /// Calls `write` if the model must still be written, and logs where it is.
  virtual void publish(const std::function<void()>& write);
  /// Completes the other outputs, such as checkpoints and the report.
  virtual void report() {}

  TrainTrial train_trial;  ///< Trains the candidates of model.auto. If it is empty, each worker trains alone.
  ModelWriteHooks writing;

 protected:
  void train_alone(const TrainObserver& observer, Continuity continuity = {});

 private:
  Run& driven_;
};

/// Loads the data, chooses the settings, trains, finishes and evaluates the model, and publishes it if the run asks for
/// that. If the refit of one process is stopped or fails, the first model is kept and the run counts as stopped. The
/// refit's error is thrown once that model is saved.
void run_training(Run& run, RunDriver& driver);

}  // namespace concerto
