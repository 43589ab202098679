// Implements model.auto and model.loss = "auto" by training and scoring the candidates of tune/plan.hpp.
#pragma once

#include <stop_token>
#include <string>
#include <vector>

#include "base/codec/record.hpp"
#include "run/trials.hpp"
#include "run/tune/plan.hpp"

namespace concerto {

struct SelectionReport {
  std::string basis;  ///< A description of the metric and the validation set.
  std::vector<tune::TriedChange> choices;
};

/// Every worker gets the comparisons, because any of them may have to write the report.
inline constexpr auto kChoicesCodec = make_codec<SelectionReport>([](auto& record, auto& report) {
  record(report.basis);
  record.each(report.choices, [&record](auto& choice) {
    record(choice.name, choice.score, choice.gain, choice.standard_error, choice.is_chosen);
  });
});

/// The workers of a job that compare the candidates together. Each holds the interactions of the whole sample.
struct SelectionWorkers {
  data::Team team{};
  TrainTrial train{};
  unsigned local_workers = 1;  ///< The number of workers that share this machine's memory.
};

/// Returns a line such as "trend of 7d: 0.1200 (gain +0.0359, standard error 0.0041), chosen".
[[nodiscard]] std::string describe(const tune::TriedChange& choice);

/// Compares the candidates, and writes the chosen settings into `config`. If the loss is to be chosen, a warm start
/// keeps that of its model. On large data, only a sample of the users is used. Throws Error{kCancelled} after a stop
/// request. All `workers` call this together.
SelectionReport choose_settings(Config& config, const LoadedData& loaded, Engine& engine, const Log& log,
                                const std::stop_token& stop, const SelectionWorkers& workers = {});

}  // namespace concerto
