// Samples the data, and plans and scores the candidates of model.auto and model.loss = "auto" (see choice.hpp).
#include "run/choice.hpp"

#include <algorithm>
#include <memory>
#include <numeric>
#include <string>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "base/random/rng.hpp"
#include "compute/row_copies.hpp"
#include "config/losses.hpp"
#include "config/train_options.hpp"
#include "data/build/split.hpp"
#include "data/partition.hpp"
#include "data/times/timeline.hpp"
#include "data/times/visits.hpp"
#include "load/fitted_settings.hpp"
#include "load/training_data.hpp"
#include "model/manifest.hpp"
#include "run/evaluation/evaluation.hpp"
#include "run/feature_fitting.hpp"

namespace concerto {
namespace {

/// The training sample and the validation set on which candidate settings are compared. The users are the first rows of
/// the full training data, and the items keep their row numbers.
struct ModelSelectionData {
  Dataset train;
  HeldOut validation;
  std::string description;  ///< A human-readable description of the validation set.
  /// The timestamp of each interaction in `train`. Null if timestamps are not used, as in a random split.
  std::shared_ptr<const std::vector<double>> seconds;
  std::vector<data::EarlierTime> earlier{};  ///< The earlier timestamps of repeated pairs, with model.repeats.
  /// The interactions of users who first appear after the time cutoff. Empty unless these users far outnumber those of
  /// `validation`, or `validation` has too few users.
  std::vector<VisitEntry> visits{};
};

constexpr double kValidationShare = 0.1;

/// Returns the users of the sample. Rows are in random order, so the first chunks are a random sample. It is kept
/// small, because model.auto trains about five models on it.
RowRange sample_of_users(const Config& config, const Dataset& data, std::uint64_t room, const Log& log) {
  constexpr EntryIndex kFewestEntries = 5'000'000;
  constexpr EntryIndex kLargestSample = 20'000'000;
  constexpr RowIndex kMostUsers = 1'000'000;
  constexpr std::uint64_t kBytesOfEntry = 48;  // Includes the timestamp and the copies during the split.
  // Covers the best model and a candidate, each before and after its adjustments.
  constexpr std::uint64_t kCopiesOfFactors = 5;
  const RowLengths users = data.lengths(Side::kUsers);
  const EntryIndex entries =
      config.model.automatic ? std::clamp(users.entries() / 10, kFewestEntries, kLargestSample) : kLargestSample;
  const std::uint64_t row_bytes = kCopiesOfFactors * FactorTable::bytes({1, config.model.rank, false});
  const auto bytes_for = [&](RowIndex rows) { return kBytesOfEntry * users.offsets[rows] + row_bytes * rows; };
  // Reserve memory for the item factors, but at most three quarters of `room`. A smaller sample does not shrink them,
  // and the sample must stay large enough for a reliable choice.
  room -= std::min(row_bytes * data.lengths(Side::kItems).rows, room - room / 4);
  RowIndex end = 0;
  for (RowIndex chunk = 0; end < std::min(users.rows, kMostUsers) && users.offsets[end] < entries; ++chunk) {
    const RowIndex next = chunk_range(users.rows, chunk).end;
    if (users.offsets[end] > 0 && bytes_for(next) > room) {
      log.info(fmt::format("the memory limit reduces the sample for the comparison to {} interactions, instead of {}",
                           users.offsets[end], std::min(entries, users.entries())));
      break;
    }
    end = next;
  }
  return {0, end};
}

struct DatedSample {
  CompressedRows pairs;
  std::vector<std::int64_t> times;  ///< The latest timestamp of each pair. Empty if timestamps are not used.
  std::span<const MergedEntry> merged;
  bool has_ratings;
  std::vector<bool> is_merged = std::vector<bool>(pairs.entries());  ///< Spares most pairs a search in `merged`.

