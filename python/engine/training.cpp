// Implements the Python bindings for training and tuning. Training runs on a separate thread, and Python callbacks run
// on the calling thread.
#include "concerto/library/training.hpp"

#include <chrono>
#include <condition_variable>
#include <exception>
#include <functional>
#include <mutex>
#include <optional>
#include <stop_token>
#include <string>
#include <thread>
#include <utility>

#include <nanobind/nanobind.h>
#include <nanobind/stl/map.h>
#include <nanobind/stl/string_view.h>

#include "arrays.hpp"
#include "bindings.hpp"
#include "config/losses.hpp"
#include "interpreter.hpp"
#include "load/fitted_settings.hpp"
#include "messages.hpp"
#include "model/lineage.hpp"

namespace concerto::python {
namespace {

/// Runs a function with the GIL on the thread that called `run_interruptibly`, and waits for it to finish. The function
/// is skipped once the work has been interrupted.
using RunInPython = std::function<void(const std::function<void()>&)>;

/// Runs `work(stop, in_python)` on a new thread, because the calling thread must stay free to handle Python's signals.
/// The caller must hold the GIL. It is released during the work, and reacquired every 50 ms to check for signals and to
/// call `look`. If either throws, the work is asked to stop, and the exception is rethrown once the work has ended.
void run_interruptibly(const std::function<void(const std::stop_token&, const RunInPython&)>& work,
                       const std::function<void()>& look) {
  using namespace std::chrono_literals;
  std::mutex mutex;
  std::condition_variable changed;
  bool has_ended = false;
  const std::function<void()>* errand = nullptr;
  const RunInPython in_python = [&](const std::function<void()>& function) {
    std::unique_lock lock(mutex);
    errand = &function;
    changed.notify_all();
    changed.wait(lock, [&] { return errand == nullptr; });
  };
  std::exception_ptr failure;
  std::exception_ptr interruption;
  const GilRelease without_lock;
  std::jthread worker([&](const std::stop_token& stop) {
    try {
      work(stop, in_python);
    } catch (...) {
      failure = std::current_exception();
    }
    const std::scoped_lock lock(mutex);
    has_ended = true;
    changed.notify_all();
  });
  const auto heed = [&](const std::function<void()>* function) {
    const nanobind::gil_scoped_acquire lock;
    try {
      if (PyErr_CheckSignals() != 0) throw nanobind::python_error();
      look();
      if (function != nullptr) (*function)();
    } catch (...) {
      interruption = std::current_exception();
    }
  };
  const std::stop_callback at_end(python_shutdown_token(), [&] { worker.request_stop(); });
  std::unique_lock lock(mutex);
  while (!has_ended) {
    changed.wait_for(lock, 50ms, [&] { return has_ended || errand != nullptr; });
    const std::function<void()>* const function = errand;
    lock.unlock();
    if (!interruption) heed(function);
    if (interruption) worker.request_stop();
    lock.lock();
    if (function != nullptr) errand = nullptr;
    changed.notify_all();
  }
  lock.unlock();
  worker.join();
  if (!interruption) heed(nullptr);  // Calls `look` once more, so that the last messages are delivered.
  if (interruption) std::rethrow_exception(interruption);
  if (failure) std::rethrow_exception(failure);
}

using namespace nb::literals;

using Callback = std::optional<nb::callable>;

/// Trains a model, and consumes `ratings`. The callback `on_epoch(record, epochs)` returns True to stop the training.
Recommender train_ratings(Ratings& ratings, const concerto::Settings& settings, const Callback& on_epoch) {
  const Config config = make_config(settings);
  std::optional<Recommender> model;
  BufferedLog messages;
  run_interruptibly(
      [&](const std::stop_token& stop, const RunInPython& in_python) {
        const auto tell = [&](const EpochRecord& record, std::uint32_t epochs) {
          bool stops = false;
          if (on_epoch) in_python([&] { stops = nb::cast<bool>((*on_epoch)(epoch_dict(record), epochs)); });
          return !stops;
        };
        model.emplace(train_with(std::move(ratings), config, {tell, stop, messages.log()}));
      },
      [&] { messages.forward_to_python(); });
  return std::move(*model);
}

nb::dict trial_dict(const SearchTrial& trial) {
  nb::dict settings;
  for (const auto& [key, value] : trial.settings) settings[key.c_str()] = value;
  nb::dict told;
  told["settings"] = settings;
  told["epochs"] = trial.epochs;
  told["score"] = trial.score;
  told["seconds"] = trial.seconds;
  return told;
}

/// Searches for hyperparameters, and returns the settings with the best values, as `config_to_settings` lists them.
concerto::Settings tune_ratings(const Ratings& ratings, const concerto::Settings& settings, std::uint64_t epochs,
                                double seconds, const std::string& metric, const Callback& on_trial) {
  const Config config = make_config(settings);
  std::optional<Config> tuned;
  BufferedLog messages;
  run_interruptibly(
      [&](const std::stop_token& stop, const RunInPython& in_python) {
        const auto tell = [&](const SearchTrial& trial) {
          if (on_trial) in_python([&] { (*on_trial)(trial_dict(trial)); });
        };
        tuned = find_settings(ratings, config, {epochs, seconds}, metric, tell, stop, messages.log());
      },
      [&] { messages.forward_to_python(); });
  return config_to_settings(*tuned);
}

void export_for_workers(Ratings& ratings, const concerto::Settings& settings, const std::string& path) {
  const Config config = make_config(settings);
  BufferedLog messages;
  without_gil([&] { write_for_workers(std::move(ratings), config, path, messages.log()); });
  messages.forward_to_python();
}

}  // namespace

nb::dict epoch_dict(const EpochRecord& record) {
  nb::dict told;
  told["epoch"] = record.epoch;
  told["seconds"] = record.seconds;
  told["loss"] = record.loss;
  told["test"] = record.test;
  told["validation"] = record.validation;
  return told;
}

void bind_training(nb::module_& module) {
  module.def("train", &train_ratings, "ratings"_a, "settings"_a, "on_epoch"_a.none());
  module.def("tune", &tune_ratings, "ratings"_a, "settings"_a, "epochs"_a, "seconds"_a, "metric"_a,
             "on_trial"_a.none());
  module.def("attach_test_set", [](Recommender& model, const concerto::Settings& settings) {
    without_gil([&] { attach_test_set(model, make_config(settings)); });
  });
  module.def("keys_foreign_to", &config::keys_unsupported_by);
  module.def("digests_at", [](const std::string& path) {
    Lineage lineage;
    lineage.record_current_digest(path);
    return lineage.state().digests;
  });
  module.def("was_updated_since", [](const std::string& checkpoints, const std::string& start) {
    return was_updated_since(settings_of_checkpoint(checkpoints), start);
  });
  module.def("write_for_workers", &export_for_workers, "ratings"_a, "settings"_a, "path"_a);
}

}  // namespace concerto::python
