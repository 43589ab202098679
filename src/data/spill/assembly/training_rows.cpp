// See training_rows.hpp.
#include "data/spill/assembly/training_rows.hpp"

#include <array>
#include <limits>
#include <utility>

#include "data/dataset/row_assignment.hpp"
#include "data/dataset/split.hpp"

namespace concerto::spill {
namespace {

PairSample sample_of_batch(std::span<const std::uint32_t> users, std::span<const std::uint32_t> items,
                           const IdHashes& hashes) {
  PairSample sample;
  std::uint64_t limit = std::numeric_limits<std::uint64_t>::max();
  for (std::size_t k = 0; k < users.size(); ++k) {
    const std::uint64_t hash = data::hash_of_pair(hashes.users(users[k]), hashes.items(items[k]));
    if (hash > limit) continue;
    sample.lowest.push_back(hash);
    if (sample.lowest.size() < 2 * PairSample::kMost) continue;
    sample = sample_of_all(std::span(&sample, 1));
    if (sample.lowest.size() == PairSample::kMost) limit = sample.lowest.back();
  }
  return sample;
}

}  // namespace

PairSample replace_ids_with_rows(EntryFile& entries, const FileRows& rows, const Workspace& space) {
  const IdHashes hashes(rows.file->hashes(Side::kUsers), rows.file->hashes(Side::kItems));
  PairSample own;
  space.run_batches_ordered(entries.size, [&](EntryIndex begin, EntryIndex end) {
    ThreadPool alone(1);
    std::vector<std::uint32_t> users = entries.users.read(begin, end);
    std::vector<std::uint32_t> items = entries.items.read(begin, end);
    PairSample sample = sample_of_batch(users, items, hashes);
    replace_by_rows(users, *rows.users, alone);
    replace_by_rows(items, *rows.items, alone);
    entries.write(begin, {users, items, {}, {}});
    return [&own, sample = std::move(sample)] {
      own = sample_of_all(std::array{own, sample});
      return true;
    };
  });
  std::vector<PairSample> all;
  for (std::vector<std::uint64_t>& lowest : space.team().gather(own.lowest)) all.push_back({std::move(lowest)});
  return sample_of_all(all);
}

}  // namespace concerto::spill
