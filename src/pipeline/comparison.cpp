// The two models have their users in different rows. The run's users are taken in groups, and the old model's factors
// of each group are gathered, so that neither model nor the interactions need to be in memory at once.
#include "pipeline/comparison.hpp"

#include <algorithm>
#include <functional>
#include <iterator>
#include <numeric>

#include <fmt/format.h>

#include "concerto/base/pages.hpp"
#include "concerto/data/partition.hpp"

#include "compute/row_copies.hpp"
#include "pipeline/updated_pairs.hpp"
#include "setup/data/overlaps.hpp"
#include "setup/data/user_items.hpp"
#include "setup/training_memory.hpp"
#include "train/metrics/ranking.hpp"

namespace concerto {
namespace {

/// Data loses some entries from night to night.
constexpr double kNearlyAll = 0.9;
/// New users below this share change a mean by less than chance does.
constexpr double kHardlyAny = 0.01;

/// The memory that measuring `measured` on the users of `model` takes.
ComparisonSizes sizes_of(const Model& measured, const Model& model) {
  return {measured.users.shape(), model.users.rows(),
          std::accumulate(model.item_counts.begin(), model.item_counts.end(), EntryIndex{0})};
}

/// For each of these rows of `from`, the row of the same id in `to`. It is kNoRow if that has no entries, or if
/// `is_needed` rejects the row's place.
template <class IsNeeded>
std::vector<RowIndex> rows_in(const IdMap& to, const IdMap& from, RowRange rows, IsNeeded is_needed) {
  std::vector<RowIndex> found(rows.size(), kNoRow);
  from.stream([&](RowRange ranks) {
    for (RowIndex rank = ranks.begin; rank < ranks.end; ++rank) {
      const RowIndex place = from.row_order()[rank] - rows.begin;  // wraps around for earlier rows
      if (place >= rows.size() || !is_needed(place)) continue;
      if (const auto there = to.find_at(from, rank); there && to.is_used(*there)) found[place] = *there;
    }
    to.stream([](RowRange) {});  // drops its pages
  });
  return found;
}

/// Returns the test pairs of some users without the repeats, which an earlier model may know without a leak.
CompressedMatrix first_pairs(const HeldOut& test, const MeasuredRun& run, RowRange users) {
  return run.metrics.front().includes_seen ? without_pairs(test.known.view(), run.trained(users).rows) : test.known;
}

void add_overlap(Overlap& sum, const Overlap& part) {
  sum = {sum.compared + part.compared, sum.common + part.common, part.sampled};
}

/// Measures the old model on the run's test set.
class OldMeasures {
 public:
  OldMeasures(const Model& old, const Model& model, const MeasuredRun& run)
      : old_(&old),
        model_(&model),
        run_(&run),
        ranks_(std::ranges::any_of(run.metrics, &Metric::is_ranking)),
        item_rows_(rows_in(old.item_ids, model.item_ids, {0, model.items.rows()}, [](RowIndex) { return true; })),
        measures_(old, run.metrics, run.test.facts(), run.clips, run.ranker),
        is_new_(model.users.rows()) {
    facts_.users = old.users.rows();
    facts_.items = old.items.rows();
    facts_.unknown_users = run.test.facts().unknown_users;
    const ComparisonSizes sizes = sizes_of(old, model);
    LongStep step = ranking_step();
    for (const RowRange group : cut_batches(model.users.rows(), sizes.user_bytes, sizes.group_bytes)) {
      add(group);
      step.reach(group.end, model.users.rows());
    }
  }

  [[nodiscard]] bool knows_a_user() const noexcept { return facts_.has_known_user; }
  [[nodiscard]] MetricValues values() const { return measures_.values(facts_); }
  /// Whether a user of the test set is unknown to the old model.
  [[nodiscard]] bool is_new(RowIndex user) const { return is_new_[user]; }
  [[nodiscard]] double share_of_new_users() const {
    const HeldOutFacts& test = run_->test.facts();
    return static_cast<double>(facts_.unknown_users - test.unknown_users) / std::max<RowIndex>(test.known_users, 1);
  }

