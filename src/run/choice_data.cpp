// Samples users and holds out a validation set for model.auto (see choice_data.hpp).
#include "run/choice_data.hpp"

#include <algorithm>
#include <numeric>

#include <fmt/format.h>

#include "base/random/rng.hpp"
#include "compute/row_copies.hpp"
#include "data/build/split.hpp"
#include "data/partition.hpp"
#include "data/times/timeline.hpp"
#include "data/times/visits.hpp"

namespace concerto {
namespace {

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

}  // namespace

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

}  // namespace concerto
