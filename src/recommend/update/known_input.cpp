// Recognizes input that a model has already learned (see known_input.hpp).
#include "recommend/update/known_input.hpp"

#include <algorithm>
#include <bit>

#include <fmt/format.h>

#include "data/build/split.hpp"
#include "data/times/timeline.hpp"
#include "load/provenance.hpp"
#include "model/adjustments.hpp"
#include "recommend/histories.hpp"
#include "table/text/times.hpp"

namespace concerto {
namespace {

/// Returns whether `data.added` is the model's whole log, such as its training file. Otherwise warns if the two overlap
/// by more than chance.
bool repeats_whole_history(const Model& model, const UpdateData& data, ThreadPool& pool, const Log& log) {
  constexpr std::size_t kMoreThanChance = 10;
  const double end = history_end_time(model).seconds;
  if (!model.seen || end <= data::kUndated) return false;
  const CompressedRows& trained = model.seen->trained.rows;
  const SharedTimestamps& seconds = adjustments_of(model).seconds;
  std::size_t early = 0;
  std::size_t known = 0;
  // Check all timestamps, because `dated_pairs` leaves out product returns and dislikes.
  bool has_later =
      std::ranges::any_of(data::times_to_seconds(data.added.times), [end](double time) { return time > end; });
  std::vector<std::size_t> entries;
  for (const auto& [user, item, time] : data::dated_pairs(data.added, model.user_ids, model.item_ids,
                                                          history_rules(model, data.added), end + 1.0, pool)) {
    has_later = has_later || time > end;
    if (time > end) continue;
    ++early;
    const std::span<const RowIndex> pair = data::entries_of_pair(trained, user, item);
    if (pair.empty()) continue;
    const auto latest = static_cast<std::size_t>(&pair.back() - trained.columns.data());
    known += !seconds || time <= (*seconds)[latest] ? 1 : 0;
    entries.push_back(latest);
  }
  std::ranges::sort(entries);
  entries.erase(std::ranges::unique(entries).begin(), entries.end());
  if (!has_later && known == early && entries.size() == trained.entries()) return true;
  if (known < kMoreThanChance || 2 * known < early) return false;
  log.warn(
      fmt::format("{}: the model seems to have {} of these {} interactions already, so they now count twice; pass only "
                  "the interactions since the last update",
                  data.name, known, data.added.size()));
  return false;
}

}  // namespace

std::string digest_of_input(const RawRatings& lines) {
  if (std::ranges::all_of(lines.times, data::is_missing_time)) return {};
  const IdHashes hashes{data::ColumnHashes(lines.users), data::ColumnHashes(lines.items)};
  std::uint64_t sum = 0;
  for (std::size_t k = 0; k < lines.size(); ++k) {
    const std::uint64_t pair =
        data::hash_of_pair(hashes.users(lines.users.values[k]), hashes.items(lines.items.values[k]));
    const std::uint64_t timed =
        data::mix_bits(pair ^ static_cast<std::uint64_t>(data::number_to_ticks(lines.times[k])));
    sum += data::mix_bits(timed ^ std::bit_cast<std::uint32_t>(lines.values.empty() ? 1.0F : lines.values[k]));
  }
  return fmt::format("{:016x}", sum);
}

bool skips_known_input(const Model& model, const UpdateData& data, const std::string& digest, ThreadPool& pool,
                       const Log& log) {
  if (digest.empty() || data.learns_again) return false;
  if (std::ranges::count(model.trained.update_digests, digest) == 0 && !repeats_whole_history(model, data, pool, log))
    return false;
  log.warn(data.name +
           ": the model has already learned these interactions, so they are skipped; to count them twice, pass "
           "--again (again=True in Python)");
  return true;
}

}  // namespace concerto
