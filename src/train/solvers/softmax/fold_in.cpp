// Folds in users of a softmax model, at a cost per user that does not grow with the number of items.
//
// Negatives are sampled once per model, with one sample for each anchor (the centroid of a cluster of items). A user
// starts at the mean of their items, and takes a few gradient steps against the sample of the anchor nearest to that
// mean. The result does not depend on which other users are folded in.

#include <algorithm>
#include <cmath>
#include <numeric>
#include <utility>
#include <vector>

#include "compute/row_copies.hpp"
#include "train/solvers/softmax/schedule.hpp"
#include "train/solvers/softmax/solver.hpp"

namespace concerto {
namespace {

constexpr std::uint32_t kNegatives = 1536;

/// Blends the `prior` from a user's features into the user's direction. The softmax loss has no penalty, so the prior
/// is weighted like one more interaction.
void blend_directions(std::span<const float> prior, std::size_t interactions, std::span<float> user) {
  const std::span<float> direction = user.first(user.size() - 1);
  for (std::size_t c = 0; c < direction.size(); ++c) direction[c] += prior[c] / static_cast<float>(interactions);
  const float length = std::sqrt(std::inner_product(direction.begin(), direction.end(), direction.begin(), 0.0F));
  for (float& value : direction) value /= std::max(length, 1e-20F);
}

class SoftmaxFoldIn {
 public:
  SoftmaxFoldIn(Backend& backend, const FixedItems& fixed, const Objective& objective)
      : items_(fixed),
        terms_{Side::kUsers, static_cast<float>(objective.temperature), static_cast<float>(objective.balance),
               static_cast<float>(objective.popularity)} {
    const RowIndex items = fixed.trained_rows;
    // Rows are in random order, so the first ones are a random sample.
    std::vector<RowIndex> first(std::min(items, FixedItems::kSampledRows));
    std::iota(first.begin(), first.end(), RowIndex{0});
    const FactorTable candidates = items_.rows(first);
    std::vector<EntryIndex> offsets{0};
    for (const RowIndex row : first) {
      const bool is_used = std::ranges::any_of(candidates.row(row), [](float value) { return value != 0.0F; });
      offsets.push_back(offsets.back() + (is_used && !std::ranges::binary_search(fixed.cold_rows, row) ? 1 : 0));
    }
    SamplingPlan plan = plan_sampling({candidates.rows(), offsets}, Side::kItems, items, kNegatives, 0, 0);
    for (float& weight : plan.pool_weights) weight *= static_cast<float>(items) / static_cast<float>(first.size());
    const auto table = upload_fp32_table(candidates, backend);
    samples_ = backend.read_negatives(
        *backend.draw_negatives(plan.draw(*table, Side::kItems, kNegatives, terms_.temperature)));
  }

  FactorTable operator()(Backend& backend, const CompressedRows& histories, const FactorTable* prior) const {
    FactorTable users({histories.rows, samples_.anchors.rank(), false});
    std::vector<std::vector<RowIndex>> groups(samples_.anchors.rows());
    for (RowIndex user = 0; user < histories.rows; ++user) {
      if (histories.count(user) > 0) groups[nearest_anchor(histories, user)].push_back(user);
    }
    for (RowIndex anchor = 0; anchor < groups.size(); ++anchor) {
      if (!groups[anchor].empty()) solve_group(backend, histories, anchor, groups[anchor], users);
    }
    for (RowIndex user = 0; prior != nullptr && user < histories.rows; ++user) {
      if (histories.count(user) > 0) blend_directions(prior->row(user), histories.count(user), users.row(user));
    }
    return users;
  }

 private:
  [[nodiscard]] RowIndex nearest_anchor(const CompressedRows& histories, RowIndex user) const {
    const FactorTable items = items_.rows(histories.row_columns(user));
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

  void solve_group(Backend& backend, const CompressedRows& histories, RowIndex anchor, std::span<const RowIndex> group,
                   FactorTable& users) const {
    CompressedMatrix entries = gather_rows(histories, group);
    NegativeSamples sample{FactorTable({1, users.rank(), false}), gather_rows(samples_.lists.view(), {&anchor, 1})};
    const auto fixed = upload_fp32_table(items_.rows(compact_columns({&entries, &sample.lists})), backend);
    const auto ratings = backend.load_ratings(entries.view());
    const auto negatives = backend.load_negatives(std::move(sample));
    FactorTable solved({entries.rows, users.rank(), false});
    const auto target = create_fp32_table(solved.shape(), backend);
    SoftmaxStep step{ratings.get(), fixed.get(), negatives.get(), target.get(), {0, entries.rows}, terms_};
    for (const float rate : new_row_rates()) {
      step.terms.rate = rate;
      backend.softmax_step(step);
    }
    backend.read_rows(*target, {0, entries.rows}, solved);
    for (RowIndex k = 0; k < entries.rows; ++k) users.copy_rows(solved, {k, k + 1}, group[k]);
  }

  FixedItems items_;
  SoftmaxTerms terms_;
  NegativeSamples samples_;
};

}  // namespace

FoldIn SoftmaxSolver::fold_in(Backend& backend, const FixedItems& items) const {
  return SoftmaxFoldIn(backend, items, options_.objective);
}

/// A user's factors are not a linear function of the history, so the explanation lists the cosine similarity of each
/// history item to `item` instead.
Explanation SoftmaxSolver::explain(const FixedItems& items, const CompressedRows& history,
                                   std::span<const float> /*user*/, RowIndex item, ThreadPool& /*pool*/) const {
  const auto product = [&table = *items.table](RowIndex a, RowIndex b) {
    return std::inner_product(table.row(a).begin(), table.row(a).end(), table.row(b).begin(), 0.0, std::plus(),
                              [](double x, double y) { return x * y; });
  };
  Explanation explanation;
  for (const RowIndex other : history.columns) {
    const double lengths = std::sqrt(product(item, item) * product(other, other));
    explanation.parts.push_back(lengths > 0.0 ? product(item, other) / lengths : 0.0);
  }
  return explanation;
}

}  // namespace concerto
