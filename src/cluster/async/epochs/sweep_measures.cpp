// Computes each worker's partial sums of the loss and metrics, and adds them up (see sweep_measures.hpp). The encoded
// sums consist of the loss, the seconds taken, a flag that says whether metrics were evaluated, and the `MetricSums` of
// the test set and the validation set.
#include "cluster/async/epochs/sweep_measures.hpp"

#include <algorithm>
#include <chrono>
#include <cmath>
#include <numeric>
#include <utility>

#include "base/codec/little_endian.hpp"
#include "data/partition.hpp"
#include "train/epoch_measures.hpp"
#include "train/metrics/item_penalty.hpp"
#include "train/metrics/ranking.hpp"
#include "train/solvers/row_solver.hpp"
#include "train/spread_rows.hpp"
#include "train/start.hpp"
#include "train/sums/packed_gram.hpp"
#include "train/training.hpp"

namespace concerto {
namespace {

constexpr auto kOfUsers = static_cast<std::size_t>(Side::kUsers);
constexpr auto kOfItems = static_cast<std::size_t>(Side::kItems);

/// Returns the held-out interactions of `users`. Prepared data is read in whole chunks, but a block may end inside a
/// chunk, so surplus rows are removed.
HeldOut select_held_out_users(const SharedHeldOut& whole, const std::vector<RowRange>& users, bool takes_unknown) {
  const std::vector<RowRange> chunks = whole_chunks(users, whole.facts().users);
  HeldOut part = whole.of_users(chunks, takes_unknown);
  if (chunks == users) return part;
  return {keep_rows(part.known.view(), users), unknown_of_users(part.unknown, users, takes_unknown)};
}

}  // namespace

struct SweepMeasures::Rules {
  MeasurePlan plan;  ///< What to measure in an evaluated epoch other than the last.
  Scorer scorer;     ///< A template for scorers, with no factor matrices set.
  double highest_loss = 0.0;
  std::size_t test_bytes = 0;
  std::size_t validation_bytes = 0;
};

struct SweepMeasures::Entries {
  std::vector<BlockId> blocks;
  std::vector<RowRange> users;
  std::vector<RowRange> items;
  std::vector<EntryIndex> item_counts;
  double loss_of_zeros = 0.0;
  HeldOut test;
  HeldOut validation;
  ResidentTestSet resident_test;
  ResidentTestSet resident_validation;
  std::unique_ptr<PackedGram> users_gram;  ///< Both Gram matrices are set only for implicit objectives.
  std::unique_ptr<PackedGram> items_gram;
};

SweepMeasures::SweepMeasures(Setup setup, std::string_view data_facts)
    : setup_(std::move(setup)), rules_(std::make_unique<Rules>()) {
  const TrainOptions& options = setup_.options;
  for (BlockId b = 0; b < setup_.plan.blocks.size(); ++b) {
    const bool is_of_users = setup_.plan.blocks[b].table == Side::kUsers;
    if (setup_.plan.rows[b].size() > 0) {
      (is_of_users ? user_blocks_ : item_blocks_).push_back(b);
    } else if (is_of_users) {
      hot_users_.push_back(b);
    }
  }
  if (options.stop_after > 0 && setup_.validation.is_there()) stop_metric_ = stop_metrics(options).front();
  rules_->plan = plan_measures(options, true, setup_.test.is_there(), setup_.validation.is_there());
  rules_->plan.test_one_in = sampled_one_in(options, setup_.test.facts());
  rules_->test_bytes = MetricSums(rules_->plan.test, setup_.test.facts()).bytes();
  rules_->validation_bytes = MetricSums(rules_->plan.validation, setup_.validation.facts()).bytes();

  const ValueRange values = Training::parse_progress(data_facts).values;
  rules_->highest_loss = highest_loss(options.objective, values, setup_.data.entries());
  rules_->scorer.mean = options.objective.mean;
  rules_->scorer.item_order = order_of_ties(options, setup_.data);
  if (setup_.data.has_values() && options.clip_to_range) {
    rules_->scorer.low = values.low;
    rules_->scorer.high = values.high;
  }
}

SweepMeasures::~SweepMeasures() = default;

bool SweepMeasures::is_evaluated(std::uint32_t epoch) const {
  return is_evaluated_epoch(setup_.options, epoch);
}

std::size_t SweepMeasures::bytes() const noexcept {
  return 2 * sizeof(double) + 1 + rules_->test_bytes + rules_->validation_bytes;
}

std::vector<BlockId> SweepMeasures::items_with(std::span<const BlockId> users) const {
  std::vector<BlockId> items;
  for (std::size_t i = 0; i < item_blocks_.size(); ++i) {
    const BlockId partner = user_blocks_[i * user_blocks_.size() / item_blocks_.size()];
    if (std::ranges::binary_search(users, partner)) items.push_back(item_blocks_[i]);
  }
  return items;
}

std::vector<RowRange> SweepMeasures::rows_of(std::span<const BlockId> blocks) const {
  std::vector<RowRange> ranges;
  for (const BlockId b : blocks) add_rows(ranges, setup_.plan.rows[b]);
  return ranges;
}

// ---- On the compute thread ----

void SweepMeasures::release() {
  entries_.reset();
}

/// Loads the data for measuring these user blocks. Held-out interactions of unknown users are assigned to the first
/// block.
void SweepMeasures::load(std::span<const BlockId> users, Backend& backend) {
  release();
  const Dataset& data = setup_.data;
  const Objective& objective = setup_.options.objective;
  auto entries = std::make_unique<Entries>();
  entries->blocks.assign(users.begin(), users.end());
  entries->users = rows_of(users);
  const bool takes_unknown = users.front() == user_blocks_.front();
  if (setup_.test.is_there()) entries->test = select_held_out_users(setup_.test, entries->users, takes_unknown);
  if (setup_.validation.is_there())
    entries->validation = select_held_out_users(setup_.validation, entries->users, takes_unknown);

  const RowIndex user_count = data.lengths(Side::kUsers).rows;
  const RowLengths lengths = data.lengths(Side::kItems);
  entries->items = rows_of(items_with(users));
  entries->item_counts.resize(lengths.rows);
  const std::vector<EntryIndex> counts = counted_entries(data, objective, entries->items);
  for (std::size_t k = 0; const RowIndex item : list_rows(entries->items)) entries->item_counts[item] = counts[k++];
  if (objective.needs_gram()) {
    const std::uint32_t rank = setup_.options.rank;
    const RowRange all{0, lengths.rows};
    entries->users_gram = std::make_unique<PackedGram>(backend, TableShape{user_count, rank}, entries->users);
    entries->items_gram = std::make_unique<PackedGram>(backend, TableShape{all.end, rank}, std::span(&all, 1));
  }
  entries_ = std::move(entries);
}

double SweepMeasures::penalty_of_items(const FactorTable& items) const {
  double sum = 0.0;
  for (const RowRange rows : entries_->items) {
    sum += item_penalty(items, rows, entries_->item_counts, setup_.options.objective,
                        setup_.data.lengths(Side::kUsers).rows);
  }
  return sum;
}

double SweepMeasures::loss_of_users(const InspectedTables& tables, std::uint32_t epoch) const {
  const Buffer& users = *tables.tables[kOfUsers];
  const Buffer& items = *tables.tables[kOfItems];
  const Objective objective = make_row_solver(setup_.options)->objective_of_epoch(epoch);
  if (tables.swept_loss && is_swept_loss_accurate(*tables.swept_loss, entries_->loss_of_zeros))
    return *tables.swept_loss + tables.penalty_of_priors(Side::kItems, entries_->items);
  double sum = 0.0;
  if (Device* const device = device_of(tables.backend)) {
    const std::size_t count = entries_->users.size();
    std::vector<double> terms(2 * count);
    device->measure_entry_loss(*tables.ratings[kOfUsers], entries_->users, users, items, objective,
                               std::span(terms).first(count));
    device->measure_penalty(*tables.ratings[kOfUsers], entries_->users, users, objective, std::span(terms).last(count));
    device->finish();
    sum = std::accumulate(terms.begin(), terms.end(), 0.0);
  } else {
    for (const RowRange rows : entries_->users) {
      sum += tables.backend.entry_loss(*tables.ratings[kOfUsers], rows, users, items, objective);
      sum += tables.backend.penalty(*tables.ratings[kOfUsers], rows, users, objective);
    }
  }
  sum +=
      tables.penalty_of_priors(Side::kUsers, entries_->users) + tables.penalty_of_priors(Side::kItems, entries_->items);
  if (!objective.needs_gram()) return sum;
  return sum + objective.base_weight() *
                   inner_product(entries_->users_gram->of(users), entries_->items_gram->of(items), setup_.options.rank);
}

void SweepMeasures::copy_factors(const InspectedTables& tables, EpochFactors& to) const {
  for (const BlockId b : entries_->blocks) {
    to.users[setup_.plan.rows[b].begin] = run_of_rows(*tables.host[kOfUsers], setup_.plan.rows[b]);
  }
  to.items[0] = run_of_rows(*tables.host[kOfItems], {0, tables.host[kOfItems]->rows()});
}

std::vector<std::byte> SweepMeasures::measure(std::span<const BlockId> users, bool evaluates, EpochFactors* copy,
                                              std::uint32_t epoch) {
  const auto began = std::chrono::steady_clock::now();
  double loss = 0.0;
  MetricSums test(rules_->plan.test, setup_.test.facts());
  MetricSums validation(rules_->plan.validation, setup_.validation.facts());
  std::vector<BlockId> read = hot_users_;
  read.insert(read.end(), users.begin(), users.end());
  // Solved users are measured with the item factors that they were solved against.
  const Freshness freshness = setup_.options.traits().solves_rows ? Freshness::kAsLastRead : Freshness::kNewest;
  const bool is_loaded = entries_ && std::ranges::equal(entries_->blocks, users);
  const bool is_resident =
      is_loaded && entries_->resident_test.is_loaded() && entries_->resident_validation.is_loaded();
  setup_.trainer.inspect(read, freshness, copy != nullptr || !is_resident, [&](const InspectedTables& tables) {
    if (!is_loaded) {
      load(users, tables.backend);
      entries_->loss_of_zeros = zero_factor_loss(tables.entries[kOfUsers], setup_.options.objective);
    }
    if (copy != nullptr) copy_factors(tables, *copy);
    const bool needs_loss = evaluates || setup_.options.tolerance > 0.0;
    loss = penalty_of_items(*tables.host[kOfItems]) + (needs_loss ? loss_of_users(tables, epoch) : 0.0);
    if (!std::isfinite(loss)) return;  // Training has diverged, so the run will end.
    Scorer scorer = rules_->scorer;
    scorer.backend = &tables.backend;
    scorer.users = tables.tables[kOfUsers];
    scorer.items = tables.tables[kOfItems];
    scorer.host_users = tables.host[kOfUsers];
    scorer.host_items = tables.host[kOfItems];
    scorer.resident = entries_->resident_test.load(tables.backend, entries_->test, tables.ratings[kOfUsers]);
    if (evaluates) test.measure(scorer, entries_->test, tables.entries[kOfUsers], rules_->plan.test_one_in);
    scorer.resident =
        entries_->resident_validation.load(tables.backend, entries_->validation, tables.ratings[kOfUsers]);
    validation.measure(scorer, entries_->validation, tables.entries[kOfUsers]);
  });

  std::vector<std::byte> sums;
  const std::chrono::duration<double> took = std::chrono::steady_clock::now() - began;
  append_numbers(sums, loss, took.count(), static_cast<std::uint8_t>(evaluates));
  const std::size_t head = sums.size();
  sums.resize(bytes());
  test.write(std::span(sums).subspan(head, rules_->test_bytes));
  validation.write(std::span(sums).last(rules_->validation_bytes));
  return sums;
}

// ---- On the coordinator ----

std::optional<EpochRecord> SweepMeasures::add_up(std::uint32_t epoch, std::span<const MeasuredShare> shares,
                                                 std::optional<double> last_loss) const {
  EpochRecord record;
  record.epoch = epoch;
  double loss = 0.0;
  bool evaluates = is_evaluated(epoch);
  MetricSums test(rules_->plan.test, setup_.test.facts());
  MetricSums validation(rules_->plan.validation, setup_.validation.facts());
  for (const MeasuredShare& share : shares) {
    LittleEndianReader in(share.sums);
    loss += in.number<double>();
    record.eval_seconds = std::max(record.eval_seconds, in.number<double>());
    evaluates &= in.number<std::uint8_t>() != 0;
    test.add(in.bytes(rules_->test_bytes));
    validation.add(in.rest());
  }
  const bool runs_away = evaluates && !stop_metric_ && loss > rules_->highest_loss && loss > last_loss.value_or(loss);
  if (!std::isfinite(loss) || runs_away) return std::nullopt;
  const MetricValues validated = validation.values(setup_.validation.facts());
  if (evaluates || setup_.options.tolerance > 0.0) record.loss = loss;
  if (evaluates) {
    MetricValues tested = test.values(setup_.test.facts());
    drop_empty_rankings(tested);
    record.test = std::move(tested.values);
    record.validation = validated.values;
    record.ranked_one_in = rules_->plan.test_one_in;
  } else if (stop_metric_) {
    record.validation.emplace_back(stop_metric_->name, validated.at(stop_metric_->name));
  }
  return record;
}

}  // namespace concerto
