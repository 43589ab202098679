// Compares a new model with the previous one (see comparison.hpp). The two models store their users in different rows.
// The run's users are processed in groups, and the previous model's factors are gathered for each group, so that
// neither model has to be in memory as a whole.
#include "run/evaluation/comparison.hpp"

#include <algorithm>
#include <iterator>

#include <fmt/format.h>

#include "base/system/pages.hpp"
#include "compute/row_copies.hpp"
#include "data/pair_sample.hpp"
#include "data/partition.hpp"
#include "load/overlaps.hpp"
#include "load/own_rows.hpp"
#include "load/user_items.hpp"
#include "run/baselines/previous_model.hpp"
#include "run/training_memory.hpp"
#include "train/metrics/ranking.hpp"

namespace concerto {
namespace {

/// The fraction of the previous training set that should still be present. Data loses a few interactions between runs.
constexpr double kMinTrainingOverlap = 0.9;
/// If new users are less than this fraction of the test users, they change a mean metric by less than its noise.
constexpr double kNegligibleNewUserShare = 0.01;

/// Splits this worker's users into groups. All workers get the same number of groups, so the last ones may be empty.
std::vector<RowRange> comparison_user_groups(const Model& old, const ComparisonInputs& run) {
  const PreviousModelSizes sizes(old.users.shape(), run.trained.rows, run.trained.entries(), run.own.team.size());
  std::vector<RowRange> groups = cut_batches(run.trained.rows, sizes.user_bytes, sizes.group_bytes);
  groups.resize(run.own.team.max(groups.size()));
  return groups;
}

/// Returns the test pairs, without those in `trained` if the metrics score repeats. An earlier model may know such
/// repeated pairs without any leakage.
CompressedMatrix test_pairs_without_repeats(const HeldOut& test, const CompressedRows& trained,
                                            const ComparisonInputs& run) {
  return run.metrics.front().includes_seen ? without_pairs(test.known.view(), trained) : test.known;
}

void add_overlap(Overlap& sum, const Overlap& part) {
  sum = {sum.compared + part.compared, sum.common + part.common, part.sampled};
}

/// Evaluates the previous model on the run's test set.
class PreviousModelEvaluator {
 public:
  PreviousModelEvaluator(const SharedPreviousModel& old, const Model& model, const ComparisonInputs& run)
      : old_(&old),
        model_(&model),
        run_(&run),
        ranks_(std::ranges::any_of(run.metrics, &Metric::is_ranking)),
        test_(data::gather_held_out_facts(run.test, run.own.team)),
        measures_(old.model(), run.metrics, test_, run.clips, run.backend) {
    facts_.users = old.model().users.rows();
    facts_.items = old.model().items.rows();
    const HeldOutBatches batches(run.test);
    LongStep step = ranking_step();
    for (const RowRange group : comparison_user_groups(old.model(), run)) {
      evaluate_group(group, batches.batch(group));
      if (group.size() > 0) step.set_progress(group.end, run.trained.rows);
    }
    const data::Team& team = run.own.team;
    for (const auto count :
         {&HeldOutFacts::known_entries, &HeldOutFacts::unknown_entries, &HeldOutFacts::unknown_users})
      facts_.*count = team.sum(facts_.*count);
    facts_.unknown_users += test_.unknown_users;
    facts_.has_known_user = team.any(facts_.has_known_user);
    for (Overlap* shared : {&trained_, &tested_}) *shared = overlap_of_team(*shared, team);
  }

  [[nodiscard]] bool knows_a_user() const noexcept { return facts_.has_known_user; }
  [[nodiscard]] MetricValues values() const { return measures_.values(facts_, run_->own.team); }
  [[nodiscard]] double share_of_new_users() const {
    return static_cast<double>(facts_.unknown_users - test_.unknown_users) / std::max<RowIndex>(test_.known_users, 1);
  }

  void warn_of_biased_comparison(const std::string& name, const Log& log) const {
    if (old_->id_bases_differ()) return;  // The hashed samples of pairs are not comparable if the id bases differ.
    if (trained_.sampled > 0 && trained_.of_sample() < kMinTrainingOverlap) {
      log.warn(fmt::format(
          "{:.0f}% of the training interactions of {} are missing from this data and cannot be excluded from its "
          "recommendations, so its metrics are too pessimistic",
          100.0 * (1.0 - trained_.of_sample()), name));
    }
    warn_of_trained_entries("the test set", tested_, name, MismatchReporter(log));
  }

