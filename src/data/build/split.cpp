// Splits: an entry is drawn by the ids of its pair and the seed, so that a split depends neither on threads nor on
// rows, nor on where in the file an entry stands.
#include "data/build/split.hpp"

#include <algorithm>
#include <bit>
#include <cmath>
#include <cstring>
#include <limits>
#include <numeric>
#include <span>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "data/build/grouping.hpp"
#include "data/build/id_ranks.hpp"
#include "data/times/log_end.hpp"

namespace concerto {
namespace {

constexpr std::size_t kGrain = std::size_t{1} << 16;
constexpr std::size_t kUsersOfATask = 256;

/// A drawn number for each entry, the same for all entries of a pair. Parts draw different numbers from one seed.
class Draws {
 public:
  Draws(const RawRatings& raw, const IdHashes& hashes, std::uint64_t seed, Part part)
      : raw_(raw), hashes_(hashes), key_(data::mix_bits(data::mix_bits(seed) + static_cast<std::uint64_t>(part))) {}
  [[nodiscard]] std::uint64_t bits(EntryIndex entry) const noexcept {
    return data::mix_bits(
        key_ ^ data::hash_of_pair(hashes_.users(raw_.users.values[entry]), hashes_.items(raw_.items.values[entry])));
  }
  /// Uniform on [0, 1). For new items or users it is the same for all entries of an item or user.
  [[nodiscard]] double uniform(EntryIndex entry, SplitBy by) const noexcept {
    const std::uint64_t drawn =
        by == SplitBy::kNewItems   ? data::mix_bits(key_ ^ hashes_.items(raw_.items.values[entry]))
        : by == SplitBy::kNewUsers ? data::mix_bits(key_ ^ hashes_.users(raw_.users.values[entry]))
                                   : bits(entry);
    return static_cast<double>(drawn >> 11U) * 0x1p-53;
  }

