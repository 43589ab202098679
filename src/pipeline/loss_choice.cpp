// See loss_choice.hpp.
#include "pipeline/loss_choice.hpp"

#include <algorithm>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/base/rng.hpp"
#include "concerto/config/fit.hpp"
#include "concerto/data/partition.hpp"
#include "concerto/model/model.hpp"
#include "concerto/train/trainer.hpp"

#include "setup/json_text.hpp"
#include "setup/model/fitted_settings.hpp"
#include "setup/train_options.hpp"
#include "setup/training_memory.hpp"
#include "train/solvers/support.hpp"

namespace concerto {
namespace {

constexpr EntryIndex kMostComparedEntries = 20'000'000;
constexpr RowIndex kMostComparedUsers = 1'000'000;
constexpr RowIndex kMostMeasuredUsers = 10'000;
constexpr double kValidationShare = 0.1;

/// Rows are in random order, so the first chunks are a sample.
RowRange sample_of_users(const RowLengths& users) {
  RowIndex end = 0;
  for (RowIndex chunk = 0; end < std::min(users.rows, kMostComparedUsers) && users.offsets[end] < kMostComparedEntries;
       ++chunk)
    end = chunk_range(users.rows, chunk).end;
  return {0, end};
}

struct Contest {
  Dataset train;
  HeldOut validation;
};

/// Holds out some interactions of the first users, and never a user's last one.
Contest split_sample(const Dataset& data, std::uint64_t seed, ThreadPool& pool) {
  const RowRange users = sample_of_users(data.lengths(Side::kUsers));
  const CompressedMatrix sample = data.local_rows(Side::kUsers, {&users, 1});
  const CompressedRows all = sample.view();
  CompressedMatrix kept{all.rows, all.column_count, {0}, {}, {}};
  CompressedMatrix held = kept;
  Random random(seed, 0x6c6f7373);
  RowIndex measured = 0;
  for (RowIndex user = 0; user < all.rows; ++user) {
    for (EntryIndex e = all.offsets[user]; e < all.offsets[user + 1]; ++e) {
      const bool is_needed = e + 1 == all.offsets[user + 1] && kept.columns.size() == kept.offsets.back();
      const bool may_be_held = measured < kMostMeasuredUsers && !is_needed && all.value(e) > 0.0F;
      CompressedMatrix& to = may_be_held && random.uniform() < kValidationShare ? held : kept;
      to.columns.push_back(all.columns[e]);
      if (!all.values.empty()) to.values.push_back(all.values[e]);
    }
    measured += held.columns.size() > held.offsets.back() ? 1 : 0;
    for (CompressedMatrix* part : {&kept, &held}) part->offsets.push_back(part->columns.size());
  }
  CompressedMatrix by_item = transpose(kept.view(), pool);
  return {{IdMap::indices(all.rows, seed, 0), IdMap::indices(all.column_count, seed, 1), std::move(kept),
           std::move(by_item)},
          {std::move(held), {}}};
}

/// Settings that diverge score 0.
double score_of(Config config, const Contest& contest, const Metric& metric, Engine& engine, const Log& log,
                const std::stop_token& stop) try {
  config.output = {};
  config = fit_settings(std::move(config), contest.train, contest.train.by_user().values);
  TrainOptions options = train_options(config);
  options.metrics = {metric};
  options.evaluate_every = 0;
  options.stop_after = 0;
  options.stop_metric.reset();
  require_training_memory(config, memory_shape(options, contest.train, engine.pool().size()), engine);
  const TrainResult result =
      train(engine.backend(), contest.train, nullptr, &contest.validation, options, std::nullopt, {}, stop);
  if (stop.stop_requested() || !result.final_validation) {
    throw Error(ErrorCode::kCancelled, "stopped while comparing the losses; nothing was saved");
  }
  return result.final_validation->values.front().second;
} catch (const Error& error) {
  if (error.reason() != ErrorReason::kDiverged) throw;
  log.warn(error.what());
  return 0.0;
}

}  // namespace

std::string choose_loss(const Config& config, const Dataset& data, Engine& engine, const Log& log,
                        const std::stop_token& stop) {
  const auto can_train = [&config](std::string_view loss) {
    return !config.model.nonnegative || supports(solver_named(loss, config.solver.kind).kind, "model.nonnegative");
  };
  if (const std::string& start = config.model.warm_start; !start.empty()) {
    const std::string_view loss = loss_named(json_text(read_manifest(start), "/config/model/loss").value_or("")).name;
    if (!can_train(loss))
      throw Error(ErrorCode::kBadInput,
                  fmt::format("the {} loss of the warm-start model does not support this setting; remove it", loss),
                  "model.nonnegative");
    log.info(fmt::format("the {} loss of the warm-start model is used", loss));
    return std::string(loss);
  }
  const Contest contest = split_sample(data, config.model.seed, engine.pool());
  const bool has_dislikes =
      std::ranges::any_of(contest.train.by_user().values, [](float value) { return value < 0.0F; });
  std::vector<std::string> losses;
  for (const LossInfo& loss : kLossTable) {
    if (has_dislikes && !loss.takes_dislikes) {
      log.info(fmt::format("the {} loss does not support negative values", loss.name));
    } else if (!can_train(loss.name) || config.model.rank < loss.min_factors) {
      log.info(fmt::format("the {} loss does not support {}", loss.name,
                           can_train(loss.name) ? "so few factors" : "non-negative factors"));
    } else {
      losses.emplace_back(loss.name);
    }
  }
  std::string best = losses.front();
  if (losses.size() == 1 || contest.validation.entries() == 0) {
    log.info(fmt::format("there are too few {} to compare, so the {} loss is used",
                         losses.size() == 1 ? "losses" : "interactions", best));
    return best;
  }
  const std::vector<Metric> metrics = train_options(config).metrics;
  const auto ranking = std::ranges::find_if(metrics, &Metric::is_ranking);
  const Metric metric = ranking != metrics.end() ? *ranking : parse_metric("recall@20");
  log.info(fmt::format("comparing the two losses on {} interactions held out from the training data",
                       contest.validation.entries()));
  double best_score = 0.0;
  for (const std::string& loss : losses) {
    const double score = score_of(with_loss(config, loss), contest, metric, engine, log, stop);
    if (score > best_score) std::tie(best, best_score) = std::pair(loss, score);
    log.info(fmt::format("the {} loss has {} {:.4f}{}", loss, metric.name, score,
                         loss == losses.back() ? fmt::format(", so the {} loss is used", best) : ""));
  }
  return best;
}

}  // namespace concerto
