// Measuring by shares (see epoch_measures.hpp).
#include "train/epoch_measures.hpp"

#include <algorithm>
#include <cmath>
#include <cstring>
#include <deque>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/tree_sum.hpp"
#include "data/read_ahead.hpp"
#include "train/features/row_priors.hpp"
#include "train/metrics/ranking.hpp"
#include "train/metrics/stopwatch.hpp"

namespace concerto {
namespace {

/// What the first word of a rank's segment says.
constexpr std::uint64_t kStops = 1;
constexpr std::uint64_t kNotFinite = 2;
constexpr std::uint64_t kStateIsDue = 4;
constexpr std::uint64_t kTakerIsBusy = 8;
constexpr std::uint64_t kAdjourns = 16;
constexpr std::uint64_t kIsSwept = 32;  // The worker's losses include the squared scores of its users.

}  // namespace

bool ranks_items(const TrainOptions& options) {
  return std::ranges::any_of(options.metrics, &Metric::is_ranking) ||
         (options.stop_metric && options.stop_metric->is_ranking());
}

bool is_evaluated_epoch(const TrainOptions& options, std::uint32_t epoch) {
  return epoch == options.epochs || (options.evaluate_every > 0 && epoch % options.evaluate_every == 0);
}

MeasurePlan plan_measures(const TrainOptions& options, bool is_evaluated, bool has_test, bool has_validation) {
  MeasurePlan plan;
  plan.has_loss = is_evaluated || options.momentum > 0.0 || options.tolerance > 0.0;
  if (is_evaluated && has_test) plan.test = options.metrics;
  if (is_evaluated && has_validation) plan.validation = options.metrics;
  if (options.stop_after == 0 || !has_validation) return plan;
  const Metric watched = stop_metrics(options).front();
  if (std::ranges::find(plan.validation, watched.name, &Metric::name) == plan.validation.end()) {
    plan.validation.push_back(watched);
  }
  return plan;
}

RowIndex sampled_one_in(const TrainOptions& options, const HeldOutFacts& test) {
  if (std::ranges::none_of(options.metrics, &Metric::is_ranking)) return 1;
  return sampling_ratio(test.known_users, options.sampled_users);
}

std::span<const RowIndex> order_of_ties(const TrainOptions& options, const Dataset& data) {
  if (!ranks_items(options)) return {};
  return data.items().rank_order();
}

EpochMeasures::EpochMeasures(TrainingRun& run) : run_(run), item_order_(order_of_ties(run.options, run.data)) {}

/// One process has a table summed at once; several add up its chunks, along the same tree as a backend does. So does a
/// sole worker that fetches its mirrors, because it visits its rows in several rounds.
RowIndex EpochMeasures::rows_of_sum(const TableShards& shards) const noexcept {
  const bool is_at_once = run_.sharding.ranks == 1 && run_.sharding.fetch_rounds == 0;
  return is_at_once ? std::max<RowIndex>(shards.rows, 1) : chunk_rows(shards.rows);
}

std::size_t EpochMeasures::sums_of(const TableShards& shards) const noexcept {
  const std::size_t size = rows_of_sum(shards);
  return (shards.rows + size - 1) / size;
}

void EpochMeasures::measure(TrainingStrategy& strategy, MeasurePlan plan, bool stop, StateWish wish, bool adjourn) {
  strategy_ = &strategy;
  plan_ = std::move(plan);
  loss_seconds_ = 0.0;
  layout_ = {};
  layout_.ranks = run_.sharding.ranks;
  if (plan_.has_loss) {
    layout_.home_chunks = sums_of(run_.plan.of(run_.loss_side()));
    layout_.user_chunks = sums_of(run_.plan.users);
    layout_.item_chunks = sums_of(run_.plan.items);
    layout_.has_scores = run_.has_mirrors() && run_.objective.needs_gram();
  }
  std::optional<MetricSums> test;
  std::optional<MetricSums> validation;
  if (!plan_.test.empty()) {
    layout_.test_bytes = test.emplace(measure_metrics(run_.test, plan_.test, plan_.test_one_in)).bytes();
  }
  if (!plan_.validation.empty()) {
    layout_.validation_bytes = validation.emplace(measure_metrics(run_.validation, plan_.validation, 1)).bytes();
  }
  if (plan_.has_digests) {
    for (const TrainedTable* table : compared()) layout_.digests += table->shards->blocks.size();
  }
  sums_.assign(layout_.bytes(), std::byte{0});
  is_swept_ = plan_.has_loss && can_use_swept_loss();
  if (plan_.has_loss) {
    measure_loss();
    add_priors_to_loss();
  }
  if (!run_.sharding.is_relaxed) run_.swept_loss = {};  // A row that is skipped keeps its last loss.
  std::size_t at = layout_.segment(run_.sharding.rank);
  put_word(sums_, at,
           (stop ? kStops : 0) | (run_.are_own_finite() ? 0 : kNotFinite) | (wish.is_due ? kStateIsDue : 0) |
               (wish.is_busy ? kTakerIsBusy : 0) | (adjourn ? kAdjourns : 0) | (is_swept_ ? kIsSwept : 0));
  at += sizeof(std::uint64_t);
  if (test) test->write(std::span(sums_).subspan(at, layout_.test_bytes));
  at += layout_.test_bytes;
  if (validation) validation->write(std::span(sums_).subspan(at, layout_.validation_bytes));
  if (plan_.has_digests) write_digests(at + layout_.validation_bytes);
}

bool EpochMeasures::can_use_swept_loss() {
  if (run_.loss_side() != Side::kUsers) return false;
  double sum = 0.0;
  for (const RowRange rows : run_.users.own) sum += run_.swept_loss.total(rows);
  if (std::isnan(sum)) return false;
  if (!run_.loss_of_zeros) run_.loss_of_zeros = zero_factor_loss(run_.users.entries, run_.objective);
  return is_swept_loss_accurate(sum, *run_.loss_of_zeros);
}

/// Only one process streams its data, and it measures all rows at once.
double EpochMeasures::entry_loss(RowRange rows, const Buffer& columns) {
  const TrainedTable& home = run_.table(run_.loss_side());
  double sum = 0.0;
  const auto add = [&](RowRange part) {
    sum += run_.backend.entry_loss(*home.ratings, part, home.store.buffer(), columns, run_.objective);
  };
  run_.data.is_streamed() ? stream_rows(home.entries, add) : add(home.numbers.local(rows));
  return sum;
}

std::vector<RowRange> EpochMeasures::summed_rows(const TrainedTable& table, std::span<const RowRange> own) const {
  const RowIndex size = rows_of_sum(*table.shards);
  std::vector<RowRange> all;
  for (const RowRange rows : own) {
    for (RowIndex begin = rows.begin; begin < rows.end; begin += size)
      all.push_back({begin, std::min(rows.end, begin + size)});
  }
  return all;
}

void EpochMeasures::put_sum(std::size_t first, const TrainedTable& table, RowRange rows, double sum) {
  put_double(sums_, first + rows.begin / rows_of_sum(*table.shards) * sizeof(double), sum);
}

/// All terms are queued before the one wait.
void EpochMeasures::measure_loss_on_device() {
  struct Terms {
    std::size_t first = 0;
    const TrainedTable* table = nullptr;
    std::vector<RowRange> rows;
    std::vector<double> sums = std::vector<double>(rows.size());
  };
  Device& device = *run_.device;
  std::deque<Terms> terms;
  const TrainedTable& home = run_.table(run_.loss_side());
  strategy_->visit_interactions(true, [&](std::span<const RowRange> rows, const Buffer& columns) {
    Terms& losses = terms.emplace_back(layout_.losses(), &home, summed_rows(home, rows));
    device.measure_entry_loss(*home.ratings, home.local(losses.rows), home.store.buffer(), columns, run_.objective,
                              losses.sums);
  });
  for (const Side side : {Side::kUsers, Side::kItems}) {
    TrainedTable& mine = run_.table(side);
    Terms& penalties = terms.emplace_back(layout_.penalties(side), &mine, summed_rows(mine, mine.own));
    device.measure_penalty(mine.counts != nullptr ? *mine.counts : *mine.ratings, mine.local(penalties.rows),
                           mine.store.buffer(), run_.objective, penalties.sums);
  }
  std::vector<float> user_gram(layout_.has_scores ? strategy_->item_gram().size() : 0);
  std::vector<float> item_gram(user_gram.size());
  if (layout_.has_scores) {
    run_.users.own_gram.value().measure(run_.users.store.buffer(), user_gram);
    device.begin_download(strategy_->item_gram().data(), item_gram);
  } else if (run_.objective.needs_gram()) {
    device.measure_inner_product(*run_.backend.gram(run_.users.store.buffer()),
                                 *run_.backend.gram(run_.items.store.buffer()), gram_product_);
  }
  device.finish();
  for (const Terms& some : terms) {
    for (std::size_t k = 0; k < some.rows.size(); ++k) put_sum(some.first, *some.table, some.rows[k], some.sums[k]);
  }
  if (layout_.has_scores) put_scores(user_gram, item_gram);
  run_.advance(1);
}

/// The entries' losses and the penalties of own rows.
void EpochMeasures::measure_loss() {
  const Stopwatch watch(loss_seconds_);
  if (run_.grid != nullptr) {  // which has both
    put_double(
        sums_, layout_.losses(),
        run_.backend.grid_loss(*run_.grid, run_.users.store.buffer(), run_.items.store.buffer(), run_.objective));
    return;
  }
  if (run_.device != nullptr) return measure_loss_on_device();
  const TrainedTable& home = run_.table(run_.loss_side());
  strategy_->visit_interactions(!is_swept_, [&](std::span<const RowRange> own, const Buffer& columns) {
    for (const RowRange rows : summed_rows(home, own)) {
      put_sum(layout_.losses(), home, rows, entry_loss(rows, columns));
      run_.advance(1);
    }
  });
  for (const RowRange rows : is_swept_ ? summed_rows(home, home.own) : std::vector<RowRange>())
    put_sum(layout_.losses(), home, rows, run_.swept_loss.total(rows));
  for (const Side side : {Side::kUsers, Side::kItems}) {
    if (is_swept_ && side == Side::kUsers) continue;
    TrainedTable& mine = run_.table(side);
    for (const RowRange rows : summed_rows(mine, mine.own)) {
      put_sum(layout_.penalties(side), mine, rows,
              run_.backend.penalty(mine.counts != nullptr ? *mine.counts : *mine.ratings, mine.numbers.local(rows),
                                   mine.store.buffer(), run_.objective));
    }
  }
  if (layout_.has_scores && !is_swept_) put_scores(run_.users.gram_of_own(), strategy_->item_gram());
}

void EpochMeasures::put_scores(std::span<const float> user_gram, std::span<const float> item_gram) {
  put_double(sums_, layout_.scores(run_.sharding.rank), inner_product(user_gram, item_gram, run_.options.rank));
}

void EpochMeasures::add_priors_to_loss() {
  for (const Side side : {Side::kUsers, Side::kItems}) {
    RowPriors& map = run_.priors(side);
    const TrainedTable& mine = run_.table(side);
    for (const RowRange rows : summed_rows(mine, mine.own)) {
      const std::size_t at = layout_.penalties(side) + rows.begin / rows_of_sum(run_.plan.of(side)) * sizeof(double);
      put_double(sums_, at, doubles_at(sums_, at, 1).front() + map.penalty_change(rows, mine.own, mine.numbers));
    }
  }
}

MetricSums EpochMeasures::measure_metrics(MeasuredPart& part, const std::vector<Metric>& metrics, RowIndex one_in) {
  Scorer scorer;
  scorer.backend = &run_.backend;
  scorer.users = &run_.users.store.buffer();
  scorer.mean = run_.objective.mean;
  scorer.low = run_.low;
  scorer.high = run_.high;
  scorer.item_order = item_order_;
  scorer.user_numbers = run_.users.numbers;
  MetricSums sums(metrics, part.whole);
  strategy_->measure_metrics(std::move(scorer), part, one_in, sums);
  run_.advance(1);
  return sums;
}

/// The tables of which all ranks have the same.
std::vector<TrainedTable*> EpochMeasures::compared() const {
  std::vector<TrainedTable*> tables;
  for (const Side side : {Side::kUsers, Side::kItems}) {
    if (!run_.is_apart(side)) tables.push_back(&run_.table(side));
  }
  return tables;
}

/// Of every block of this rank's copies, as the backend has it. GPUs use a checksum of their own, but only in place,
/// where no worker is a CPU.
void EpochMeasures::write_digests(std::size_t at) {
  for (TrainedTable* mine : compared()) {
    for (const std::uint64_t digest : mine->store.digests(mine->shards->blocks, run_.is_in_place())) {
      put_word(sums_, at, digest);
      at += sizeof(std::uint64_t);
    }
  }
}

void EpochMeasures::compare_digests(std::uint32_t epoch) const {
  if (!plan_.has_digests) return;
  const std::size_t inside = sizeof(std::uint64_t) + layout_.test_bytes + layout_.validation_bytes;
  std::size_t index = 0;
  for (const TrainedTable* table : compared()) {
    const TableShards* shards = table->shards;
    for (std::size_t b = 0; b < shards->blocks.size(); ++b, ++index) {
      const auto digest = [&](Rank r) {
        return word_at(sums_, layout_.segment(r) + inside + index * sizeof(std::uint64_t));
      };
      const Rank owner = shards->owners[b];
      std::string differing;
      for (Rank r = 0; r < run_.sharding.ranks; ++r) {
        if (digest(r) == digest(owner)) continue;
        differing += fmt::format("{}{}", differing.empty() ? "" : ", ", run_.sharding.rank_at(r));
      }
      if (differing.empty()) continue;
      const std::string message = fmt::format(
          "copies differ: block {} of {} (rows {} to {}) is owned by rank {} but has different contents on rank {}", b,
          side_name(shards == &run_.plan.users ? Side::kUsers : Side::kItems), shards->blocks[b].begin,
          shards->blocks[b].end, run_.sharding.rank_at(owner), differing);
      throw Error(ErrorCode::kCorrupt, message, fmt::format("epoch {}", epoch)).because(ErrorReason::kReplicasDiffer);
    }
  }
}

std::vector<GatherBlock> EpochMeasures::blocks() const {
  std::vector<GatherBlock> blocks;
  const auto add = [&](const TableShards& shards, std::size_t begin) {
    for (std::size_t b = 0; b < shards.blocks.size(); ++b) {
      const RowIndex size = rows_of_sum(shards);
      const std::size_t first = shards.blocks[b].begin / size;
      const std::size_t count = (shards.blocks[b].size() + size - 1) / size;
      blocks.push_back({shards.owners[b], begin + first * sizeof(double), count * sizeof(double)});
    }
  };
  if (plan_.has_loss) {
    add(run_.plan.of(run_.loss_side()), layout_.losses());
    for (const Side side : {Side::kUsers, Side::kItems}) add(run_.plan.of(side), layout_.penalties(side));
  }
  for (Rank r = 0; r < run_.sharding.ranks; ++r) {
    blocks.push_back({r, layout_.segment(r), layout_.segment_bytes()});
  }
  return blocks;
}

/// The sum of (x.y)^2 over all pairs, without the users whose swept loss includes it.
double EpochMeasures::squared_scores() {
  const Stopwatch watch(loss_seconds_);
  if (layout_.has_scores) {
    double sum = 0.0;
    for (Rank r = 0; r < run_.sharding.ranks; ++r) sum += doubles_at(sums_, layout_.scores(r), 1).front();
    return sum;
  }
  Backend& backend = run_.backend;
  const TableShards& shards = run_.plan.users;
  std::vector<RowRange> lacking;
  for (std::size_t b = 0; b < shards.blocks.size(); ++b) {
    if ((word_at(sums_, layout_.segment(shards.owners[b])) & kIsSwept) == 0) lacking.push_back(shards.blocks[b]);
  }
  if (lacking.empty()) return 0.0;
  if (lacking.size() < shards.blocks.size()) {
    const auto gram = [&](Side side, const std::vector<RowRange>& rows) {
      return PackedGram(backend, run_.shape(side), rows).of(run_.table(side).store.buffer());
    };
    return inner_product(gram(Side::kUsers, lacking), gram(Side::kItems, {run_.items.all_rows()}), run_.options.rank);
  }
  if (run_.device != nullptr) return gram_product_;
  return backend.inner_product(*backend.gram(run_.users.store.buffer()), *backend.gram(run_.items.store.buffer()));
}

std::optional<double> EpochMeasures::loss() {
  if (!plan_.has_loss) return std::nullopt;
  double sum = tree_sum(doubles_at(sums_, layout_.losses(), layout_.home_chunks));
  if (run_.objective.needs_gram()) sum += run_.objective.base_weight() * squared_scores();
  sum += tree_sum(doubles_at(sums_, layout_.penalties(Side::kUsers), layout_.user_chunks));
  sum += tree_sum(doubles_at(sums_, layout_.penalties(Side::kItems), layout_.item_chunks));
  return sum;
}

std::optional<MetricValues> EpochMeasures::test() const {
  if (plan_.test.empty()) return std::nullopt;
  return added_up(run_.test, plan_.test, sizeof(std::uint64_t));
}

std::optional<MetricValues> EpochMeasures::validation() const {
  if (plan_.validation.empty()) return std::nullopt;
  return added_up(run_.validation, plan_.validation, sizeof(std::uint64_t) + layout_.test_bytes);
}

MetricValues EpochMeasures::added_up(const MeasuredPart& part, const std::vector<Metric>& metrics,
                                     std::size_t at) const {
  MetricSums sums(metrics, part.whole);
  for (Rank r = 0; r < run_.sharding.ranks; ++r) {
    sums.add(std::span(sums_).subspan(layout_.segment(r) + at, sums.bytes()));
  }
  return sums.values(part.whole);
}

bool EpochMeasures::does_any_say(std::uint64_t flag) const {
  for (Rank r = 0; r < run_.sharding.ranks; ++r) {
    if ((word_at(sums_, layout_.segment(r)) & flag) != 0) return true;
  }
  return false;
}

bool EpochMeasures::does_anyone_stop() const {
  return does_any_say(kStops);
}

bool EpochMeasures::does_anyone_adjourn() const {
  return does_any_say(kAdjourns);
}

bool EpochMeasures::is_state_wanted() const {
  return does_any_say(kStateIsDue) && !does_any_say(kTakerIsBusy);
}

bool EpochMeasures::is_finite() const {
  return !does_any_say(kNotFinite);
}

}  // namespace concerto