 private:
  const RawRatings& raw_;
  const IdHashes& hashes_;
  std::uint64_t key_;
};

// Shares are decimal fractions: 0.29 * 100 must count as 29, not as 28.999999999999996.
constexpr double kShareSlack = 1e-9;

[[nodiscard]] EntryIndex ceil_share(double share, EntryIndex count) {
  return static_cast<EntryIndex>(std::ceil(share * static_cast<double>(count) - kShareSlack));
}

[[nodiscard]] EntryIndex floor_share(double share, EntryIndex count) {
  return static_cast<EntryIndex>(std::floor(share * static_cast<double>(count) + kShareSlack));
}

void split_at_random(std::vector<Part>& parts, Part target, const Draws& draws, const SplitOptions& options,
                     ThreadPool& pool) {
  pool.parallel_for(parts.size(), kGrain, [&](std::size_t begin, std::size_t end, unsigned) {
    for (std::size_t i = begin; i < end; ++i) {
      if (parts[i] == Part::kTrain && draws.uniform(i, options.by) < options.share) parts[i] = target;
    }
  });
}

/// Takes floor(share * count) of each user's pairs, those with the lowest draws: each subset is equally likely, and a
/// few entries more or less change few of them.
void split_each_user(std::vector<Part>& parts, Part target, const RawRatings& raw, const Draws& draws, double share,
                     ThreadPool& pool) {
  struct Drawn {
    std::uint64_t bits;
    std::uint32_t item;
    EntryIndex entry;
    auto operator<=>(const Drawn&) const = default;
  };
  for_each_user(parts, raw, pool, [&](std::span<const EntryIndex> own) {
    std::vector<Drawn> drawn;
    drawn.reserve(own.size());
    for (const EntryIndex i : own) drawn.push_back({draws.bits(i), raw.items.values[i], i});
    std::ranges::sort(drawn);
    const auto is_new = [&](std::size_t k) { return k == 0 || drawn[k].item != drawn[k - 1].item; };
    EntryIndex pairs = 0;
    for (std::size_t k = 0; k < drawn.size(); ++k) pairs += is_new(k) ? 1 : 0;
    EntryIndex wanted = floor_share(share, pairs);
    for (std::size_t k = 0; k < drawn.size(); ++k) {
      if (is_new(k) && wanted-- == 0) break;
      parts[drawn[k].entry] = target;
    }
  });
}

/// Takes the last ceil(share * count) of each user's entries, leaving at least one. Equal times are put in order by
/// drawing; without times the order is the file's.
void split_last(std::vector<Part>& parts, Part target, const RawRatings& raw, const Draws& draws,
                const SplitOptions& options, ThreadPool& pool) {
  const auto is_earlier = [&](EntryIndex a, EntryIndex b) {
    if (raw.times[a] != raw.times[b]) return raw.times[a] < raw.times[b];
    const std::uint64_t drawn_a = draws.bits(a);
    const std::uint64_t drawn_b = draws.bits(b);
    return drawn_a != drawn_b ? drawn_a < drawn_b : a < b;
  };
  for_each_user(parts, raw, pool, [&](std::span<EntryIndex> own) {
    if (own.size() < 2) return;
    const EntryIndex taken = std::min(ceil_share(options.share, own.size()), own.size() - 1);
    const auto first_taken = own.end() - static_cast<std::ptrdiff_t>(taken);
    if (!raw.times.empty() && taken > 0) std::nth_element(own.begin(), first_taken, own.end(), is_earlier);
    if (options.keeps_baskets && !raw.times.empty() && taken > 0) {
      const std::int64_t first_basket = raw.times[std::ranges::min(own, is_earlier)];
      for (const EntryIndex i : own) {
        if (raw.times[i] >= raw.times[*first_taken] && raw.times[i] > first_basket) parts[i] = target;
      }
      return;
    }
    for (auto position = first_taken; position != own.end(); ++position) parts[*position] = target;
  });
}

const char* key_of_split(Part target) {
  return target == Part::kTest ? "data.split" : "data.validation";
}

/// Returns the cutoff that holds out about the latest `share` of the interactions. Uses radix selection, 16 bits per
/// pass.
std::int64_t cutoff_for_fraction(const data::TimeBatches& times, double share, const char* key) {
  constexpr std::uint64_t kSign = std::uint64_t{1} << 63U;
  constexpr unsigned kDigitBits = 16;
  constexpr std::uint64_t kDigits = std::uint64_t{1} << kDigitBits;
  const EntryIndex total = times.total;
  const EntryIndex wanted = std::min(std::max<EntryIndex>(ceil_share(share, total), 1), total);
  std::uint64_t prefix = 0;
  EntryIndex later = 0;
  EntryIndex equal = 0;
  for (unsigned shift = 64; shift > 0 && total > 0;) {
    shift -= kDigitBits;
    std::vector<EntryIndex> counts(kDigits);
    times.for_each([&](std::span<const std::int64_t> batch) {
      for (const std::int64_t time : batch) {
        const std::uint64_t leading = (static_cast<std::uint64_t>(time) ^ kSign) >> shift;
        if (leading / kDigits == prefix) ++counts[leading % kDigits];
      }
    });
    times.team.reduce(std::span(counts));
    std::uint64_t digit = kDigits - 1;
    for (; later + counts[digit] < wanted; --digit) later += counts[digit];
    prefix = prefix * kDigits + digit;
    equal = counts[digit];
  }
  if (equal == total) {
    throw Error(ErrorCode::kBadInput,
                fmt::format("a split by time needs different timestamps, but the data has {}; set data.columns.time, "
                            "or choose another data.split.by",
                            total == 0 ? "none" : "only one"),
                key);
  }
  const bool is_closer_without = later > 0 && wanted - later < later + equal - wanted;
  return static_cast<std::int64_t>(prefix ^ kSign) + (is_closer_without || later + equal == total ? 1 : 0);
}

std::int64_t cutoff_for_period(const data::TimeBatches& times, const SplitOptions& split, const char* key) {
  const auto reject = [key](const std::string& problem) { throw Error(ErrorCode::kBadInput, problem, key); };
  if (times.total == 0) reject("a split by time needs timestamps, but the data has none; set data.columns.time");
  const data::TimeScale scale(times.sample(), split.last_seconds, key);
  if (split.from_seconds && !scale.has_dates())
    reject("the timestamps are day numbers of an unknown origin; give a duration such as 14d instead of a date");

  const double newest = data::HourlyCounts(times, scale).end().seconds;
  const double start = split.from_seconds.value_or(std::nextafter(newest - split.last_seconds, HUGE_VAL));
  double oldest = std::numeric_limits<double>::infinity();
  std::int64_t first = std::numeric_limits<std::int64_t>::max();
  times.for_each([&](std::span<const std::int64_t> batch) {
    for (const std::int64_t time : batch) {
      const double seconds = data::in_seconds(scale, time);
      if (seconds < oldest || seconds >= start) [[unlikely]] {
        oldest = std::min(oldest, seconds);
        if (seconds >= start) first = std::min(first, time);
      }
    }
  });
  oldest = times.team.min(oldest);
  if (oldest >= start || newest < start) {
    reject(
        fmt::format("this period would hold out {} of the interactions, which range from {} to {}; choose a cut "
                    "between these times",
                    oldest >= start ? "all" : "none", scale.text(oldest), scale.text(newest)));
  }
  return times.team.min(first);
}

}  // namespace

std::size_t end_of_run(std::span<const Part> parts, std::size_t begin) noexcept {
  const std::uint64_t same = 0x0101010101010101U * static_cast<std::uint64_t>(parts[begin]);
  std::size_t end = begin;
  for (std::uint64_t word = 0; end + sizeof(word) <= parts.size(); end += sizeof(word)) {
    std::memcpy(&word, &parts[end], sizeof(word));
    if (word != same) return end + static_cast<std::size_t>(std::countr_zero(word ^ same)) / 8;
  }
  while (end < parts.size() && parts[end] == parts[begin]) ++end;
  return end;
}

void keep_training_part(RawRatings& raw, std::span<const Part> parts) {
  const auto for_each_column = [&raw](const auto& visit) {
    visit(raw.users.values);
    visit(raw.items.values);
    if (!raw.values.empty()) visit(raw.values);
    if (!raw.times.empty()) visit(raw.times);
  };
  if (EntryIndex& first = raw.first_never_held_out; first <= raw.size())
    first = static_cast<EntryIndex>(std::ranges::count(parts.first(first), Part::kTrain));
  std::size_t kept = 0;
  for (std::size_t begin = 0, end = 0; begin < parts.size(); begin = end) {
    end = end_of_run(parts, begin);
    if (parts[begin] != Part::kTrain) continue;
    if (kept < begin)
      for_each_column([&](auto& all) { std::copy(all.data() + begin, all.data() + end, all.data() + kept); });
    kept += end - begin;
  }
  for_each_column([kept](auto& all) { truncate_array(all, kept); });
}

void for_each_user(const std::vector<Part>& parts, const RawRatings& raw, ThreadPool& pool,
                   const std::function<void(std::span<EntryIndex>)>& visit) {
  const IdRanks users = IdRanks::of(raw.users.values, pool);
  std::vector<EntryIndex> ends(users.size());
  for (std::size_t i = 0; i < parts.size(); ++i) {
    if (parts[i] == Part::kTrain) ++ends[users.rank(raw.users.values[i])];
  }
  const EntryIndex total = std::accumulate(ends.begin(), ends.end(), EntryIndex{0});
  std::exclusive_scan(ends.begin(), ends.end(), ends.begin(), EntryIndex{0});
  std::vector<EntryIndex> positions(total);
  for (std::size_t i = 0; i < parts.size(); ++i) {
    if (parts[i] == Part::kTrain) positions[ends[users.rank(raw.users.values[i])]++] = i;
  }
  pool.parallel_for(ends.size(), kUsersOfATask, [&](std::size_t begin, std::size_t end, unsigned) {
    for (std::size_t user = begin; user < end; ++user) {
      const EntryIndex first = user == 0 ? 0 : ends[user - 1];
      visit(std::span(positions).subspan(first, ends[user] - first));
    }
  });
}

std::int64_t first_held_out_time(const data::TimeBatches& times, const SplitOptions& split, Part target) {
  const char* const key = key_of_split(target);
  return split.is_period() ? cutoff_for_period(times, split, key) : cutoff_for_fraction(times, split.share, key);
}

void split_from(std::int64_t first, std::span<const std::int64_t> times, std::span<Part> parts, Part target) {
  for (std::size_t i = 0; i < parts.size(); ++i) {
    if (parts[i] == Part::kTrain && times[i] >= first) parts[i] = target;
  }
}

void require_valid_split(const SplitOptions& split, Part target) {
  if (!(split.share > 0.0) && !split.is_period())
    throw Error(ErrorCode::kBadInput, "the fraction must be greater than 0, not " + std::to_string(split.share),
                key_of_split(target));
  if (split.share >= 1.0)
    throw Error(ErrorCode::kBadInput, "a fraction of 1 or more leaves nothing to train on", key_of_split(target));
}

void split_off(std::vector<Part>& parts, Part target, const RawRatings& raw, const IdHashes& hashes,
               const SplitOptions& options, ThreadPool& pool) {
  const Draws draws(raw, hashes, options.seed, target);
  if (options.by == SplitBy::kUser) return split_each_user(parts, target, raw, draws, options.share, pool);
  if (options.by == SplitBy::kLast) return split_last(parts, target, raw, draws, options, pool);
  split_at_random(parts, target, draws, options, pool);
}

std::vector<Part> assign_parts(const RawRatings& raw, const SplitOptions& split, Part target, ThreadPool& pool) {
  require_valid_split(split, target);
  std::vector<Part> parts(raw.size(), Part::kTrain);
  if (split.by == SplitBy::kTime) {
    split_from(first_held_out_time(data::TimeBatches::from_span(raw.times), split, target), raw.times, parts, target);
  } else {
    split_off(parts, target, raw, {data::ColumnHashes(raw.users), data::ColumnHashes(raw.items)}, split, pool);
  }
  return parts;
}

void drop_unused_labels(RawRatings& entries, ThreadPool& pool) {
  for (IdColumn* column : {&entries.users, &entries.items}) {
    if (!column->is_label) continue;
    const IdRanks used = IdRanks::of(column->values, pool);
    for (std::uint32_t& value : column->values) value = used.rank(value);
    std::vector<std::string> all = std::exchange(column->labels, {});
    for (const std::uint32_t place : used.ids()) column->labels.push_back(std::move(all[place]));
  }
}

}  // namespace concerto