  /// Returns whether a pair may be used for validation. A dislike cannot be a hit.
  [[nodiscard]] bool can_hold_out(EntryIndex entry) const { return has_ratings || pairs.value(entry) > 0.0F; }
  /// Returns the interactions of a pair before its latest one.
  [[nodiscard]] std::span<const MergedEntry> earlier_repeats(EntryIndex entry) const {
    if (!is_merged[entry]) return {};
    return std::ranges::equal_range(merged, entry, {}, &MergedEntry::entry);
  }
};

/// For each user-item pair of a sample, the number of its latest interactions that are held out.
using HeldOutCounts = std::vector<std::uint32_t>;

/// Holds out random interactions until `users` users have some. Every user keeps at least one interaction for training.
HeldOutCounts hold_out_at_random(const DatedSample& sample, RowIndex users, std::uint64_t seed) {
  const CompressedRows& all = sample.pairs;
  HeldOutCounts cut(all.entries());
  Random random(seed, 0x6c6f7373);
  for (RowIndex user = 0; user < all.rows && users > 0; ++user) {
    EntryIndex held = 0;
    for (EntryIndex e = all.offsets[user]; e < all.offsets[user + 1]; ++e) {
      if (held + 1 == all.count(user) || !sample.can_hold_out(e) || random.uniform() >= kValidationShare) continue;
      cut[e] = 1;
      ++held;
    }
    users -= held > 0 ? 1 : 0;
  }
  return cut;
}

constexpr RowIndex kFewestScoredUsers = 30;

/// Returns a sample of the users whose interactions are all held out, as visits of new users.
std::vector<VisitEntry> visits_after_cut(const DatedSample& sample, const HeldOutCounts& cut) {
  const CompressedRows& pairs = sample.pairs;
  std::vector<VisitEntry> visits;
  std::vector<data::VisitEvent> events;
  for (RowIndex user = 0; user < pairs.rows && !sample.has_ratings && !cut.empty(); ++user) {
    events.clear();
    EntryIndex e = pairs.offsets[user];
    for (; e < pairs.offsets[user + 1] && cut[e] > sample.earlier_repeats(e).size(); ++e) {
      const RowIndex item = pairs.columns[e];
      for (const MergedEntry& one : sample.earlier_repeats(e)) events.push_back({one.time, item, item, one.value});
      events.push_back({sample.times[e], item, item, pairs.value(e)});
    }
    if (e == pairs.offsets[user + 1]) data::add_visit(user, events, visits);
  }
  data::keep_sample_of_visits(visits);
  return visits;
}

/// If one user, such as a bot, has over a quarter of the held-out interactions, moves the time cutoff so that it holds
/// out `share` of the other users' interactions. Does nothing if there are few users.
void cut_without_bots(const RawRatings& events, RowIndex users, double share, std::vector<Part>& parts) {
  constexpr RowIndex kLeastUsers = 100;
  constexpr int kMostBots = 3;
  std::vector<bool> is_bot(users);
  for (int bots = 0; bots < kMostBots && users >= kLeastUsers; ++bots) {
    std::vector<EntryIndex> held(users);
    for (std::size_t k = 0; k < parts.size(); ++k) {
      const RowIndex user = events.users.values[k];
      held[user] += parts[k] != Part::kTrain && !is_bot[user] ? 1 : 0;
    }
    const auto busiest = std::ranges::max_element(held);
    if (4 * *busiest <= std::reduce(held.begin(), held.end())) return;
    is_bot[static_cast<std::size_t>(busiest - held.begin())] = true;
    std::vector<std::int64_t> times;
    for (std::size_t k = 0; k < parts.size(); ++k) {
      if (!is_bot[events.users.values[k]]) times.push_back(events.times[k]);
    }
    if (times.empty()) return;
    const auto first_held =
        times.begin() + static_cast<std::ptrdiff_t>((1.0 - share) * static_cast<double>(times.size()));
    std::ranges::nth_element(times, first_held);
    for (std::size_t k = 0; k < parts.size(); ++k)
      parts[k] = events.times[k] < *first_held ? Part::kTrain : Part::kValidation;
  }
}

/// Holds out the latest interactions. The result is empty if that leaves neither enough users with interactions on both
/// sides of the cutoff, nor enough new users after it.
HeldOutCounts hold_out_latest(const DatedSample& sample, const SplitOptions& split, ThreadPool& pool) {
  const CompressedRows& pairs = sample.pairs;
  RawRatings events;
  for (RowIndex user = 0; user < pairs.rows; ++user) {
    for (EntryIndex e = pairs.offsets[user]; e < pairs.offsets[user + 1]; ++e) {
      for (const MergedEntry& one : sample.earlier_repeats(e)) events.times.push_back(one.time);
      events.times.push_back(sample.times[e]);
      events.users.values.resize(events.times.size(), user);
      events.items.values.resize(events.times.size(), pairs.columns[e]);
    }
  }
  if (std::ranges::min(events.times) == std::ranges::max(events.times)) return {};
  std::vector<Part> parts = assign_parts(events, split, Part::kValidation, pool);
  if (split.by == SplitBy::kTime) cut_without_bots(events, pairs.rows, split.share, parts);
  HeldOutCounts cut;
  auto part = parts.begin();
  RowIndex users = 0;
  for (RowIndex user = 0; user < pairs.rows; ++user) {
    bool is_known = false;
    bool is_tested = false;
    for (EntryIndex e = pairs.offsets[user]; e < pairs.offsets[user + 1]; ++e) {
      const auto all = std::ssize(sample.earlier_repeats(e)) + 1;
      const auto trained = std::count(part, part + all, Part::kTrain);
      part += all;
      cut.push_back(static_cast<std::uint32_t>(all - trained));
      is_known = is_known || trained > 0;
      is_tested = is_tested || trained < all;
    }
    users += is_known && is_tested ? 1 : 0;
  }
  return users >= kFewestScoredUsers || data::count_visits(visits_after_cut(sample, cut)) >= kFewestScoredUsers
             ? cut
             : HeldOutCounts();
}

ModelSelectionData split_sample(const DatedSample& sample, const HeldOutCounts& cut, const IdMap& items,
                                bool counts_days, ThreadPool& pool) {
  const CompressedRows& all = sample.pairs;
  CompressedMatrix kept{all.rows, all.column_count, {0}, {}, {}};
  CompressedMatrix held = kept;
  std::vector<std::int64_t> times;
  std::vector<std::int64_t> earlier_times;
  std::vector<data::EarlierTime> earlier_entries;
  // An upper bound on the values, so that capped outliers stay capped.
  const float largest = all.values.empty() ? 1.0F : std::ranges::max(all.values);
  const auto copy = [&all](EntryIndex e, CompressedMatrix& to) {
    to.columns.push_back(all.columns[e]);
    if (!all.values.empty()) to.values.push_back(all.values[e]);
  };
  for (RowIndex user = 0; user < all.rows; ++user) {
    for (EntryIndex e = all.offsets[user]; e < all.offsets[user + 1]; ++e) {
      const std::span<const MergedEntry> earlier = sample.earlier_repeats(e);
      if (cut[e] > 0 && sample.can_hold_out(e)) copy(e, held);
      if (cut[e] > earlier.size()) continue;
      for (const MergedEntry& one : earlier.first(counts_days ? earlier.size() - cut[e] : 0)) {
        earlier_times.push_back(one.time);
        earlier_entries.push_back({kept.columns.size(), 0.0});
      }
      copy(e, kept);
      if (!sample.times.empty()) times.push_back(sample.times[e]);
      if (cut[e] == 0) continue;
      const MergedEntry& before_cut = earlier[earlier.size() - cut[e]];
      times.back() = before_cut.time;
      if (!kept.values.empty()) kept.values.back() = std::min(before_cut.value, largest);
    }
    for (CompressedMatrix* part : {&kept, &held}) part->offsets.push_back(part->columns.size());
  }
  const data::TimeScale scale(data::TimeBatches::from_span(times).sample(/*with_extremes=*/false));
  for (std::size_t k = 0; k < earlier_times.size(); ++k)
    earlier_entries[k].seconds = data::in_seconds(scale, earlier_times[k]);
  CompressedMatrix by_item = transpose(kept.view(), pool);
  return {{IdMap::indices(all.rows, kRowOrderSeed, 0), items, std::move(kept), std::move(by_item)},
          {std::move(held), {}},
          {},
          times.empty() ? nullptr : std::make_shared<const std::vector<double>>(data::times_to_seconds(times)),
          std::move(earlier_entries)};
}

/// Restricts the validation set to the first `users` users that have both held-out and training interactions.
void keep_measured_users(ModelSelectionData& data, RowIndex users) {
  const CompressedRows held = data.validation.known.view();
  const CompressedRows trained = data.train.by_user();
  std::vector<RowIndex> rows(trained.rows, kNoRow);
  for (RowIndex user = 0; user < trained.rows && users > 0; ++user) {
    if (held.count(user) == 0 || trained.count(user) == 0) continue;
    rows[user] = user;
    --users;
  }
  data.validation = {gather_rows(held, rows), {}};
}

/// Builds the sample and its validation set. With model.auto, it uses the validation set and its visits if that set
/// exists, and otherwise holds out interactions in the manner of data.split, by default by time. Without model.auto or
/// usable timestamps, it holds them out at random. The result does not depend on the number of threads. `room` is the
/// memory budget in bytes for the sample and its models, which large item factors can exceed.
ModelSelectionData make_selection_data(const Config& config, const LoadedData& loaded, std::uint64_t room,
                                       ThreadPool& pool, const Log& log) {
  const Dataset& data = loaded.train;
  const PreparedDirectory* const stored = loaded.stored.get();
  constexpr RowIndex kMeasuredUsers = 10'000;
  const bool is_automatic = config.model.automatic;
  const std::vector users{sample_of_users(config, data, room, log)};
  const CompressedMatrix pairs = data.local_rows(Side::kUsers, users);
  const SplitConfig manner = config.data.split.value_or(SplitConfig{.by = "time"});
  const bool is_by_user = manner.by.starts_with("last");
  DatedSample sample{pairs.view(), {}, {}, config.model.objective == "explicit"};
  std::vector<MergedEntry> merged;
  if (is_automatic && (is_by_user || manner.by == "time")) {
    sample.times = times_of_users(data, stored, users);
    if (stored != nullptr && !sample.has_ratings)
      for_each_repeat(data, stored, users, [&merged](const MergedEntry& one) { merged.push_back(one); });
    sample.merged = stored != nullptr ? merged : data.times().merged;
    for (const MergedEntry& one : sample.merged) {
      if (one.entry < sample.is_merged.size()) sample.is_merged[one.entry] = true;
    }
  }

  HeldOutCounts cut;
  std::string description = "of the validation set";
  const bool is_given = is_automatic && loaded.validation.is_there();
  if (is_given) {
    cut.resize(pairs.columns.size());
  } else if (!sample.times.empty()) {
    constexpr double kOnlyTheLast = 1e-7;
    const SplitOptions of_users{.share = std::max(manner.test, kOnlyTheLast),
                                .by = SplitBy::kLast,
                                .keeps_baskets = manner.by == "last_basket"};
    cut = hold_out_latest(sample, is_by_user ? of_users : SplitOptions{kValidationShare, SplitBy::kTime}, pool);
    description =
        is_by_user ? "that are each user's latest in the training data" : "from the latest tenth of the training data";
  }
  if (cut.empty()) {
    sample.times.clear();
    sample.merged = {};
    cut = hold_out_at_random(sample, kMeasuredUsers, config.model.seed);
    description = "held out at random from the training data";
  }
  ModelSelectionData result = split_sample(sample, cut, data.items(), config.model.repeats, pool);
  if (is_given) result.validation = loaded.validation.of_users(users, false, LocalRows(users));
  keep_measured_users(result, kMeasuredUsers);
  if (!sample.times.empty() && !sample.has_ratings)
    result.visits = is_given ? loaded.validation_visits : visits_after_cut(sample, cut);
  const RowIndex known = result.validation.facts().known_users;
  const std::size_t new_users = data::count_visits(result.visits);
  if (new_users >= kFewestScoredUsers && (known < kFewestScoredUsers || new_users > 3 * std::size_t{known})) {
    description += fmt::format(", with {} new users who are folded in", new_users);
  } else {
    result.visits.clear();
  }
  result.description = description;
  return result;
}

bool is_chosen_by_auto(const Config& config, std::string_view key) {
  return config.model.automatic && std::ranges::count(config.named, key) == 0;
}

std::vector<std::string> usable_losses(const Config& config, const Dataset& sample, const Log& log) {
  if (config.model.loss != "auto") {
    const auto is_set = [&config](const SettingSupport& row) {
      const bool is_of_one_loss = std::ranges::count(config::keys_unsupported_by(kLossTable.back().name), row.key) > 0;
      return is_of_one_loss && !is_chosen_by_auto(config, row.key) && config::is_in_use(row, config);
    };
    if (config.model.objective == "explicit" || !is_chosen_by_auto(config, "model.loss") ||
        std::ranges::any_of(kSupportTable, is_set))
      return {config.model.loss};
  }
  const auto can_train = [&config](std::string_view loss) {
    return !config.model.nonnegative || supports(solver_named(loss, config.solver.kind).kind, "model.nonnegative");
  };
  if (const std::string& start = config.model.warm_start; !start.empty()) {
    const std::string_view loss = loss_named(load_manifest(start).config->model.loss).name;
    if (!can_train(loss))
      throw Error(ErrorCode::kBadInput,
                  fmt::format("the {} loss of the warm-start model does not support this setting; remove it", loss),
                  "model.nonnegative");
    log.info(fmt::format("the {} loss of the warm-start model is used", loss));
    return {std::string(loss)};
  }
  const bool has_dislikes = std::ranges::any_of(sample.by_user().values, [](float value) { return value < 0.0F; });
  std::vector<std::string> losses;
  for (const LossInfo& loss : kLossTable) {
    if (has_dislikes && !loss.accepts_dislikes) {
      log.info(fmt::format("the {} loss does not support negative values", loss.name));
    } else if (!can_train(loss.name) || config.model.rank < loss.min_factors) {
      log.info(fmt::format("the {} loss does not support {}", loss.name,
                           can_train(loss.name) ? "so few factors" : "non-negative factors"));
    } else {
      losses.emplace_back(loss.name);
    }
  }
  return losses;
}

double time_span_in_days(std::span<const double> seconds) {
  return (data::HourlyCounts(seconds).end().seconds - data::latest_fraction_start(seconds, 0.99)) / data::kDayInSeconds;
}

/// Returns a trend half-life that suits an interaction log of this many `days`, followed by a longer and a shorter one.
/// Returns none if the log is too short.
std::vector<std::string> trends_to_try(double days, const Log& log) {
  if (days > 28.0) return {"7d", "28d", "2d"};
  if (days > 4.0) return {"1d", "4d", "6h"};
  if (days > 0.5) return {"3h", "12h", "1h"};
  log.warn(
      "no trend is tried, because the timestamps span less than half a day; if they are not seconds, write them as "
      "dates");
  return {};
}

/// If the model recommends repeats, adds to `plan` the settings that weight how often a user had each item.
void plan_own_counts(const Config& config, const ModelSelectionData& data, tune::Plan& plan, const Log& log) {
  if (!config.model.automatic || !config.model.repeats || config.model.objective != "implicit") return;
  plan.tries_repeat_weight = is_chosen_by_auto(config, "model.repeat_weight");
  if (plan.tries_repeat_weight && (!data.seconds || !config.output.keep_seen)) {
    log.warn(fmt::format(
        "the users' own counts are not tried, because they need {}",
        data.seconds ? "output.keep_seen = true" : "timestamps, and a split by time that leaves 30 users to score"));
    plan.tries_repeat_weight = false;
  }
  plan.tries_bestsellers = is_chosen_by_auto(config, "model.bestseller_weight");
  if (!data.seconds || !is_chosen_by_auto(config, "model.repeat_half_life")) return;
  plan.repeat_half_lives = {"120d", "480d", "30d", "7d"};
  if (time_span_in_days(*data.seconds) <= 28.0) plan.repeat_half_lives = {"7d", "30d", "1d"};
}

/// Returns the metric by which candidates are compared. For implicit feedback, model.auto uses NDCG unless the user
/// sets a metric, because NDCG is less noisy than recall.
Metric selection_metric(const Config& config) {
  std::vector<Metric> metrics = train_options(config).metrics;
  if (config.model.objective == "implicit") {
    if (is_chosen_by_auto(config, "evaluate.metrics")) metrics = {parse_metric("ndcg@20")};
    metrics = ranking_metrics(metrics);
  }
  Metric metric = metrics.empty() ? parse_metric("recall@20") : metrics.front();
  metric.includes_seen = config.model.repeats;
  metric.includes_shown = EventWeights(config.data.events).shows_some();
  metric.keeps_users = true;
  return metric;
}

/// Assigns the chunks of users to the workers round-robin. Only the first users are evaluated, so contiguous shares
/// would be unbalanced.
data::OwnUsers round_robin_users(const data::Team& team, RowIndex users) {
  std::vector<RowRange> rows;
  for (std::size_t chunk = team.index(); chunk < chunk_count(users); chunk += team.size())
    add_rows(rows, chunk_range(users, static_cast<RowIndex>(chunk)));
  return data::OwnUsers::from_rows(team, std::move(rows), users);
}

DatedRows own_training_rows(const ModelSelectionData& data, const data::OwnUsers& own, bool counts_days) {
  DatedRows part{own_rows(data.train, own), data.seconds, own};
  if (!data.seconds) return part;
  part.end = data::HourlyCounts(*data.seconds).end();
  const RowLengths lengths = data.train.lengths(Side::kUsers);
  std::vector<double> seconds;
  std::vector<data::EarlierTime> earlier;
  for (const RowRange rows : own.rows(lengths.rows)) {
    const EntryIndex begin = lengths.offsets[rows.begin];
    const EntryIndex end = lengths.offsets[rows.end];
    for (auto one = std::ranges::lower_bound(data.earlier, begin, {}, &data::EarlierTime::entry);
         one != data.earlier.end() && one->entry < end; ++one)
      earlier.push_back({seconds.size() + one->entry - begin, one->seconds});
    if (!own.owns_all_users()) seconds.insert(seconds.end(), data.seconds->data() + begin, data.seconds->data() + end);
  }
  if (!own.owns_all_users()) part.seconds = std::make_shared<const std::vector<double>>(std::move(seconds));
  if (counts_days) part.earlier = std::make_shared<const std::vector<data::EarlierTime>>(std::move(earlier));
  return part;
}

/// Scores a candidate. It reuses the model of `best` if only the adjustments differ. Solvers that solve linear systems
/// adapt to a new penalty within a few epochs, so they start from that model's factors if only the penalty differs.
tune::EvaluatedCandidate score_candidate(const TrialRunner& trials, const TrainingFeatures& features,
                                         const DataShape& shape, const Log& log, const tune::Candidate& candidate,
                                         const tune::EvaluatedCandidate* best) try {
  Config config = fit_to_data(candidate.for_data(shape), shape);
  config.output = {};
  config.model.warm_start.clear();  // The warm-start model may have seen the validation set.
  const auto training_of = [](const tune::Candidate& one) {
    return std::tie(one.config.model.loss, one.config.model.feature_strength);
  };
  std::shared_ptr<const Model> model =
      best != nullptr && training_of(best->candidate) == training_of(candidate) ? best->base_model : nullptr;
  if (!model || best->candidate.regularization != candidate.regularization) {
    TrainOptions options = trial_options(config);
    if (!can_continue_trials(options)) model = nullptr;
    if (model) options.epochs = (options.epochs + 2) / 3;
    model = trials.train(config, options, features, model.get());
  }
  TrialScore score = trials.score(*model, config, candidate.has_cold_items ? features : TrainingFeatures());
  return {candidate, score.value, std::move(score.by_user), model};
} catch (const Error& error) {
  if (error.reason() != ErrorReason::kDiverged) throw;
  log.warn(error.what());
  return {candidate};
}

tune::Plan make_selection_plan(const Config& config, const ModelSelectionData& data, const TrainingFeatures& features,
                               const Log& log) {
  tune::Plan plan{usable_losses(config, data.train, log)};
  const bool is_ordered = data.seconds && config.model.objective == "implicit";
  if (is_ordered && is_chosen_by_auto(config, "model.trend"))
    plan.trends = trends_to_try(time_span_in_days(*data.seconds), log);
  plan.tries_recency = is_ordered && is_chosen_by_auto(config, "model.recency");
  plan.tries_features = !features.empty() && is_chosen_by_auto(config, "model.feature_strength") &&
                        takes_priors(solver_named(plan.losses.front(), config.solver.kind).kind);
  plan.tries_regularization = config.model.automatic;
  plan.tries_cold_items = is_ordered && features.for_side(Side::kItems) && config.model.calibrate &&
                          is_chosen_by_auto(config, "model.cold_share") && !config.data.has_validation();
  plan_own_counts(config, data, plan, log);
  plan.higher_is_better = selection_metric(config).higher_is_better();
  // Without model.auto, only the loss is chosen, and the better one wins even by a tiny margin.
  if (!config.model.automatic) plan.min_standard_errors = 0.0;
  return plan;
}

}  // namespace

std::string describe(const tune::TriedChange& choice) {
  std::string line = fmt::format("{}: {:.4f}", choice.name, choice.score);
  if (choice.is_chosen && choice.gain == 0.0) return line;
  return fmt::format("{} (gain {:+.4f}, standard error {:.4f}), {}", line, choice.gain, choice.standard_error,
                     choice.is_chosen ? "chosen" : "not chosen");
}

SelectionReport choose_settings(Config& config, const LoadedData& loaded, Engine& engine, const Log& log,
                                const std::stop_token& stop, const SelectionWorkers& workers) {
  constexpr EntryIndex kFewestForErrors = 30;
  const bool is_automatic = config.model.automatic;
  // Use half of a configured limit, regardless of the memory already in use, so that one process and a job take the
  // same sample.
  const std::uint64_t limit = config.compute.memory_limit_bytes;
  const std::uint64_t room = workers.team.min(limit > 0 ? limit / 2 : memory_left({.ranks = workers.local_workers}));
  const ModelSelectionData data = make_selection_data(config, loaded, room, engine.pool(), log);
  const EntryIndex held_out = data.validation.entries() + static_cast<EntryIndex>(std::ranges::count(
                                                              data.visits, VisitEntry::kHeldOut, &VisitEntry::place));
  const tune::Plan plan = make_selection_plan(config, data, loaded.features, log);
  if (const bool is_small = held_out < (is_automatic ? kFewestForErrors : 1);
      is_small || (!is_automatic && plan.losses.size() == 1)) {
    if (is_small)
      log.info(fmt::format("there are too few interactions to compare, so the {} loss is used", plan.losses.front()));
    config = with_loss(config, plan.losses.front());
    return {};
  }
  SelectionReport report{
      fmt::format("{} on {} interactions {}", selection_metric(config).name, held_out, data.description), {}};
  log.info(fmt::format("comparing {} by {}", is_automatic ? "settings" : "the two losses", report.basis));
  const data::OwnUsers own = round_robin_users(workers.team, data.train.lengths(Side::kUsers).rows);
  const TrialRunner trials{
      .data = data.train,
      .trained = own_training_rows(data, own, config.model.repeats),
      .validation = {local_rows(data.validation.known.view(), own.rows(data.validation.known.rows)), {}},
      .metric = selection_metric(config),
      .engine = engine,
      .stop = stop,
      .scores_few_users = true,
      .visits = data.visits,
      .train_together = workers.train};
  const TrainingFeatures features =
      is_automatic ? features_of_sample(loaded.features, loaded.train, data.train) : TrainingFeatures();
  const auto score = std::bind_front(score_candidate, std::cref(trials), std::cref(features),
                                     measure_data_shape(data.train, config.model, data.train.by_user().values), log);
  const auto tell = [&](const tune::TriedChange& choice) { log.info(describe(report.choices.emplace_back(choice))); };
  config = tune::select_greedily(with_warm_start_shape(config), plan, score, tell)
               .for_data(measure_data_shape(loaded.train, config.model));
  if (!is_automatic) log.info(fmt::format("the other loss is no better, so the {} loss is used", config.model.loss));
  return report;
}

}  // namespace concerto
