// See choice_data.hpp.
#include "pipeline/choice_data.hpp"

#include <algorithm>

#include "concerto/base/rng.hpp"
#include "concerto/data/partition.hpp"

#include "compute/row_copies.hpp"
#include "data/dataset/split.hpp"
#include "data/timeline/timeline.hpp"

namespace concerto {
namespace {

constexpr double kValidationShare = 0.1;

/// Rows are in random order, so the first chunks are a sample. model.auto trains about five models on it.
RowRange sample_of_users(const RowLengths& users, bool is_automatic) {
  constexpr EntryIndex kFewestEntries = 5'000'000;
  constexpr EntryIndex kLargestSample = 20'000'000;
  constexpr RowIndex kMostUsers = 1'000'000;
  const EntryIndex entries =
      is_automatic ? std::clamp(users.entries() / 10, kFewestEntries, kLargestSample) : kLargestSample;
  RowIndex end = 0;
  for (RowIndex chunk = 0; end < std::min(users.rows, kMostUsers) && users.offsets[end] < entries; ++chunk)
    end = chunk_range(users.rows, chunk).end;
  return {0, end};
}

/// The interactions of the sample. A pair that was repeated has two different times.
struct DatedSample {
  CompressedRows pairs;
  std::vector<std::int64_t> first_times;
  std::vector<std::int64_t> last_times;
  bool has_ratings;

