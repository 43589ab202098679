// The reference implementation of the softmax loss, as specified in compute/softmax.hpp.
#include <algorithm>
#include <cmath>
#include <numeric>

#include "reference_backend.hpp"

namespace concerto::reference {
namespace {

std::span<const float> row_direction(const FactorTable& table, RowIndex row) {
  return table.row(row).first(table.rank() - 1);
}

RowIndex nearest_anchor(const FactorTable& anchors, std::span<const float> direction) {
  RowIndex nearest = 0;
  for (RowIndex a = 1; a < anchors.rows(); ++a) {
    if (dot(row_direction(anchors, a), direction) > dot(row_direction(anchors, nearest), direction)) nearest = a;
  }
  return nearest;
}

FactorTable place_anchors(const FactorTable& fixed, const NegativeDraw& draw) {
  FactorTable anchors({static_cast<RowIndex>(draw.offsets.size()), fixed.rank(), false});
  for (RowIndex a = 0; a < anchors.rows(); ++a)
    std::ranges::copy(row_direction(fixed, draw.clustered[a]), anchors.row(a).begin());
  const std::size_t part = (draw.clustered.size() - anchors.rows()) / kAnchorRounds;
  for (std::size_t round = 0; round < kAnchorRounds; ++round) {
    const FactorTable before = anchors;
    for (const RowIndex row : draw.clustered.subspan(anchors.rows() + round * part, part)) {
      const std::span<const float> direction = row_direction(fixed, row);
      const std::span<float> anchor = anchors.row(nearest_anchor(before, direction));
      for (std::size_t c = 0; c < direction.size(); ++c) anchor[c] += direction[c];
    }
    for (RowIndex a = 0; a < anchors.rows(); ++a) {
      const double length = std::sqrt(dot(anchors.row(a), anchors.row(a)));
      for (float& value : anchors.row(a)) value = length > 0.0 ? static_cast<float>(value / length) : 0.0F;
    }
  }
  return anchors;
}

double bounded_exp(double exponent) {
  return std::exp(std::min<double>(exponent, kLargestExponent));
}

void append_sample(const FactorTable& fixed, const NegativeDraw& draw, std::span<const float> anchor, double offset,
                   CompressedMatrix& lists) {
  std::vector<double> masses;
  std::vector<double> affinities;
  for (std::size_t j = 0; j < draw.pool.size(); ++j) {
    const double prior =
        std::log(draw.pool_weights[j]) + log_prior(draw.fixed_side, fixed.row(draw.pool[j]).back(), draw.temperature);
    const double cosine = dot(anchor, row_direction(fixed, draw.pool[j]));
    masses.push_back(bounded_exp(prior));
    affinities.push_back(bounded_exp(prior + kProposalSharpness * cosine / draw.temperature));
  }
  const double all_masses = std::accumulate(masses.begin(), masses.end(), 0.0);
  const double all_affinities = std::accumulate(affinities.begin(), affinities.end(), 0.0);
  for (std::size_t j = 0; j < draw.pool.size(); ++j) {
    const double share =
        (1.0 - kProposalFloor) * affinities[j] / all_affinities + kProposalFloor * masses[j] / all_masses;
    const double probability = draw.pool.size() <= draw.negatives ? 1.0 : std::min(1.0, draw.negatives * share);
    offset += probability;
    if (!(offset >= 1.0)) continue;
    offset -= 1.0;
    lists.columns.push_back(draw.pool[j]);
    lists.values.push_back(static_cast<float>(draw.pool_weights[j] / probability));
  }
  lists.offsets.push_back(lists.columns.size());
}

std::vector<float> softmax_row_sums(const SoftmaxStep& step, RowIndex row) {
  const CompressedRows& ratings = as<Ratings>(step.ratings).view;
  const FactorTable& fixed = as<Table>(step.fixed).values;
  const FactorTable& target = as<Table>(step.target).values;
  const NegativeSamples& samples = as<HostNegatives>(step.negatives).samples;
  const SoftmaxTerms& terms = step.terms;
  const std::span<const float> direction = row_direction(target, row);
  std::vector<double> pull(direction.size());
  std::vector<double> push(direction.size());
  const auto add = [&](double weight, RowIndex other, std::vector<double>& to) {
    for (std::size_t c = 0; c < to.size(); ++c) to[c] += weight * fixed.row(other)[c];
    return weight;
  };
  double weight = 0.0;
  for (EntryIndex k = ratings.offsets[row]; k < ratings.offsets[row + 1]; ++k)
    weight += add(ratings.value(k), ratings.columns[k], pull);
  double mass = 0.0;
  const CompressedRows lists = samples.lists.view();
  const RowIndex anchor = nearest_anchor(samples.anchors, direction);
  for (EntryIndex j = lists.offsets[anchor]; j < lists.offsets[anchor + 1]; ++j) {
    const RowIndex other = lists.columns[j];
    if (std::ranges::binary_search(ratings.row_columns(row), other)) continue;
    double exponent = std::log(lists.values[j]) + dot(target.row(row), fixed.row(other)) / terms.temperature;
    if (terms.side == Side::kItems) exponent += std::log(terms.balance) - normalizer_of(fixed.row(other).back());
    mass += add(bounded_exp(exponent), other, push);
  }
  const double scale =
      push_scale(terms, dot(direction, direction) == 0.0, static_cast<float>(weight), static_cast<float>(mass));
  std::vector<float> sums;
  sums.reserve(softmax_sum_floats(fixed.rank()));
  for (std::size_t c = 0; c < pull.size(); ++c) sums.push_back(static_cast<float>(pull[c] - scale * push[c]));
  sums.push_back(static_cast<float>(weight));
  sums.push_back(static_cast<float>(mass));
  return sums;
}

}  // namespace

std::unique_ptr<Buffer> ReferenceBackend::draw_negatives(const NegativeDraw& draw) {
  const FactorTable& fixed = as<Table>(draw.fixed).values;
  NegativeSamples samples{place_anchors(fixed, draw), {}};
  samples.lists = {samples.anchors.rows(), fixed.rows(), {0}, {}, {}};
  for (RowIndex a = 0; a < samples.anchors.rows(); ++a)
    append_sample(fixed, draw, row_direction(samples.anchors, a), draw.offsets[a], samples.lists);
  return load_negatives(std::move(samples));
}

void ReferenceBackend::softmax_step(const SoftmaxStep& step) {
  for (RowIndex row = step.rows.begin; row < step.rows.end; ++row) {
    const std::vector<float> sums = softmax_row_sums(step, row);
    if (step.sums.empty()) {
      move_row(step.terms, sums, as<Table>(step.target).values.row(row));
    } else {
      std::ranges::copy(sums, &step.sums[(row - step.rows.begin) * sums.size()]);
    }
  }
}

}  // namespace concerto::reference