 private:
  void evaluate_group(RowRange group, const HeldOut& test) {
    const std::vector<RowRange> users = run_->own.to_global_rows(group);
    const auto overlap_of = [&](const CompressedMatrix& entries) {
      return overlap(old_->model().trained_pairs, entries.view(), LocalRows(users), model_->user_ids, model_->item_ids,
                     run_->pool);
    };
    std::vector<RowIndex> rows(group.size(), kNoRow);  // Only the users of the test set get a row.
    for (RowIndex row = 0; row < group.size(); ++row) {
      if (test.known.view().count(row) > 0) rows[row] = old_->user_rows()[group.begin + row];
    }
    for (const UnknownEntry& entry : test.unknown) {
      if (entry.user != kNoRow) rows[entry.user] = old_->user_rows()[group.begin + entry.user];
    }
    CompressedMatrix seen = local_rows(run_->trained, std::span(&group, 1));
    if (group.size() > 0) add_overlap(tested_, overlap_of(test_pairs_without_repeats(test, seen.view(), *run_)));
    if (group.size() > 0 && ranks_) add_overlap(trained_, overlap_of(seen));
    seen = known_entries(seen.view(), rows);
    const HeldOut part = translate_held_out(test, rows);
    if (part.entries() == 0) rows.clear();
    const RowIndex any = rows.empty() ? 0 : std::min(std::ranges::min(rows), facts_.users - 1);
    std::ranges::replace(rows, kNoRow, any);  // These users have no interactions, so any row will do.
    FactorTable factors = old_->users(rows);
    const CompressedMatrix counts = old_->own_counts(rows);
    if (!rows.empty()) measures_.add(std::move(factors), part, seen.view(), users, counts.view());
  }

  [[nodiscard]] CompressedMatrix known_entries(const CompressedRows& from, std::span<const RowIndex> old_rows) const {
    return select_entries(from, facts_.items, [&](RowIndex row, RowIndex item) {
      return old_rows[row] == kNoRow ? kNoRow : old_->item_rows()[item];
    });
  }

  /// Translates a held-out set to the previous model's item rows, and counts the users and interactions that are
  /// unknown to that model.
  [[nodiscard]] HeldOut translate_held_out(const HeldOut& from, std::span<const RowIndex> old_rows) {
    const auto user = [&](RowIndex row) { return row == kNoRow || old_rows[row] == kNoRow ? kNoRow : row; };
    const auto item = [this](RowIndex row) { return row == kNoRow ? kNoRow : old_->item_rows()[row]; };
    const CompressedRows known = from.known.view();
    HeldOut to{known_entries(known, old_rows), {}};
    for (RowIndex row = 0; row < known.rows; ++row) {
      facts_.unknown_users += user(row) == kNoRow && known.count(row) > 0 ? 1 : 0;
      for (EntryIndex e = known.offsets[row]; e < known.offsets[row + 1]; ++e) {
        const UnknownEntry entry{user(row), item(known.columns[e]), known.value(e)};
        if (entry.user == kNoRow || entry.item == kNoRow) to.unknown.push_back(entry);
      }
    }
    for (const UnknownEntry& entry : from.unknown)
      to.unknown.push_back({user(entry.user), item(entry.item), entry.value});
    const HeldOutFacts part = to.facts();
    facts_.known_entries += part.known_entries;
    facts_.unknown_entries += part.unknown_entries;
    facts_.has_known_user = facts_.has_known_user || part.has_known_user;
    return to;
  }

