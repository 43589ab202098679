// Turns the tallies of an iteration into progress (see epoch_counter.hpp).
#include "cluster/relaxed/epoch_counter.hpp"

#include <algorithm>
#include <cmath>

#include "planted_node.hpp"

namespace concerto {

/// Without the head start, one skipped block would put two iterations into an epoch, whose gain would delay the stop.
EpochCounter::EpochCounter(std::uint32_t completed, std::uint32_t epochs, bool stops_by_loss)
    : epochs_(epochs), stops_by_loss_(stops_by_loss), progress_(completed + (stops_by_loss ? 0.5 : 0.0)) {}

void EpochCounter::close() noexcept {
  is_closing_ = true;
  call_barrier();
}

void EpochCounter::hear(const PeerStatus& status) noexcept {
  heard_ = std::max(heard_, std::min(status.progress, std::nextafter(epochs_, 0.0)));
  called_ = std::max(called_, status.barriers);
  is_closing_ = is_closing_ || (status.is_closing && !planted(NodeBug::kIgnoreClosing));
}

void EpochCounter::begin_iteration() noexcept {
  at_start_ = progress_ = std::max(progress_, heard_);
  if (is_closing_ || completed() + 1 >= epochs_) close();
  is_last_ = is_closing_;
}

bool EpochCounter::end_iteration(std::span<const std::optional<Tally>> tallies, bool counts) {
  double skipped = 0.0;
  std::size_t votes = 0;
  std::size_t closers = 0;
  for (const std::optional<Tally>& tally : tallies) {
    skipped += 1.0 - (tally ? tally->share : 0.0);
    if (!tally) continue;
    if (!planted(NodeBug::kCountAlone)) progress_ = std::max(progress_, tally->progress);
    votes += tally->votes ? 1 : 0;
    closers += tally->closes ? 1 : 0;
  }
  const bool is_barrier = votes == tallies.size() || (planted(NodeBug::kMeetByMajority) && 2 * votes > tallies.size());
  const double next = std::floor(progress_) + 1.0;
  const double lacking = skipped / static_cast<double>(tallies.size());
  const double worth = counts ? 1.0 - (stops_by_loss_ ? std::sqrt(lacking) : lacking) : 0.0;
  const bool is_end = closers == tallies.size() || (planted(NodeBug::kCloseWithoutAll) && closers > 0);
  if (is_barrier && is_end) {
    progress_ = next;
  } else if (closers == 0 && next < epochs_ && (is_barrier || !is_called())) {
    progress_ = std::min(progress_ + worth, std::nextafter(next + 1.0, 0.0));
  } else {
    progress_ = std::min(progress_ + worth, std::nextafter(next, 0.0));
  }
  is_last_ = is_barrier && is_end;
  if (!is_barrier || progress_ < next) return false;
  ++barriers_;
  return true;
}

}  // namespace concerto
