// The watcher's samples: it asks all members for their copies of the fixed sample, and compares them with the owners'.
// A sample of which a part is lost is given up; no promise rests on it.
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
  /// Errors as of draw_fixed_sample().
  explicit SentinelSampler(const ServiceSetup& setup);

  /// Begins a sample every replication.sample_seconds; less often where that would be over 0.3 % of the run's bytes,
  /// unless versions are overdue.
  void poll(const ServiceHost& host, const Sentinel& sentinel, double now, SentinelEffects& out);
  /// Of the host's record. Raises the sentinel's alarm where a sample calls for it. False: it has the wrong length.
  [[nodiscard]] bool received(const ServiceHost& host, Rank peer, const SampledCopies& copies, Sentinel& sentinel,
                              SentinelEffects& out);
  /// At most 256, evenly spread.
  [[nodiscard]] const std::vector<SentinelFacts::Sample>& samples() const noexcept { return samples_; }

 private:
  [[nodiscard]] std::vector<float> own_copies(const Replicator& replicator) const;
  void keep(const Divergence& divergence);

  const ReplicationConfig& config_;
  const AsynchronousTrainer& trainer_;
  Rank self_;
  FixedSample sample_;
  std::vector<SampledRow> rows_;
  std::size_t shared_rows_ = 0;

  // The last sample that was begun.
  std::uint32_t number_ = 0;
  double begun_at_ = 0.0;
  std::uint64_t bytes_then_ = 0;
  std::uint64_t synchronizations_then_ = 0;
  std::vector<std::vector<float>> copies_;  ///< by rank
  std::size_t missing_ = 0;
  double late_seconds_ = 0.0;

  std::vector<SentinelFacts::Sample> samples_;
  std::uint64_t completed_ = 0;
  std::uint64_t stride_ = 1;
};

}  // namespace concerto
