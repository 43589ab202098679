// Trials within a budget.
#include "library/setting_search.hpp"

#include <algorithm>
#include <chrono>
#include <deque>
#include <utility>

#include "concerto/base/error.hpp"
#include "concerto/data/partition.hpp"
#include "concerto/train/trainer.hpp"

#include "pipeline/loss_choice.hpp"
#include "setup/machine.hpp"
#include "setup/model/fitted_settings.hpp"
#include "setup/train_options.hpp"
#include "setup/training_memory.hpp"

namespace concerto {
namespace {

using Clock = std::chrono::steady_clock;

/// Measuring all users of large data takes longer than training. Rows are in random order, so the first are a sample.
void keep_some_users(HeldOut& part, RowIndex enough) {
  const CompressedRows all = part.known.view();
  RowIndex end = 0;
  for (RowIndex users = 0; end < all.rows && users < enough; ++end) users += all.count(end) > 0 ? 1 : 0;
  if (end == all.rows) return;
  const std::vector<RowRange> rows = {{0, end}};
  part.known = keep_rows(all, rows);
  std::erase_if(part.unknown, [&](const UnknownEntry& entry) { return entry.user == kNoRow || entry.user >= end; });
}

}  // namespace

/// Trains and scores trials within a budget.
class SettingSearch::TrialTrainer {
 public:
  TrialTrainer(Engine& engine, const Dataset& data, const HeldOut& validation, Metric metric,
               const SearchBudget& budget, std::stop_token stop)
      : engine_(engine),
        data_(data),
        validation_(validation),
        metric_(std::move(metric)),
        budget_(budget),
        stop_(std::move(stop)) {}

  std::optional<tune::Trial> run(const tune::Point& point, const Config& config, std::uint32_t epochs) {
    TrainOptions options = train_options(config);
    options.metrics = {metric_};
    options.evaluate_every = 0;
    options.stop_after = 0;
    options.stop_metric.reset();
    options.epochs = epochs;
    options.is_warm = false;
    const Kept* const before = kept_of(point);
    std::optional<WarmStart> warm;
    if (before != nullptr) {
      options.epochs -= before->epochs;
      warm = WarmStart{&before->users, &before->items};
    }
    if (!is_affordable(options.epochs)) return std::nullopt;
    const Clock::time_point begin = Clock::now();
    try {
      require_training_memory(config, memory_shape(options, data_, engine_.pool().size()), engine_);
      TrainResult result =
          train(engine_.backend(), data_, nullptr, &validation_, options, warm, TrainObserver{}, stop_);
      if (result.was_stopped) return std::nullopt;
      const double score = result.final_validation->values.front().second;
      const double seconds = std::chrono::duration<double>(Clock::now() - begin).count();
      epochs_ += options.epochs;
      seconds_per_epoch_ = seconds / options.epochs;
      keep(point, epochs, options.solver, result);
      return tune::Trial{point, epochs, score, seconds};
    } catch (const Error& error) {
      if (error.code() == ErrorCode::kCancelled) return std::nullopt;
      // After a first trial, settings that diverge or do not fit the memory are a result.
      const bool is_result = error.code() == ErrorCode::kBadInput || error.code() == ErrorCode::kOutOfMemory;
      if (!is_result || epochs_ == 0) throw;
    }
    constexpr double kWorst = 1e30;
    return tune::Trial{point, epochs, metric_.higher_is_better() ? 0.0 : kWorst, 0.0};
  }

 private:
  /// Solved rows go on from where a shorter run ended. SGD and softmax begin anew: their rates depend on the epoch.
  struct Kept {
    tune::Point point;
    std::uint32_t epochs;
    FactorTable users;
    FactorTable items;
  };

  [[nodiscard]] const Kept* kept_of(const tune::Point& point) const {
    const auto found = std::ranges::find(kept_, point, &Kept::point);
    return found == kept_.end() ? nullptr : &*found;
  }

  void keep(const tune::Point& point, std::uint32_t epochs, SolverKind solver, TrainResult& result) {
    constexpr std::size_t kMostKept = 8;
    const std::uint64_t bytes = FactorTable::bytes(result.users.shape()) + FactorTable::bytes(result.items.shape());
    if (solver == SolverKind::kSgd || solver == SolverKind::kSoftmax ||
        bytes * kMostKept > available_memory_bytes() / 2)
      return;
    std::erase_if(kept_, [&](const Kept& one) { return one.point == point; });
    if (kept_.size() == kMostKept) kept_.pop_front();
    kept_.push_back({point, epochs, std::move(result.users), std::move(result.items)});
  }

  /// The first trial is always made: without one there is nothing to write.
  [[nodiscard]] bool is_affordable(std::uint32_t epochs) const {
    if (stop_.stop_requested()) return false;
    if (epochs_ == 0) return true;
    const double seconds = std::chrono::duration<double>(Clock::now() - begin_).count();
    return epochs_ + epochs <= budget_.epochs && seconds + epochs * seconds_per_epoch_ <= budget_.seconds;
  }

  Engine& engine_;
  const Dataset& data_;
  const HeldOut& validation_;
  Metric metric_;
  SearchBudget budget_;
  std::stop_token stop_;
  Clock::time_point begin_ = Clock::now();
  std::uint64_t epochs_ = 0;
  double seconds_per_epoch_ = 0.0;
  std::deque<Kept> kept_;
};

SettingSearch::SettingSearch(const Config& given, Engine& engine, const SearchData& data, const Metric& metric,
                             const SearchBudget& budget, std::stop_token stop, const Log& log)
    : higher_is_better_(metric.higher_is_better()) {
  Config config = given;
  if (config.model.loss == "auto") {
    config.evaluate.metrics = {metric.name};
    config = with_loss(given, choose_loss(config, data.train, engine, log, stop));
  }
  DataShape shape = shape_of(data.train, config.model);
  space_ = tune::space_of(config, shape);
  if (data.is_borrowed) shape.entries += data.validation.entries();
  whole_space_ = tune::space_of(config, shape);
  // Softmax trials are whole runs, whose scores differ by less than the noise of a small sample.
  keep_some_users(data.validation, config.model.loss == "softmax" ? 40'000 : 10'000);
  trainer_ = std::make_unique<TrialTrainer>(engine, data.train, data.validation, metric, budget, std::move(stop));
}

SettingSearch::~SettingSearch() = default;

tune::Outcome SettingSearch::run(const std::function<void(const tune::Trial&)>& on_trial) {
  const auto score = [&](const tune::Point& point, const Config& tried, std::uint32_t epochs) {
    std::optional<tune::Trial> trial = trainer_->run(point, tried, epochs);
    if (trial && on_trial) on_trial(*trial);
    return trial;
  };
  return tune::search(space_, higher_is_better_, score);
}

double usual_validation_share(const Config& config) {
  return config.model.objective == "explicit" ? 0.1 : 0.2;
}

}  // namespace concerto