  void warn(const std::string& name, const Log& log) const {
    const auto counts_otherwise = [](const IdMap& a, const IdMap& b) {
      return a.kind() == IdKind::kIndex && b.kind() == IdKind::kIndex && a.base() != b.base();
    };
    // Samples of pairs depend on how ids are written.
    if (counts_otherwise(old_->user_ids, model_->user_ids) || counts_otherwise(old_->item_ids, model_->item_ids))
      return;
    if (trained_.sampled > 0 && trained_.of_sample() < kNearlyAll) {
      log.warn(fmt::format(
          "{:.0f}% of the training interactions of {} are missing from this data and cannot be excluded from its "
          "recommendations, so its metrics are too pessimistic",
          100.0 * (1.0 - trained_.of_sample()), name));
    }
    warn_of_trained_entries("the test set", tested_, name, FitLog(log));
  }

 private:
  [[nodiscard]] Overlap overlap_of(const CompressedRows& entries, RowRange group) const {
    return overlap(old_->trained_pairs, entries, LocalRows(std::vector{group}), model_->user_ids, model_->item_ids,
                   run_->pool);
  }

  void add(RowRange group) {
    const HeldOut test = run_->test_of(group);
    std::vector<bool> is_tested(group.size());
    for (RowIndex row = 0; row < group.size(); ++row) is_tested[row] = test.known.view().count(row) > 0;
    for (const UnknownEntry& entry : test.unknown) {
      if (entry.user != kNoRow) is_tested[entry.user] = true;
    }
    std::vector<RowIndex> rows =
        rows_in(old_->user_ids, model_->user_ids, group, [&](RowIndex row) -> bool { return is_tested[row]; });
    for (RowIndex row = 0; row < group.size(); ++row)
      is_new_[group.begin + row] = is_tested[row] && rows[row] == kNoRow;
    add_overlap(tested_, overlap_of(first_pairs(test, *run_, group).view(), group));
    CompressedMatrix seen{group.size(), facts_.items, std::vector<EntryIndex>(group.size() + std::size_t{1}), {}, {}};
    if (ranks_) {
      const SharedRows trained = run_->trained(group);
      add_overlap(trained_, overlap_of(trained.rows, group));
      seen = known_entries(trained.rows, rows);
    }
    const HeldOut part = held_out(test, rows);
    if (part.entries() == 0) return;
    const RowIndex any = std::min(std::ranges::min(rows), old_->users.rows() - 1);
    std::ranges::replace(rows, kNoRow, any);  // These rows have no entries.
    measures_.add(gather_users(*old_, rows), part, seen.view(), group.begin);
  }

  [[nodiscard]] CompressedMatrix known_entries(const CompressedRows& from, std::span<const RowIndex> old_rows) const {
    return select_entries(from, facts_.items, [&](RowIndex row, RowIndex item) {
      return old_rows[row] == kNoRow ? kNoRow : item_rows_[item];
    });
  }

