// Measuring by shares (see epoch_measures.hpp).
#include "train/epoch_measures.hpp"

#include <algorithm>
#include <cmath>
#include <cstring>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/tree_sum.hpp"
#include "data/read_ahead.hpp"
#include "train/features/row_priors.hpp"
#include "train/item_metrics.hpp"
#include "train/metrics/item_penalty.hpp"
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

bool ranks_items(const TrainOptions& options) {
  return std::ranges::any_of(options.metrics, &Metric::is_ranking) ||
         (options.stop_metric && options.stop_metric->is_ranking());
}

}  // namespace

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

/// One process has a table summed at once; several add up its chunks, along the same tree as a backend does.
RowIndex EpochMeasures::rows_of_sum(const TableShards& shards) const noexcept {
  return run_.sharding.ranks == 1 ? std::max<RowIndex>(shards.rows, 1) : chunk_rows(shards.rows);
}

std::size_t EpochMeasures::sums_of(const TableShards& shards) const noexcept {
  const std::size_t size = rows_of_sum(shards);
  return (shards.rows + size - 1) / size;
}

void EpochMeasures::measure(MeasurePlan plan, bool stop, StateWish wish, bool adjourn) {
  plan_ = std::move(plan);
  loss_seconds_ = 0.0;
  layout_ = {};
  layout_.ranks = run_.sharding.ranks;
  if (plan_.has_loss) {
    layout_.user_chunks = sums_of(run_.plan.users);
    layout_.item_chunks = sums_of(run_.plan.items);
    if (run_.own_users_gram) {
      layout_.gram_bytes = SystemLayout{run_.options.rank, false}.gram_floats() * sizeof(float);
    }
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
  run_.swept_loss = {};
  std::size_t at = layout_.segment(run_.sharding.rank);
  put_word(sums_, at,
           (stop ? kStops : 0) | (are_own_finite() ? 0 : kNotFinite) | (wish.is_due ? kStateIsDue : 0) |
               (wish.is_busy ? kTakerIsBusy : 0) | (adjourn ? kAdjourns : 0) | (is_swept_ ? kIsSwept : 0));
  at += sizeof(std::uint64_t);
  if (test) test->write(std::span(sums_).subspan(at, layout_.test_bytes));
  at += layout_.test_bytes;
  if (validation) validation->write(std::span(sums_).subspan(at, layout_.validation_bytes));
  if (plan_.has_digests) write_digests(at + layout_.validation_bytes);
  if (layout_.gram_bytes > 0 && run_.device == nullptr && !is_swept_) {
    const std::vector<float>& gram = run_.measured_gram = run_.own_users_gram->of(run_.users.store.buffer());
    std::memcpy(sums_.data() + layout_.gram(run_.sharding.rank), gram.data(), layout_.gram_bytes);
  }
}

bool EpochMeasures::can_use_swept_loss() {
  double sum = 0.0;
  for (const RowRange rows : run_.users.own) sum += run_.swept_loss.total(rows);
  if (std::isnan(sum)) return false;
  if (!run_.loss_of_zeros) run_.loss_of_zeros = zero_factor_loss(run_.users.entries, run_.objective);
  return is_swept_loss_accurate(sum, *run_.loss_of_zeros);
}

/// Only one process streams its data, and it measures all rows at once.
double EpochMeasures::entry_loss(RowRange users) {
  double sum = 0.0;
  const auto add = [&](RowRange rows) {
    sum += run_.backend.entry_loss(*run_.users.ratings, rows, run_.users.store.buffer(), run_.items.store.buffer(),
                                   run_.objective);
  };
  run_.data.is_streamed() ? stream_rows(run_.users.entries, add) : add(run_.users.numbers.local(users));
  return sum;
}

std::vector<RowRange> EpochMeasures::summed_rows(const TrainedTable& table) const {
  const RowIndex size = rows_of_sum(*table.shards);
  std::vector<RowRange> all;
  for (const RowRange own : table.own) {
    for (RowIndex begin = own.begin; begin < own.end; begin += size)
      all.push_back({begin, std::min(own.end, begin + size)});
  }
  return all;
}

/// All terms are queued before the one wait.
void EpochMeasures::measure_loss_on_device() {
  Device& device = *run_.device;
  const TrainedTable& users = run_.users;
  const TrainedTable& items = run_.items;
  const std::vector<RowRange> of_users = summed_rows(users);
  const std::vector<RowRange> of_items = summed_rows(items);
  std::vector<double> losses(of_users.size());
  std::vector<double> user_penalties(of_users.size());
  std::vector<double> item_penalties(of_items.size());
  device.measure_entry_loss(*users.ratings, users.local(of_users), users.store.buffer(), items.store.buffer(),
                            run_.objective, losses);
  device.measure_penalty(*users.ratings, users.local(of_users), users.store.buffer(), run_.objective, user_penalties);
  device.measure_penalty(run_.sharding.is_partitioned ? *run_.item_counts_on_device : *items.ratings, of_items,
                         items.store.buffer(), run_.objective, item_penalties);
  std::vector<float> users_gram(layout_.gram_bytes / sizeof(float));
  items_gram_.resize(users_gram.size());
  if (layout_.gram_bytes > 0) {
    run_.own_users_gram->measure(users.store.buffer(), users_gram);
    run_.items_gram->measure(items.store.buffer(), items_gram_);
  } else if (run_.objective.needs_gram()) {
    device.measure_inner_product(*run_.backend.gram(users.store.buffer()), *run_.backend.gram(items.store.buffer()),
                                 gram_product_);
  }
  device.finish();
  const auto put = [this](std::size_t at, const TrainedTable& table, const auto& rows, const auto& sums) {
    for (std::size_t k = 0; k < rows.size(); ++k) {
      put_double(sums_, at + rows[k].begin / rows_of_sum(*table.shards) * sizeof(double), sums[k]);
    }
  };
  put(layout_.losses(), users, of_users, losses);
  put(layout_.user_penalties(), users, of_users, user_penalties);
  put(layout_.item_penalties(), items, of_items, item_penalties);
  std::ranges::copy(std::as_bytes(std::span(users_gram)), sums_.data() + layout_.gram(run_.sharding.rank));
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
  for (const Side side : {Side::kUsers, Side::kItems}) {
    TrainedTable& mine = run_.table(side);
    const std::size_t penalties = side == Side::kUsers ? layout_.user_penalties() : layout_.item_penalties();
    const RowIndex size = rows_of_sum(*mine.shards);
    for (const RowRange rows : summed_rows(mine)) {
      const std::size_t place = rows.begin / size * sizeof(double);
      if (side == Side::kUsers) {
        put_double(sums_, layout_.losses() + place, is_swept_ ? run_.swept_loss.total(rows) : entry_loss(rows));
        if (is_swept_) continue;
      }
      const bool has_entries = side == Side::kUsers || !run_.sharding.is_partitioned;
      put_double(
          sums_, penalties + place,
          has_entries
              ? run_.backend.penalty(*mine.ratings, mine.numbers.local(rows), mine.store.buffer(), run_.objective)
              : item_penalty(mine.store.factors(), rows, run_.item_counts, run_.objective, run_.plan.users.rows));
      run_.advance(1);
    }
  }
}

void EpochMeasures::add_priors_to_loss() {
  for (const Side side : {Side::kUsers, Side::kItems}) {
    RowPriors& map = run_.priors(side);
    if (run_.sharding.only_concludes) map.fit();  // Another trainer ran the epochs.
    const std::size_t penalties = side == Side::kUsers ? layout_.user_penalties() : layout_.item_penalties();
    const TrainedTable& mine = run_.table(side);
    for (const RowRange rows : summed_rows(mine)) {
      const std::size_t at = penalties + rows.begin / rows_of_sum(run_.plan.of(side)) * sizeof(double);
      put_double(sums_, at, doubles_at(sums_, at, 1).front() + map.penalty_change(rows, mine.own, mine.numbers));
    }
  }
}

MetricSums EpochMeasures::measure_metrics(MeasuredPart& part, const std::vector<Metric>& metrics, RowIndex one_in) {
  Scorer scorer;
  scorer.backend = &run_.backend;
  scorer.users = &run_.users.store.buffer();
  scorer.items = &run_.items.store.buffer();
  const HeldOut& rated = run_.sharding.is_transposed ? part.of_own_items : *part.own;
  scorer.resident = part.resident.load(run_.backend, rated, run_.users.ratings.get());
  if (scorer.resident == nullptr && !rated.unknown.empty()) {  // Only their biases are read.
    scorer.host_users = &run_.users.store.with_current_biases();
    scorer.host_items = &run_.items.store.with_current_biases();
  }
  scorer.mean = run_.objective.mean;
  scorer.low = run_.low;
  scorer.high = run_.high;
  scorer.item_order = item_order_;
  scorer.user_numbers = run_.users.numbers;
  MetricSums sums(metrics, part.whole);
  if (run_.sharding.is_transposed) {
    evaluate_with_own_items(run_, part, std::move(scorer), one_in, sums);
  } else if (are_own_finite()) {  // Otherwise the run ends here.
    sums.measure(scorer, *part.own, run_.users.entries, one_in);
  }
  run_.advance(1);
  return sums;
}

/// The tables of which all ranks have the same.
std::vector<TrainedTable*> EpochMeasures::compared() const {
  if (run_.are_users_apart) return {&run_.items};
  return {&run_.users, &run_.items};
}

/// Of every block of this rank's copies, as the backend has it. GPUs use a checksum of their own, but only in place,
/// where no worker is a CPU.
void EpochMeasures::write_digests(std::size_t at) {
  if (run_.is_in_place()) {
    std::vector<std::uint64_t> digests(layout_.digests);
    std::span<std::uint64_t> rest = digests;
    for (const TrainedTable* mine : compared()) {
      const std::vector<RowRange>& blocks = mine->shards->blocks;
      run_.device->measure_digests(mine->store.buffer(), blocks, mine->store.has_rates(), rest.first(blocks.size()));
      rest = rest.subspan(blocks.size());
    }
    run_.device->finish();
    std::ranges::copy(std::as_bytes(std::span(digests)), sums_.data() + at);
    return;
  }
  for (TrainedTable* mine : compared()) {
    mine->store.note_changed(mine->all_rows());
    for (const RowRange rows : mine->shards->blocks) {
      put_word(sums_, at, mine->store.digest(rows));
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
          side_name(run_.model_side(shards == &run_.plan.users ? Side::kUsers : Side::kItems)), shards->blocks[b].begin,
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
    add(run_.plan.users, layout_.losses());
    add(run_.plan.users, layout_.user_penalties());
    add(run_.plan.items, layout_.item_penalties());
  }
  for (Rank r = 0; r < run_.sharding.ranks; ++r) {
    blocks.push_back({r, layout_.segment(r), layout_.segment_bytes()});
  }
  return blocks;
}

/// The sum of (x.y)^2 over all pairs, without the users whose swept loss includes it.
double EpochMeasures::squared_scores() {
  const Stopwatch watch(loss_seconds_);
  Backend& backend = run_.backend;
  const TableShards& shards = run_.plan.users;
  std::vector<RowRange> lacking;
  for (std::size_t b = 0; b < shards.blocks.size(); ++b) {
    if ((word_at(sums_, layout_.segment(shards.owners[b])) & kIsSwept) == 0) lacking.push_back(shards.blocks[b]);
  }
  if (lacking.empty()) return 0.0;
  if (layout_.gram_bytes == 0 && lacking.size() < shards.blocks.size()) {
    const auto gram = [&](Side side, const std::vector<RowRange>& rows) {
      return PackedGram(backend, run_.shape(side), rows).of(run_.table(side).store.buffer());
    };
    return inner_product(gram(Side::kUsers, lacking), gram(Side::kItems, {run_.items.all_rows()}), run_.options.rank);
  }
  if (layout_.gram_bytes == 0 && run_.device != nullptr) return gram_product_;
  if (layout_.gram_bytes == 0) {
    return backend.inner_product(*backend.gram(run_.users.store.buffer()), *backend.gram(run_.items.store.buffer()));
  }
  const std::vector<float> items =
      run_.device != nullptr ? items_gram_ : run_.items_gram->of(run_.items.store.buffer());
  std::vector<float> users(items.size());
  double sum = 0.0;
  for (Rank r = 0; r < run_.sharding.ranks; ++r) {
    std::memcpy(users.data(), sums_.data() + layout_.gram(r), layout_.gram_bytes);
    sum += inner_product(users, items, run_.options.rank);
  }
  return sum;
}

std::optional<double> EpochMeasures::loss() {
  if (!plan_.has_loss) return std::nullopt;
  double sum = tree_sum(doubles_at(sums_, layout_.losses(), layout_.user_chunks));
  if (run_.objective.needs_gram()) sum += run_.objective.base_weight() * squared_scores();
  sum += tree_sum(doubles_at(sums_, layout_.user_penalties(), layout_.user_chunks));
  sum += tree_sum(doubles_at(sums_, layout_.item_penalties(), layout_.item_chunks));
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
