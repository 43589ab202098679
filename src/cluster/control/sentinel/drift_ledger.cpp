// Bounds the drift of a replica by summing the distances between consecutive versions (see drift_ledger.hpp).
#include "cluster/control/sentinel/drift_ledger.hpp"

#include <algorithm>
#include <cstddef>

#include "cluster/control/sentinel/sentinel_bugs.hpp"
#include "planted_node.hpp"

namespace concerto {

void DriftLedger::moved(const Version& version, double distance, double norm, double now) {
  moves_.push_back({version, now, distance, norm});
  if (moves_.size() <= kMostMoves) return;
  const auto span_of_pair = [&](std::size_t i) { return moves_[i + 2].at - moves_[i].at; };
  std::size_t closest = 0;
  for (std::size_t i = 1; i + 2 < moves_.size(); ++i) {
    if (span_of_pair(i) < span_of_pair(closest)) closest = i;
  }
  const Move& first = moves_[closest];
  Move& second = moves_[closest + 1];
  second = {second.version, first.at, first.distance + second.distance, std::min(first.norm, second.norm)};
  moves_.erase(moves_.begin() + static_cast<std::ptrdiff_t>(closest));
}

void DriftLedger::forget_up_to(const Version& version) {
  auto kept = moves_.begin();
  for (; kept != moves_.end() && kept->version <= version; ++kept) base_ = kept->version;
  moves_.erase(moves_.begin(), kept);
}

CopyDrift DriftLedger::of_copy(const Version& held, const DriftLimits& limits, double now) const {
  constexpr double kFarthest = 1e9;  // Replaces a drift that is infinite or NaN.
  CopyDrift copy{.is_known = held >= base_};
  if (held.term == 0) return copy;  // The replica does not exist yet.
  double path = 0.0;
  for (const Move& move : moves_) {
    if (move.version <= held) continue;
    path = planted(SentinelBug::kSingleMoves) ? move.distance : path + move.distance;
    const double age = now - move.at;
    copy.drift = path == 0.0 ? 0.0 : std::min(kFarthest, path / move.norm);
    copy.late_seconds = std::max(copy.late_seconds, age);
    if (copy.drift > limits.max_drift) copy.far_seconds = std::max(copy.far_seconds, age);
    if (age > limits.within_seconds) copy.lasting = copy.drift;
  }
  return copy;
}

}  // namespace concerto