  /// Renumbers the items, and counts what the old model does not know.
  [[nodiscard]] HeldOut held_out(const HeldOut& from, std::span<const RowIndex> old_rows) {
    const auto user = [&](RowIndex row) { return row == kNoRow || old_rows[row] == kNoRow ? kNoRow : row; };
    const auto item = [this](RowIndex row) { return row == kNoRow ? kNoRow : item_rows_[row]; };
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

  const Model* old_;
  const Model* model_;
  const MeasuredRun* run_;
  bool ranks_;
  std::vector<RowIndex> item_rows_;
  BatchMeasures measures_;
  HeldOutFacts facts_;
  std::vector<bool> is_new_;
  Overlap trained_;  ///< of the run's training set with the old model's
  Overlap tested_;   ///< of the test set with it
};

MetricValues measure_without_new_users(const Model& model, const MeasuredRun& run, const std::vector<Metric>& metrics,
                                       const OldMeasures& old) {
  BatchMeasures measures(model, metrics, run.test.facts(), run.clips, run.ranker);
  constexpr std::uint64_t kCopiesInTransit = 3;  // of users that come from other workers
  for (const RowRange batch : cut_batches(model.users.rows(), kCopiesInTransit * sizes_of(model, model).user_bytes)) {
    const auto is_kept = [&](RowIndex row) { return row != kNoRow && !old.is_new(batch.begin + row); };
    HeldOut part = run.test_of(batch);
    part.known = select_entries(part.known.view(), model.items.rows(),
                                [&](RowIndex row, RowIndex item) { return is_kept(row) ? item : kNoRow; });
    std::erase_if(part.unknown, [&](const UnknownEntry& entry) { return !is_kept(entry.user); });
    if (part.entries() > 0) measures.add(user_rows(model, batch), part, run.trained(batch).rows, batch.begin);
  }
  return measures.values(run.test.facts());
}

Comparison compare_models(const Model& old, const std::string& name, const Model& model, const MeasuredRun& run,
                          const Log& log) {
  release_freed_memory();
  const OldMeasures measures(old, model, run);
  if (!measures.knows_a_user()) {
    log.warn("cannot compare with " + name + " because it knows no user in the test set");
    return {};
  }
  measures.warn(name, log);
  Comparison comparison{measures.values(), std::nullopt};
  std::vector<Metric> rankings;
  std::ranges::copy_if(run.metrics, std::back_inserter(rankings), &Metric::is_ranking);
  if (!rankings.empty() && measures.share_of_new_users() >= kHardlyAny) {
    comparison.now = measure_without_new_users(model, run, rankings, measures);
  }
  return comparison;
}

}  // namespace

Comparison compare_with(const std::filesystem::path& path, const Model& model, const MeasuredRun& run, const Log& log) {
  constexpr EntryIndex kEnoughPairs = 500;
  constexpr double kHarmlessShare = 0.1;
  const std::string name = "the previous model " + path.string();
  Model old = load_model_lazily(path, SeenPart::kNone);
  if (!was_updated(old)) return compare_models(old, name, model, run, log);

  old = load_model_lazily(path, SeenPart::kPairs);
  HeldOut test = run.test_of({0, model.users.rows()});
  test.unknown_users = run.test.facts().unknown_users;
  test.known = first_pairs(test, run, {0, model.users.rows()});
  const EntryIndex all = test.known.columns.size();
  const CompressedMatrix taken = old.seen ? take_trained_pairs(test, model, old) : CompressedMatrix();
  const bool is_unfair =
      old.seen ? test.known.columns.size() < std::min((all + 3) / 4, kEnoughPairs)
               : overlap(old.trained_pairs, test.known.view(), model.user_ids, model.item_ids, run.pool).of_entries() >
                     kHarmlessShare;
  if (is_unfair) {
    log.warn(fmt::format("the conditions on the metrics of {} are not checked, because it was updated with {}", name,
                         old.seen ? "most of the test set; hold out pairs at random, or add a condition on popularity"
                                  : "test interactions that it does not store; save updated models with keep_seen"));
    return {std::nullopt, std::nullopt, true};
  }
  if (taken.columns.empty()) return compare_models(old, name, model, run, log);
  log.info(fmt::format("{} was updated with {} of the {} test interactions, so both models are compared on the others",
                       name, taken.columns.size(), all));
  const auto seen = [&](RowRange users) {
    return SharedRows(union_of_pairs(run.trained(users).rows, local_rows(taken.view(), std::span(&users, 1)).view()));
  };
  const SharedHeldOut rest(&test);
  std::vector<Metric> metrics = run.metrics;
  for (Metric& metric : metrics) metric.includes_seen = false;
  const MeasuredRun fair{seen, rest, metrics, run.clips, run.ranker, run.pool};
  Comparison comparison = compare_models(old, name, model, fair, log);
  // Rankings without the new users take precedence, because the first value of a name counts.
  std::ranges::copy(measure_run(model, fair).values,
                    std::back_inserter((comparison.now ? *comparison.now : comparison.now.emplace()).values));
  return comparison;
}

}  // namespace concerto
