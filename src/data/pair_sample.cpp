// Builds and compares samples of the pairs with the lowest hashes (see pair_sample.hpp).
#include "data/pair_sample.hpp"

#include <algorithm>
#include <limits>

#include "data/build/id_ranks.hpp"
#include "data/pair_hash.hpp"
#include "data/read_ahead.hpp"

namespace concerto {
namespace {

constexpr std::uint64_t kNoLimit = std::numeric_limits<std::uint64_t>::max();
constexpr std::size_t kSampledRowsPerTask = 1024;

/// Returns the pair hashes that are at most `limit`, sorted and distinct.
std::vector<std::uint64_t> hashes_up_to(std::uint64_t limit, const CompressedRows& entries, const LocalRows& numbers,
                                        const IdMap& users, const IdMap& items, ThreadPool& pool) {
  const RowLengths lengths(entries);
  const data::RowHashes of_users = data::hashes_of_rows(users, numbers, &lengths, pool);
  data::RowHashes of_items = data::hashes_of_rows(items, {}, nullptr, pool);
  for (std::uint64_t& hash : of_items) hash = data::mix_bits(hash);  // Precompute the item's half of `hash_of_pair`.
  std::vector<std::vector<std::uint64_t>> found(pool.size());
  stream_rows(entries, [&](RowRange rows) {
    pool.parallel_for(rows.size(), kSampledRowsPerTask, [&](std::size_t begin, std::size_t end, unsigned worker) {
      for (std::size_t user = rows.begin + begin; user < rows.begin + end; ++user) {
        for (const RowIndex item : entries.row_columns(static_cast<RowIndex>(user))) {
          const std::uint64_t hash = data::mix_bits(of_users[user] ^ of_items[item]);
          if (hash <= limit) found[worker].push_back(hash);
        }
      }
    });
  });
  std::vector<std::uint64_t> all;
  for (const std::vector<std::uint64_t>& some : found) all.insert(all.end(), some.begin(), some.end());
  sort_distinct(all);
  return all;
}

/// Returns a threshold such that, of `entries` random hashes, about twice the sample size are expected to fall below
/// it.
std::uint64_t estimate_hash_threshold(EntryIndex entries) {
  const EntryIndex wanted = 2 * PairSample::kMost;
  return entries <= wanted ? kNoLimit : kNoLimit / entries * wanted;
}

}  // namespace

PairSample sample_pairs(const CompressedRows& by_user, const IdMap& users, const IdMap& items, ThreadPool& pool) {
  return sample_pairs(by_user, {}, users, items, pool);
}

PairSample sample_pairs(const CompressedRows& by_user, const LocalRows& numbers, const IdMap& users, const IdMap& items,
                        ThreadPool& pool) {
  const std::uint64_t limit = estimate_hash_threshold(by_user.entries());
  PairSample sample{hashes_up_to(limit, by_user, numbers, users, items, pool)};
  // If most interactions are duplicates, too few hashes are below the estimated limit, so repeat without a limit.
  if (sample.lowest.size() < PairSample::kMost && limit != kNoLimit) {
    sample.lowest = hashes_up_to(kNoLimit, by_user, numbers, users, items, pool);
  }
  sample.lowest.resize(std::min(sample.lowest.size(), PairSample::kMost));
  return sample;
}

PairSample sample_of_all(std::span<const PairSample> parts) {
  PairSample all;
  for (const PairSample& part : parts) all.lowest.insert(all.lowest.end(), part.lowest.begin(), part.lowest.end());
  sort_distinct(all.lowest);
  all.lowest.resize(std::min(all.lowest.size(), PairSample::kMost));
  return all;
}

Overlap overlap(const PairSample& sample, const CompressedRows& entries, const IdMap& users, const IdMap& items,
                ThreadPool& pool) {
  return overlap(sample, entries, {}, users, items, pool);
}

Overlap overlap(const PairSample& sample, const CompressedRows& entries, const LocalRows& numbers, const IdMap& users,
                const IdMap& items, ThreadPool& pool) {
  if (sample.empty()) return {};
  const std::uint64_t limit = sample.lowest.size() < PairSample::kMost ? kNoLimit : sample.lowest.back();
  const std::vector<std::uint64_t> hashes = hashes_up_to(limit, entries, numbers, users, items, pool);
  const auto is_common = [&](std::uint64_t hash) { return std::ranges::binary_search(sample.lowest, hash); };
  return {hashes.size(), static_cast<std::uint64_t>(std::ranges::count_if(hashes, is_common)), sample.lowest.size()};
}

}  // namespace concerto