  /// A dislike cannot be a hit.
  [[nodiscard]] bool can_test(EntryIndex entry) const { return has_ratings || pairs.value(entry) > 0.0F; }
};

/// Where each pair of a sample goes. A pair whose repeat is held out is trained with its first time.
enum class Use : std::uint8_t { kTrained, kRepeated, kHeldOut };

/// Holds out some interactions of the first users, and never a user's last one.
std::vector<Use> hold_out_at_random(const DatedSample& sample, RowIndex users, std::uint64_t seed) {
  const CompressedRows& all = sample.pairs;
  std::vector<Use> uses(all.entries());
  Random random(seed, 0x6c6f7373);
  for (RowIndex user = 0; user < all.rows && users > 0; ++user) {
    EntryIndex held = 0;
    for (EntryIndex e = all.offsets[user]; e < all.offsets[user + 1]; ++e) {
      if (held + 1 == all.count(user) || !sample.can_test(e) || random.uniform() >= kValidationShare) continue;
      uses[e] = Use::kHeldOut;
      ++held;
    }
    users -= held > 0 ? 1 : 0;
  }
  return uses;
}

/// Returns nothing if the times do not leave enough users with interactions on both sides of the cut.
std::vector<Use> hold_out_latest(const DatedSample& sample, const SplitOptions& split, ThreadPool& pool) {
  constexpr RowIndex kEnoughUsers = 30;
  const CompressedRows& pairs = sample.pairs;
  RawRatings events;
  for (RowIndex user = 0; user < pairs.rows; ++user) {
    for (EntryIndex e = pairs.offsets[user]; e < pairs.offsets[user + 1]; ++e) {
      events.times.push_back(sample.first_times[e]);
      if (sample.last_times[e] != sample.first_times[e]) events.times.push_back(sample.last_times[e]);
      events.users.values.resize(events.times.size(), user);
      events.items.values.resize(events.times.size(), pairs.columns[e]);
    }
  }
  if (std::ranges::min(events.times) == std::ranges::max(events.times)) return {};
  BuildCounts counts;
  const std::vector<Part> parts = assign_parts(events, {}, counts, std::nullopt, split, pool);
  std::vector<Use> uses;
  auto part = parts.begin();
  RowIndex users = 0;
  for (RowIndex user = 0; user < pairs.rows; ++user) {
    bool is_known = false;
    bool is_tested = false;
    for (EntryIndex e = pairs.offsets[user]; e < pairs.offsets[user + 1]; ++e) {
      const bool is_trained = *part++ == Part::kTrain;
      const bool is_repeated = sample.last_times[e] != sample.first_times[e] && *part++ != Part::kTrain;
      uses.push_back(!is_trained ? Use::kHeldOut : is_repeated ? Use::kRepeated : Use::kTrained);
      is_known = is_known || is_trained;
      is_tested = is_tested || uses.back() != Use::kTrained;
    }
    users += is_known && is_tested ? 1 : 0;
  }
  return users < kEnoughUsers ? std::vector<Use>() : uses;
}

ChoiceData divided(const DatedSample& sample, const std::vector<Use>& uses, const IdMap& items, ThreadPool& pool) {
  const CompressedRows& all = sample.pairs;
  CompressedMatrix kept{all.rows, all.column_count, {0}, {}, {}};
  CompressedMatrix held = kept;
  std::vector<std::int64_t> times;
  const auto copy = [&all](EntryIndex e, CompressedMatrix& to) {
    to.columns.push_back(all.columns[e]);
    if (!all.values.empty()) to.values.push_back(all.values[e]);
  };
  for (RowIndex user = 0; user < all.rows; ++user) {
    for (EntryIndex e = all.offsets[user]; e < all.offsets[user + 1]; ++e) {
      if (uses[e] != Use::kTrained && sample.can_test(e)) copy(e, held);
      if (uses[e] == Use::kHeldOut) continue;
      copy(e, kept);
      if (!sample.last_times.empty())
        times.push_back((uses[e] == Use::kRepeated ? sample.first_times : sample.last_times)[e]);
    }
    for (CompressedMatrix* part : {&kept, &held}) part->offsets.push_back(part->columns.size());
  }
  CompressedMatrix by_item = transpose(kept.view(), pool);
  return {{IdMap::indices(all.rows, kRowOrderSeed, 0), items, std::move(kept), std::move(by_item)},
          {std::move(held), {}},
          {},
          times.empty() ? nullptr : std::make_shared<const std::vector<double>>(data::seconds_of(times))};
}

/// Keeps the held-out interactions of the first `users` that have both these and training interactions.
void keep_measured_users(ChoiceData& data, RowIndex users) {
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

}  // namespace

ChoiceData choice_data(const Config& config, const Dataset& data, const SharedHeldOut& validation, ThreadPool& pool) {
  constexpr RowIndex kMeasuredUsers = 10'000;
  const bool is_automatic = config.model.automatic;
  const std::vector users{sample_of_users(data.lengths(Side::kUsers), is_automatic)};
  const CompressedMatrix pairs = data.local_rows(Side::kUsers, users);
  const SplitConfig manner = config.data.split.value_or(SplitConfig{.by = "time"});
  const bool is_by_user = manner.by.starts_with("last");
  DatedSample sample{pairs.view(), {}, {}, config.model.objective == "explicit"};
  if (is_automatic && (is_by_user || manner.by == "time")) {
    sample.last_times = data.all_times();
    sample.first_times = data.times().firsts.empty() || sample.has_ratings ? sample.last_times : data.times().firsts;
  }

  std::vector<Use> uses;
  std::string description = "of the validation set";
  const bool is_given = is_automatic && validation.is_there();
  if (is_given) {
    uses.resize(pairs.columns.size());
  } else if (!sample.last_times.empty()) {
    constexpr double kOnlyTheLast = 1e-7;
    const SplitOptions of_users{.share = std::max(manner.test, kOnlyTheLast),
                                .by = SplitBy::kLast,
                                .keeps_baskets = manner.by == "last_basket"};
    uses = hold_out_latest(sample, is_by_user ? of_users : SplitOptions{kValidationShare, SplitBy::kTime}, pool);
    description =
        is_by_user ? "that are each user's latest in the training data" : "from the latest tenth of the training data";
  }
  if (uses.empty()) {
    sample.last_times.clear();
    uses = hold_out_at_random(sample, kMeasuredUsers, config.model.seed);
    description = "held out at random from the training data";
  }
  ChoiceData result = divided(sample, uses, data.items(), pool);
  if (is_given) result.validation = validation.of_users(users, false);
  keep_measured_users(result, kMeasuredUsers);
  result.description = description;
  return result;
}

}  // namespace concerto
