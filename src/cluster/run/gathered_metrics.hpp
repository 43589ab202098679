// What the ranks of an asynchronous run have measured becomes one: gathered by collectives when the run is over.
#pragma once

#include <cstdint>
#include <vector>

#include "concerto/data/ratings.hpp"

#include "cluster/async/driver/asynchronous_driver.hpp"
#include "cluster/async/replication/membership.hpp"
#include "cluster/async/trainer/asynchronous.hpp"
#include "cluster/exchange/rank_steps.hpp"
#include "cluster/metrics/replication_facts.hpp"

namespace concerto {

/// The rows of the consistency index: of each table of which every rank holds a replica (with sgd: the items)
/// kSampledRows, drawn by `seed`, in the order of the plan's blocks.
[[nodiscard]] std::vector<SampledRow> sampled_rows(const BlockPlan& plan, std::uint64_t seed);

/// By rank, its share of the entries that ranks work on: those of own rows, of both tables, or with sgd of users. Their
/// sum is 1.
[[nodiscard]] std::vector<double> shares_of_entries(const RowLengths& by_user, const RowLengths& by_item,
                                                    const BlockPlan& plan, const Membership& record, bool is_adding);

/// For each sampled row, which of the ranks that gather has owned it; none: samples are left out.
using SampledOwners = std::vector<Rank>;

/// What was measured on all ranks, the same on each. Every rank calls it with its own outcome; the rest is equal on
/// all. Moves each sample (most_samples() of them) once from the owners of its rows to all. Samples that a rank lacks
/// are left out. Error{kIo} as of RankSteps.
[[nodiscard]] ConsistencyMetrics gather_consistency_metrics(RankSteps& steps, const AsynchronousOutcome& outcome,
                                                            const SampledOwners& owners,
                                                            const std::vector<double>& shares);

}  // namespace concerto
