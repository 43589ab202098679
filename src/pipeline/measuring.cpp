// See measuring.hpp.
#include "pipeline/measuring.hpp"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "concerto/data/partition.hpp"

#include "train/metrics/ranking.hpp"
#include "train/row_store.hpp"

namespace concerto {
namespace {

/// The held-out entries of a batch of users, in rows from 0. `unknown` is sorted by user. The last batch gets the
/// entries of unknown users.
HeldOut part_of_batch(const CompressedRows& known, std::span<const UnknownEntry> unknown, RowRange batch) {
  HeldOut part{local_rows(known, std::span(&batch, 1)), {}};
  const auto from = [&](RowIndex user) { return std::ranges::lower_bound(unknown, user, {}, &UnknownEntry::user); };
  part.unknown.assign(from(batch.begin), batch.end == known.rows ? unknown.end() : from(batch.end));
  for (UnknownEntry& entry : part.unknown) entry.user -= entry.user == kNoRow ? 0 : batch.begin;
  return part;
}

}  // namespace

BatchMeasures::BatchMeasures(const Model& model, const std::vector<Metric>& metrics, HeldOutFacts whole, bool clips,
                             const Ranker& ranker)
    : items_(ranker.backend->create_table(model.items.shape())),
      sums_(metrics, HeldOutFacts{.items = model.items.rows(), .known_users = whole.known_users}) {
  Backend& backend = *ranker.backend;
  backend.write_rows(*items_, {0, model.items.rows()}, model.items);
  scorer_.backend = &backend;
  scorer_.items = items_.get();
  scorer_.host_items = &model.items;
  scorer_.mean = model.objective.mean;
  if (clips) {
    scorer_.low = model.lowest_value;
    scorer_.high = model.highest_value;
  }
  scorer_.item_order = model.item_ids.rank_order();
  if (ranker.share && std::ranges::any_of(metrics, &Metric::is_ranking))
    shared_top_k_ = ranker.share(model.items, scorer_.item_order);
}

void BatchMeasures::add(FactorTable users, const HeldOut& part, const CompressedRows& seen, RowIndex first_user) {
  sums_.count_users_from(first_user);
  const RowStore store(*scorer_.backend, std::move(users));
  Scorer scorer = scorer_;
  scorer.users = &store.buffer();
  scorer.host_users = &store.factors();
  if (shared_top_k_) scorer.top_k = [&](const TopKQuery& query) { return shared_top_k_(store.factors(), query); };
  sums_.measure(scorer, part, seen);
}

std::vector<RowRange> measured_batches(const Model& model) {
  return model.read_users ? user_batches(model) : std::vector{RowRange{0, model.users.rows()}};
}

MetricValues measure_model(const Model& model, const HeldOut& held_out, const CompressedRows& seen,
                           const std::vector<Metric>& metrics, bool clips, const Ranker& ranker) {
  const HeldOutFacts whole = held_out.facts();
  require_measurable(whole, metrics);
  BatchMeasures measures(model, metrics, whole, clips, ranker);
  if (!model.read_users) {
    measures.add(model.users, held_out, seen, 0);
    return measures.values(whole);
  }
  std::vector<UnknownEntry> unknown = held_out.unknown;
  std::ranges::stable_sort(unknown, {}, &UnknownEntry::user);
  LongStep step = ranking_step();
  for (const RowRange batch : user_batches(model)) {
    step.reach(batch.begin, model.users.rows());
    const HeldOut part = part_of_batch(held_out.known.view(), unknown, batch);
    if (part.entries() > 0)
      measures.add(model.read_users(batch), part, local_rows(seen, std::span(&batch, 1)).view(), batch.begin);
  }
  return measures.values(whole);
}

void warn_of_unranked_users(const MetricValues& values, const Log& log) {
  const std::uint64_t known = values.users_evaluated * values.ranked_one_in;
  if (known == 0 || values.unknown_users <= known) return;
  log.warn(fmt::format(
      "ranking metrics cover only {} of the {} users in the test set, because the others are not in the training set",
      known, known + values.unknown_users));
}

CompressedMatrix nothing_seen(const Model& model) {
  return {model.users.rows(), model.items.rows(), std::vector<EntryIndex>(model.users.rows() + std::size_t{1}), {}, {}};
}

HeldOut MeasuredRun::test_of(RowRange users) const {
  const std::vector<RowRange> rows{users};
  return test.of_users(rows, users.end == test.facts().users, LocalRows(rows));
}

MetricValues measure_run(const Model& model, const MeasuredRun& run) {
  require_measurable(run.test.facts(), run.metrics);
  BatchMeasures measures(model, run.metrics, run.test.facts(), run.clips, run.ranker);
  for (const RowRange batch : measured_batches(model)) {
    const HeldOut part = run.test_of(batch);
    if (part.entries() > 0) measures.add(user_rows(model, batch), part, run.trained(batch).rows, batch.begin);
  }
  return measures.values(run.test.facts());
}

}  // namespace concerto
