// Detects connections that have been silent for too long (see link_watch.hpp).
#include "cluster/async/protocol/link_watch.hpp"

namespace concerto {

void LinkWatch::members(std::span<const Incarnation> lives, Tick now) {
  links_.resize(lives.size());
  for (Rank r = 0; r < lives.size(); ++r) {
    if (links_[r].life != lives[r]) links_[r] = {lives[r], now, first_within_};
  }
}

void LinkWatch::heard(Rank peer, Tick now) {
  links_[peer].since = now;
  links_[peer].limit = silence_;
}

std::optional<LinkWatch::DeadLink> LinkWatch::dead_link(Tick now) const {
  for (Rank r = 0; r < links_.size(); ++r) {
    const Link& link = links_[r];
    if (r != self_ && link.life != 0 && now - link.since > link.limit) return DeadLink{r, now - link.since};
  }
  return std::nullopt;
}

}  // namespace concerto
