// Computes the expected mirrors and traffic of a worker (see traffic.hpp).
#include "cluster/run/sizing/traffic.hpp"

#include <algorithm>
#include <bit>
#include <cmath>

#include "compute/row_changes.hpp"
#include "train/solvers/row_solver.hpp"

namespace concerto {
namespace {

/// Degrees up to 16 have a bin each, and each doubling beyond has 8.
std::size_t bin_of(EntryIndex degree) {
  constexpr unsigned kExactBits = 4;
  if (degree == 0) return 0;
  const unsigned shift = std::max<unsigned>(std::bit_width(degree - 1), kExactBits) - kExactBits;
  return 1 + (std::size_t{shift} << (kExactBits - 1)) + ((degree - 1) >> shift);
}

Degrees sample_degrees(const RowLengths& lengths) {
  constexpr std::uint64_t kRuns = 64;
  constexpr std::uint64_t kRowsOfRun = 4096;
  std::vector<Degrees::Bin> bins(bin_of(kNoWideRows) + 1);
  double sampled = 0.0;
  for (std::uint64_t run = 0; run < kRuns; ++run) {
    const std::uint64_t begin = run * lengths.rows / kRuns;
    for (std::uint64_t row = begin; row < std::min(begin + kRowsOfRun, (run + 1) * lengths.rows / kRuns); ++row) {
      const EntryIndex degree = lengths.count(static_cast<RowIndex>(row));
      bins[bin_of(degree)].degree += static_cast<double>(degree);
      bins[bin_of(degree)].rows += 1.0;
      sampled += 1.0;
    }
  }
  std::erase_if(bins, [](const Degrees::Bin& bin) { return bin.rows == 0.0; });
  for (Degrees::Bin& bin : bins) bin = {bin.degree / bin.rows, bin.rows * lengths.rows / sampled};
  return {lengths.rows, std::move(bins)};
}

/// Returns how many rows of a bin are named at least once, if each interaction names its row with this probability.
double expected_named(const Degrees::Bin& bin, double probability) {
  return bin.rows * (1.0 - std::pow(1.0 - probability, bin.degree));
}

}  // namespace

JobShape::JobShape(const Dataset& data)
    : JobShape(sample_degrees(data.lengths(Side::kUsers)), sample_degrees(data.lengths(Side::kItems)), data.entries()) {
}

/// As gradient_tiles.cpp describes, products take a vector each way in all passes but the last, and a few numbers.
std::size_t wide_row_floats(const TrainOptions& options, bool sums_systems) {
  const std::size_t rank = options.rank;
  const bool has_biases = options.objective.biases;
  if (sums_systems) return make_row_solver(options)->sum_floats_per_item() + rank + (has_biases ? 1 : 0);
  return (2 * rank + 1) * options.cg_steps + 3 + (has_biases ? rank + 2 : 0);
}

Traffic predict_traffic(const JobShape& shape, const TrainOptions& options, const ShardedOptions& layout,
                        Rank workers) {
  const Degrees& home = shape.of(layout.home);
  const Degrees& other = shape.of(other_side(layout.home));
  const std::unique_ptr<RowSolver> solver = make_row_solver(options);
  const double sampled =
      solver->most_sampled_rows(home.rows) + static_cast<double>(solver->most_sampled_rows(other.rows));
  const double rounds = std::max(layout.fetch_rounds, 1U);
  const double share = 1.0 / workers / rounds;
  Traffic traffic;
  double narrow_entries = 0.0;
  double narrow_mirrors = 0.0;
  for (const Degrees::Bin& bin : other.bins) {
    const double named = layout.is_partitioned ? expected_named(bin, share) : bin.rows;
    if (layout.has_wide_rows() && bin.degree > static_cast<double>(layout.wide_above)) {
      const double wide = sampled > 0.0 || !layout.is_partitioned ? bin.rows : expected_named(bin, 1.0 / workers);
      traffic.wide_rows += wide;
      traffic.other_mirrors += layout.fetch_rounds > 0 ? named : wide;
    } else {
      narrow_entries += bin.degree * bin.rows;
      narrow_mirrors += named;
    }
  }
  traffic.other_mirrors += narrow_mirrors;
  if (layout.has_wide_rows()) traffic.narrow_share = std::min(1.0, narrow_entries / static_cast<double>(shape.entries));
  for (const Degrees::Bin& bin : home.bins)
    traffic.home_mirrors += layout.is_partitioned ? expected_named(bin, share * traffic.narrow_share) : bin.rows;

  const double exact_bytes = sizeof(float) * (options.rank + (options.objective.biases ? 1.0 : 0.0));
  const double row_bytes =
      layout.sends_changes
          ? static_cast<double>(RowDeltaCodec(options.rank, options.objective, options.nonnegative).row_bytes())
          : exact_bytes;
  const double rows =
      rounds * (traffic.home_mirrors + (layout.fetch_rounds > 0 ? traffic.other_mirrors : narrow_mirrors));
  traffic.sent_bytes = rows * row_bytes + traffic.wide_rows * sizeof(float) *
                                              static_cast<double>(wide_row_floats(options, layout.sums_systems));
  if (layout.is_partitioned || layout.has_wide_rows()) {
    const double gram =
        options.objective.needs_gram() ? static_cast<double>(SystemLayout{options.rank, false}.gram_floats()) : 0.0;
    traffic.sent_bytes += sampled * exact_bytes + 2.0 * workers * gram * sizeof(float);
  }
  traffic.sent_bytes *= 1.0 - 1.0 / workers;
  const bool has_swept_loss = options.preconditions && layout.home == Side::kUsers && !layout.is_on_gpus;
  if (layout.fetch_rounds > 0 && !has_swept_loss)
    traffic.loss_bytes = rounds * traffic.other_mirrors * exact_bytes * (1.0 - 1.0 / workers);
  return traffic;
}

}  // namespace concerto
