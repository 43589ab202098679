// See saturation.hpp.
#include "data/outliers/saturation.hpp"

#include <algorithm>
#include <bit>
#include <numeric>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

namespace concerto::data {

namespace {

float sum_positive_weights(std::span<const float> sums) {
  const double total = std::transform_reduce(sums.begin(), sums.end(), 0.0, std::plus(),
                                             [](float sum) { return std::max(double{sum}, 0.0); });
  return static_cast<float>(std::min<double>(total, std::numeric_limits<float>::max()));
}

}  // namespace

void PairWeightCapping::Histogram::add(float number) noexcept {
  const std::uint32_t bin = std::bit_cast<std::uint32_t>(number) >> kBinShift;
  ++users[bin];
  largest[bin] = std::max(largest[bin], number);
}

void PairWeightCapping::Histogram::combine(const Team& team) {
  team.reduce(std::span<std::uint64_t>(users));
  team.reduce(std::span<float>(largest), [](float one, float other) { return std::max(one, other); });
}

PairWeightCapping::PairWeightCapping(const DataSpec& options, Team team)
    : action_(options.outliers), keeps_marks_(options.shows_events()), team_(std::move(team)) {}

void PairWeightCapping::survey_lines(std::span<const float> values) {
  static constexpr float kOne = 1.0F;
  for (const float value : values.empty() ? std::span(&kOne, 1) : values) {
    if (value > 0.0F) smallest_line_ = std::min(smallest_line_, value);
    largest_line_ = std::max(largest_line_, value);
  }
}

void PairWeightCapping::survey_sums(const CompressedRows& by_user) {
  for (RowIndex user = 0; user < by_user.rows; ++user) {
    if (by_user.count(user) == 0) continue;
    const float most = by_user.values.empty() ? 1.0F : std::ranges::max(by_user.row_values(user));
    if (most <= 0.0F) continue;
    largest_sums_.add(most);
    totals_.add(by_user.values.empty() ? static_cast<float>(by_user.count(user))
                                       : sum_positive_weights(by_user.row_values(user)));
  }
}

void PairWeightCapping::reuse_limits(std::span<const float, 4> limits, const CompressedRows& earlier) {
  earlier_ = earlier;
  limit_ = std::max(limits[0], largest_line_);
  ordinary_ = std::max(limits[1], largest_line_);
  crawler_total_ = limits[2];
  ordinary_total_ = limits[3];
}

void PairWeightCapping::find_crawlers(std::uint64_t users) {
  constexpr std::uint64_t kLeastUsers = 100;
  constexpr std::uint64_t kMostCrawlers = 3;
  constexpr double kLeastShare = 0.05;
  constexpr float kLeastGap = 4.0F;
  if (users < kLeastUsers) return;
  double all = 0.0;
  for (std::size_t bin = 0; bin < kBins; ++bin) all += static_cast<double>(totals_.users[bin]) * totals_.largest[bin];
  float heavier = 0.0F;
  std::uint64_t above = 0;
  for (std::size_t bin = kBins; bin-- > 0 && above <= kMostCrawlers;) {
    if (totals_.users[bin] == 0) continue;
    const float total = totals_.largest[bin];
    const float least = std::max(static_cast<float>(kLeastShare * all), kLeastGap * total);
    if (above == 0 || heavier > least) {
      crawler_total_ = least;
      ordinary_total_ = total;
    }
    heavier = total;
    above += totals_.users[bin];
  }
}

bool PairWeightCapping::detect_extremes() {
  constexpr float kTimesTheUsers = 10.0F;
  constexpr float kLeastLines = 50.0F;
  largest_sums_.combine(team_);
  totals_.combine(team_);
  const auto& [counts, largest] = largest_sums_;
  const std::uint64_t users = std::reduce(counts.begin(), counts.end());
  if (users == 0) return false;
  const std::uint64_t most_above = std::min(std::max<std::uint64_t>(users / 100, 3), (users - 1) / 2);
  std::size_t bin = kBins - 1;
  for (std::uint64_t above = counts[bin]; above <= most_above;) above += counts[--bin];
  largest_line_ = team_.max(largest_line_);
  ordinary_ = largest_line_;
  limit_ = std::max({kTimesTheUsers * largest[bin], kLeastLines * team_.min(smallest_line_), ordinary_});
  for (const float sum : largest) ordinary_ = sum > limit_ ? ordinary_ : std::max(ordinary_, sum);
  find_crawlers(users);
  return std::ranges::max(largest) > limit_ || std::ranges::max(totals_.largest) > crawler_total_;
}

void PairWeightCapping::CappedSums::add(const CappedSums& more) noexcept {
  const EntryIndex both = count + more.count;
  if (more.sum > sum) *this = more;
  count = both;
}

PairWeightCapping::CappedSums PairWeightCapping::cap(const CompressedRows& by_user, std::span<float> sums,
                                                     RowIndex first) const {
  CappedSums capped;
  for (RowIndex user = 0; user < by_user.rows && !sums.empty(); ++user) {
    const std::span<float> own = sums.subspan(by_user.offsets[user], by_user.count(user));
    const float of_crawler = sum_positive_weights(own) > crawler_total_
                                 ? std::max(ordinary_total_ / static_cast<float>(own.size()), largest_line_)
                                 : std::numeric_limits<float>::infinity();
    for (std::size_t k = 0; k < own.size(); ++k) {
      float kept = std::min(own[k] > limit_ ? ordinary_ : own[k], of_crawler);
      if (kept == own[k]) continue;
      const RowIndex item = by_user.row_columns(user)[k];
      if (user < earlier_.rows) {
        const std::span<const RowIndex> items = earlier_.row_columns(user);
        if (const auto found = std::ranges::lower_bound(items, item); found != items.end() && *found == item)
          kept =
              std::max(kept, earlier_.value(earlier_.offsets[user] + static_cast<EntryIndex>(found - items.begin())));
      }
      if (kept >= own[k]) continue;
      capped.add({1, own[k], first + user, item, kept});
      own[k] = keeps_marks_ ? EventWeights::marked(kept, EventWeights::is_shown(own[k])) : kept;
    }
  }
  return capped;
}

void PairWeightCapping::report(const CappedSums& own, const IdFormatter& id_text, BuildCounts& counts) const {
  CappedSums most;
  for (const CappedSums& capped : team_.gather(own)) most.add(capped);
  const EntryIndex count = most.count;
  if (count == 0) return;
  const std::string user = id_text(Side::kUsers, most.user);
  const std::string why = most.sum > limit_ ? fmt::format("far more than the {:g} of any ordinary pair", ordinary_)
                                            : "and this user has far more weight in total than any other";
  const std::string fact = fmt::format("the weights of user {:.100} and item {:.100} add up to {:g}, {}{}", user,
                                       id_text(Side::kItems, most.item), most.sum, why,
                                       count > 1 ? fmt::format(", and {} more pairs have such sums", count - 1) : "");
  if (action_ == OutlierAction::kError)
    throw Error(ErrorCode::kBadInput, fact + R"(; remove such users, or set data.outliers = "cap")", "data.outliers");
  counts.capped += count;
  counts.outliers.push_back(fmt::format(
      R"({}; such sums count as {:g}. If this user is not a bot, set data.outliers = "keep")", fact, most.replacement));
}

}  // namespace concerto::data
