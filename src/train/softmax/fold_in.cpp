// See fold_in.hpp.
#include "train/softmax/fold_in.hpp"

#include <algorithm>
#include <numeric>
#include <utility>
#include <vector>

#include "train/softmax/schedule.hpp"
#include "train/softmax/sweep.hpp"

namespace concerto {
namespace {

constexpr RowIndex kMostCandidates = 65'536;
constexpr std::uint32_t kNegatives = 1536;

std::unique_ptr<Buffer> table_in(Backend& backend, const FactorTable& table) {
  auto buffer = backend.create_table(table.shape());
  backend.write_rows(*buffer, {0, table.rows()}, table);
  return buffer;
}

/// Replaces items by their places in `items`, which ascend.
void renumber(std::span<const RowIndex> items, CompressedMatrix& matrix) {
  for (RowIndex& column : matrix.columns)
    column = static_cast<RowIndex>(std::ranges::lower_bound(items, column) - items.begin());
  matrix.column_count = static_cast<RowIndex>(items.size());
}

CompressedMatrix copy_rows(const CompressedRows& from, std::span<const RowIndex> rows) {
  CompressedMatrix copy{static_cast<RowIndex>(rows.size()), from.column_count, {0}, {}, {}};
  for (const RowIndex row : rows) {
    copy.columns.insert(copy.columns.end(), from.row_columns(row).begin(), from.row_columns(row).end());
    copy.values.insert(copy.values.end(), from.row_values(row).begin(), from.row_values(row).end());
    copy.offsets.push_back(copy.columns.size());
  }
  return copy;
}

}  // namespace

SoftmaxFoldIn::SoftmaxFoldIn(Backend& backend, RowIndex items, ReadItems read, const Objective& objective,
                             std::span<const RowIndex> cold_items)
    : read_(std::move(read)),
      terms_{Side::kUsers, static_cast<float>(objective.temperature), static_cast<float>(objective.balance),
             static_cast<float>(objective.popularity)} {
  std::vector<RowIndex> first(std::min(items, kMostCandidates));  // Rows are in random order.
  std::iota(first.begin(), first.end(), RowIndex{0});
  const FactorTable candidates = read_(first);
  std::vector<EntryIndex> offsets{0};
  for (const RowIndex row : first) {
    const bool is_used = std::ranges::any_of(candidates.row(row), [](float value) { return value != 0.0F; });
    offsets.push_back(offsets.back() + (is_used && !std::ranges::binary_search(cold_items, row) ? 1 : 0));
  }
  DrawPlan plan = plan_draw({candidates.rows(), offsets}, Side::kItems, items, kNegatives, 0, 0);
  for (float& weight : plan.pool_weights) weight *= static_cast<float>(items) / static_cast<float>(first.size());
  const auto table = table_in(backend, candidates);
  samples_ =
      backend.read_negatives(*backend.draw_negatives(plan.draw(*table, Side::kItems, kNegatives, terms_.temperature)));
}

RowIndex SoftmaxFoldIn::anchor_of(const CompressedRows& histories, RowIndex user) const {
  const FactorTable items = read_(histories.row_columns(user));
  std::vector<float> sum(items.rank());
  for (RowIndex k = 0; k < items.rows(); ++k) {
    const float weight = histories.value(histories.offsets[user] + k);
    for (std::size_t c = 0; c < sum.size(); ++c) sum[c] += weight * items.row(k)[c];
  }
  std::vector<float> scores(samples_.anchors.rows());
  for (RowIndex a = 0; a < scores.size(); ++a)
    scores[a] = std::inner_product(sum.begin(), sum.end(), samples_.anchors.row(a).begin(), 0.0F);
  return static_cast<RowIndex>(std::ranges::max_element(scores) - scores.begin());
}

void SoftmaxFoldIn::solve_group(Backend& backend, const CompressedRows& histories, RowIndex anchor,
                                std::span<const RowIndex> group, FactorTable& users) const {
  CompressedMatrix entries = copy_rows(histories, group);
  NegativeSamples sample{FactorTable({1, users.rank(), false}), copy_rows(samples_.lists.view(), {&anchor, 1})};
  std::vector<RowIndex> items = entries.columns;
  items.insert(items.end(), sample.lists.columns.begin(), sample.lists.columns.end());
  std::ranges::sort(items);
  items.erase(std::ranges::unique(items).begin(), items.end());
  renumber(items, entries);
  renumber(items, sample.lists);
  const auto fixed = table_in(backend, read_(items));
  const auto ratings = backend.load_ratings(entries.view());
  const auto negatives = backend.load_negatives(std::move(sample));
  FactorTable solved({entries.rows, users.rank(), false});
  const auto target = backend.create_table(solved.shape());
  step_from_zero(backend, {ratings.get(), fixed.get(), negatives.get(), target.get(), {0, entries.rows}, terms_});
  backend.read_rows(*target, {0, entries.rows}, solved);
  for (RowIndex k = 0; k < entries.rows; ++k) users.copy_rows(solved, {k, k + 1}, group[k]);
}

FactorTable SoftmaxFoldIn::users(Backend& backend, const CompressedRows& histories) const {
  FactorTable users({histories.rows, samples_.anchors.rank(), false});
  std::vector<std::vector<RowIndex>> groups(samples_.anchors.rows());
  for (RowIndex user = 0; user < histories.rows; ++user) {
    if (histories.count(user) > 0) groups[anchor_of(histories, user)].push_back(user);
  }
  for (RowIndex anchor = 0; anchor < groups.size(); ++anchor) {
    if (!groups[anchor].empty()) solve_group(backend, histories, anchor, groups[anchor], users);
  }
  return users;
}

}  // namespace concerto
