// See value_meaning.hpp.
#include "load/value_meaning.hpp"

#include <algorithm>
#include <bit>
#include <cstdint>
#include <map>

#include "data/build/lines.hpp"
#include "load/prepared_source.hpp"
#include "load/reading_rules.hpp"
#include "table/layout/column_names.hpp"
#include "table/parser/value_scan.hpp"
#include "table/text/parse_number.hpp"

namespace concerto {
namespace {

using config::ValueKind;

ValueKind kind_by_name(const std::string& name) {
  if (data::is_name_of_counts(name)) return ValueKind::kNone;
  return name.empty() || data::is_digits(name) || data::is_name_of_ratings(name) ? ValueKind::kRatings
                                                                                 : ValueKind::kAmounts;
}

ValueKind kind_of_prepared(const Config& config) {
  ThreadPool pool(1);
  const SharedKey key = AtRestKey::held_or_read(config.security.at_rest_key);
  const PreparedSource source(config.data.train, pool);
  const DataRecord& record = source.record;
  if (!source.has_values() || record.is_implicit) return ValueKind::kNone;
  if (record.names_objective) return ValueKind::kRatings;
  if (record.summary.has_equal_values()) return ValueKind::kNone;
  const bool were_summed = source.files->header().merging.duplicates == Duplicates::kSum;
  return were_summed ? ValueKind::kAmounts : kind_by_name(record.read_as.columns.value);
}

}  // namespace

ValueKind kind_of_values(const std::string& name, const data::ValueVariety& values) {
  const bool says_nothing = data::is_digits(name) || data::is_in_word_list(data::name_key(name), "value weight");
  return !values.varies() || (says_nothing && values.look_like_counts()) ? ValueKind::kNone : kind_by_name(name);
}

ValueKind detect_value_kind(const Config& config) {
  const std::string& path = config.data.train;
  if (Dataset::is_prepared(path)) return kind_of_prepared(config);
  const ReadOptions options = layout_options(config.data);
  if (!builder::can_be_spilled(path, options.format)) {
    ThreadPool pool(config.compute.threads);
    data::ValueVariety variety;
    variety.add(read_ratings(path, options, pool).values);
    return kind_of_values("", variety);
  }
  const ColumnNames columns = recognize(path, options).columns;
  const bool lacks_column = columns.value.empty() && !columns.user.empty();
  if (lacks_column || data::is_name_of_counts(columns.value)) return ValueKind::kNone;
  const data::ValueVariety values = data::scan_values(path, options, config.compute.threads);
  // The scan ignores a column that the first part lacks. Reading the values then names that part.
  return values.is_empty() && !columns.value.empty() ? kind_by_name(columns.value)
                                                     : kind_of_values(columns.value, values);
}

bool may_hold_amounts(const ReadAs& read_as) {
  return !read_as.columns.value.empty() && !data::is_name_of_ratings(read_as.columns.value);
}

bool has_words_as_times(const ReadAs& read_as) {
  return !read_as.first.time.empty() && read_as.first.time.find_first_of("0123456789") == std::string::npos;
}

ValueLevels count_levels(const builder::Column<float>& values, const data::Team& team) {
  constexpr unsigned kCutBits = 16;
  std::vector<std::uint64_t> counts(std::size_t{1} << (32 - kCutBits));
  values.for_each([&](std::span<const float> some) {
    for (const float value : some) ++counts[std::bit_cast<std::uint32_t>(value + 0.0F) >> kCutBits];  // -0 becomes 0.
  });
  std::vector<std::uint64_t> own;  // Sending only the bins that are used keeps the message small.
  for (std::uint32_t bin = 0; bin < counts.size(); ++bin) {
    if (counts[bin] > 0) own.push_back(counts[bin] << kCutBits | bin);
  }
  std::map<float, EntryIndex> levels;
  for (const std::vector<std::uint64_t>& bins : team.gather(own)) {
    for (const std::uint64_t bin : bins)
      levels[std::bit_cast<float>(static_cast<std::uint32_t>(bin << kCutBits))] += bin >> kCutBits;
  }
  return {levels.begin(), levels.end()};
}

std::pair<std::optional<double>, std::optional<double>> limits_without_marks(const ValueLevels& levels) {
  constexpr std::size_t kFewestLevels = 3;
  constexpr float kUsualMark = 99.0F;
  if (levels.size() < kFewestLevels || levels.back().first < 3.0F) return {};
  EntryIndex all = 0;
  for (const auto& level : levels) all += level.second;
  const auto is_commonest = [&](std::size_t k) {
    return std::ranges::count_if(levels, [&](const auto& other) { return other.second >= levels[k].second; }) == 1;
  };
  const auto value = [&levels](std::size_t k) { return levels.at(k).first; };
  // The limits lie in the middle of the gaps, so that later ratings a little beyond today's scale are kept.
  std::optional<double> least;
  for (std::size_t k = 0; k < 2 && k + 2 < levels.size(); ++k) {
    const float gap = value(k + 1) - value(k);
    const bool is_apart = gap >= 1.0F && gap > value(k + 2) - value(k + 1);
    // No rating lies below a mark, and none above it is negative. Both -1 and 0 may be marks.
    const bool may_be_mark = value(k) <= 0.0F && value(k + 1) >= 0.0F && (k == 0 || value(0) == -1.0F);
    if (may_be_mark && (is_apart || (value(k) >= -1.0F && is_commonest(k)))) least = value(k) + gap / 2.0;
  }
  // A rare, large value other than the usual mark is an outlier, which is capped.
  const auto [highest, count] = levels.back();
  const float next = value(levels.size() - 2);
  const bool is_high_mark = next >= 3.0F && highest > 5.0F * next && (highest == kUsualMark || 100 * count > all);
  return {least, is_high_mark ? std::optional((highest + next) / 2.0) : std::nullopt};
}

bool drops_marks(const DataSpec& spec, const ReadAs& read_as) {
  return !spec.is_implicit && !spec.filters_values() && kind_by_name(read_as.columns.value) == ValueKind::kRatings;
}

}  // namespace concerto