  const SharedPreviousModel* old_;
  const Model* model_;
  const ComparisonInputs* run_;
  bool ranks_;
  HeldOutFacts test_;
  BatchEvaluator measures_;
  HeldOutFacts facts_;  ///< The sizes of the test set, as the previous model sees it.
  Overlap trained_;     ///< The overlap between the training sets of the run and of the previous model.
  Overlap tested_;      ///< The overlap between the test set and the previous model's training set.
};

MetricValues measure_without_new_users(const Model& model, const ComparisonInputs& run,
                                       const std::vector<Metric>& metrics, const SharedPreviousModel& old) {
  const HeldOutFacts whole = data::gather_held_out_facts(run.test, run.own.team);
  const HeldOutBatches batches(run.test);
  BatchEvaluator measures(model, metrics, whole, run.clips, run.backend);
  for (const RowRange local : local_batches(model, run.own)) {
    const auto is_kept = [&](RowIndex row) { return row != kNoRow && old.user_rows()[local.begin + row] != kNoRow; };
    HeldOut part = batches.batch(local);
    part.known = select_entries(part.known.view(), model.items.rows(),
                                [&](RowIndex row, RowIndex item) { return is_kept(row) ? item : kNoRow; });
    std::erase_if(part.unknown, [&](const UnknownEntry& entry) { return !is_kept(entry.user); });
    if (part.entries() == 0) continue;
    measures.add(local_user_rows(model, run.own, local), part, local_rows(run.trained, std::span(&local, 1)).view(),
                 run.own.to_global_rows(local), adjustments_of(model).own_counts.rows, local.begin);
  }
  return measures.values(whole, run.own.team);
}

Comparison compare_models(const SharedPreviousModel& old, const std::string& name, const Model& model,
                          const ComparisonInputs& run, const Log& log) {
  release_freed_memory();
  const PreviousModelEvaluator measures(old, model, run);
  if (!measures.knows_a_user()) {
    log.warn("cannot compare with " + name + " because it knows no user in the test set");
    return {};
  }
  measures.warn_of_biased_comparison(name, log);
  Comparison comparison{measures.values(), std::nullopt};
  std::vector<Metric> rankings;
  std::ranges::copy_if(run.metrics, std::back_inserter(rankings), &Metric::is_ranking);
  if (!rankings.empty() && measures.share_of_new_users() >= kNegligibleNewUserShare) {
    comparison.current = measure_without_new_users(model, run, rankings, old);
  }
  return comparison;
}

}  // namespace

Comparison compare_with_previous(const std::filesystem::path& path, const Model& model, const ComparisonInputs& run,
                                 const Log& log) {
  constexpr EntryIndex kEnoughPairs = 500;
  constexpr double kHarmlessShare = 0.1;
  const std::string name = "the previous model " + path.string();
  const data::Team& team = run.own.team;
  if (!team.any(run.test.facts().has_known_user)) {
    log.warn(name + " is not measured, because the test set has only new users");
    return {std::nullopt, std::nullopt, true};
  }
  const SharedPreviousModel old(path, model, run.own);
  if (!old.was_updated()) return compare_models(old, name, model, run, log);

  HeldOut test{test_pairs_without_repeats(run.test, run.trained, run), run.test.unknown, run.test.unknown_users};
  const EntryIndex all = team.sum(test.known.columns.size());
  const CompressedMatrix taken = old.has_seen() ? old.take_trained_pairs(test.known) : CompressedMatrix();
  const EntryIndex left = team.sum(test.known.columns.size());
  const auto share_of_trained = [&] {
    return overlap_of_team(overlap(old.model().trained_pairs, test.known.view(), run.own.numbers, model.user_ids,
                                   model.item_ids, run.pool),
                           team)
        .of_entries();
  };
  const bool is_unfair =
      old.has_seen() ? left < std::min((all + 3) / 4, kEnoughPairs) : share_of_trained() > kHarmlessShare;
  if (is_unfair) {
    log.warn(fmt::format("{} is not measured, because it was updated with {}", name,
                         old.has_seen()
                             ? "most of the test set; to compare with it, hold out pairs at random"
                             : "test interactions that it does not store; save updated models with keep_seen"));
    return {std::nullopt, std::nullopt, true};
  }
  if (left == all) return compare_models(old, name, model, run, log);
  log.info(fmt::format("{} was updated with {} of the {} test interactions, so both models are compared on the others",
                       name, all - left, all));
  const CompressedMatrix seen = union_of_pairs(run.trained, taken.view());
  std::vector<Metric> metrics = run.metrics;
  for (Metric& metric : metrics) metric.includes_seen = false;
  const ComparisonInputs fair{seen.view(), test, metrics, run.clips, run.backend, run.pool, run.own};
  Comparison comparison = compare_models(old, name, model, fair, log);
  // Append the new model's metrics on all test users. A lookup returns the first value with a given name, so ranking
  // metrics that were already computed without the new users take precedence.
  std::ranges::copy(
      measure_model(model, test, seen.view(), metrics, run.clips, run.backend, run.own).values,
      std::back_inserter((comparison.current ? *comparison.current : comparison.current.emplace()).values));
  return comparison;
}

}  // namespace concerto
