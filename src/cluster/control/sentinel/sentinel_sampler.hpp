// Lets the watcher ask all members for their replicas of the fixed sample, and compare them with the owners' rows. If a
// reply is lost, that sample is abandoned. The drift guarantee does not depend on the samples.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "concerto/node/sentinel.hpp"

#include "cluster/async/driver/run_service.hpp"
#include "cluster/control/sentinel/fixed_sample.hpp"
#include "cluster/metrics/consistency_index.hpp"
#include "cluster/metrics/sentinel_facts.hpp"

namespace concerto {

class SentinelSampler {
 public:
  /// Throws the errors of `draw_fixed_sample()`.
  explicit SentinelSampler(const ServiceSetup& setup);

  /// Starts a sample every `replication.sample_seconds`. Samples are taken less often if they would exceed 0.3 % of the
  /// run's traffic, unless versions are overdue.
  void poll(const ServiceHost& host, const Sentinel& sentinel, double now, SentinelEffects& out);
  /// Handles a request or a reply, which must have been sent under the host's current `Membership`. Raises the
  /// sentinel's alarm if a completed sample calls for it. Returns false if the values have the wrong length.
  [[nodiscard]] bool received(const ServiceHost& host, Rank peer, const SampledCopies& copies, Sentinel& sentinel,
                              SentinelEffects& out);
  /// Returns the results of at most 256 samples, spread evenly over the run.
  [[nodiscard]] const std::vector<SentinelFacts::Sample>& samples() const noexcept { return samples_; }

 private:
  [[nodiscard]] std::vector<float> read_own_copies(const Replicator& replicator) const;
  void record_sample(const Divergence& divergence);

  const ReplicationConfig& config_;
  const AsynchronousTrainer& trainer_;
  Rank self_;
  FixedSample sample_;
  std::vector<SampledRow> rows_;
  std::size_t shared_rows_ = 0;

  // The state of the most recently started sample.
  std::uint32_t number_ = 0;
  double begun_at_ = 0.0;
  std::uint64_t bytes_at_start_ = 0;
  std::uint64_t synchronizations_at_start_ = 0;
  std::vector<std::vector<float>> copies_;  ///< Indexed by rank number.
  std::size_t missing_replies_ = 0;
  double late_seconds_ = 0.0;

  std::vector<SentinelFacts::Sample> samples_;
  std::uint64_t completed_ = 0;
  std::uint64_t stride_ = 1;
};

}  // namespace concerto
