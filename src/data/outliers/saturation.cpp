// See saturation.hpp.
#include "data/outliers/saturation.hpp"

#include <algorithm>
#include <bit>
#include <numeric>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

namespace concerto::data {

Saturation::Saturation(const DatasetOptions& options, Team team)
    : action_(options.outliers), keeps_marks_(options.shows_events()), team_(std::move(team)) {}

void Saturation::survey_lines(std::span<const float> values) {
  static constexpr float kOne = 1.0F;
  for (const float value : values.empty() ? std::span(&kOne, 1) : values) {
    if (value > 0.0F) smallest_line_ = std::min(smallest_line_, value);
    largest_line_ = std::max(largest_line_, value);
  }
}

void Saturation::survey_sums(const CompressedRows& by_user) {
  for (RowIndex user = 0; user < by_user.rows; ++user) {
    if (by_user.count(user) == 0) continue;
    const float most = by_user.values.empty() ? 1.0F : std::ranges::max(by_user.row_values(user));
    if (most <= 0.0F) continue;
    const std::uint32_t bin = std::bit_cast<std::uint32_t>(most) >> kBinShift;
    ++users_[bin];
    largest_[bin] = std::max(largest_[bin], most);
  }
}

bool Saturation::finds_extremes() {
  constexpr float kTimesTheUsers = 10.0F;
  constexpr float kLeastLines = 50.0F;
  team_.reduce(std::span<std::uint64_t>(users_));
  team_.reduce(std::span<float>(largest_), [](float one, float other) { return std::max(one, other); });
  const std::uint64_t users = std::reduce(users_.begin(), users_.end());
  if (users == 0) return false;
  const std::uint64_t most_above = std::min(std::max<std::uint64_t>(users / 100, 3), (users - 1) / 2);
  std::size_t bin = users_.size() - 1;
  for (std::uint64_t above = users_[bin]; above <= most_above;) above += users_[--bin];
  ordinary_ = team_.most(largest_line_);
  limit_ = std::max({kTimesTheUsers * largest_[bin], kLeastLines * team_.least(smallest_line_), ordinary_});
  for (const float sum : largest_) ordinary_ = sum > limit_ ? ordinary_ : std::max(ordinary_, sum);
  return std::ranges::max(largest_) > limit_;
}

void Saturation::Capped::add(const Capped& more) noexcept {
  const EntryIndex both = count + more.count;
  if (more.sum > sum) *this = more;
  count = both;
}

Saturation::Capped Saturation::cap(const CompressedRows& by_user, std::span<float> sums, RowIndex first) const {
  Capped capped;
  for (RowIndex user = 0; user < by_user.rows && !sums.empty(); ++user) {
    for (EntryIndex e = by_user.offsets[user]; e < by_user.offsets[user + 1]; ++e) {
      if (sums[e] <= limit_) continue;
      capped.add({1, sums[e], first + user, by_user.columns[e]});
      sums[e] = keeps_marks_ ? EventWeights::marked(ordinary_, EventWeights::is_shown(sums[e])) : ordinary_;
    }
  }
  return capped;
}

void Saturation::report(const Capped& own, const IdText& id_text, BuildCounts& counts) const {
  Capped most;
  for (const Capped& capped : team_.gather(own)) most.add(capped);
  const EntryIndex count = most.count;
  if (count == 0) return;
  const std::string user = id_text(Side::kUsers, most.user);
  const std::string fact = fmt::format(
      "the weights of user {:.100} and item {:.100} add up to {:g}, far more than the {:g} of any ordinary pair{}",
      user, id_text(Side::kItems, most.item), most.sum, ordinary_,
      count > 1 ? fmt::format(", and {} more pairs have such sums", count - 1) : "");
  if (action_ == OutlierAction::kError)
    throw Error(ErrorCode::kBadInput, fact + R"(; remove such users, or set data.outliers = "cap")", "data.outliers");
  counts.capped += count;
  counts.outliers.push_back(fmt::format(
      R"({}; such sums count as {:g}. If this user is not a bot, set data.outliers = "keep")", fact, ordinary_));
}

}  // namespace concerto::data
