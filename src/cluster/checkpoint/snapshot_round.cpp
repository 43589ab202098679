// Tracks the open requests of a checkpoint, and repeats those that are unanswered (see snapshot_round.hpp).
#include "cluster/checkpoint/snapshot_round.hpp"

namespace concerto {

std::vector<SnapshotRound::Question> SnapshotRound::due(Tick now) {
  std::vector<Question> questions;
  for (auto& [rank, peer] : peers_) {
    if (now < peer.ask_at) continue;
    peer.ask_at = now + repeat_after_;
    questions.push_back(peer.open.back());
  }
  return questions;
}

bool SnapshotRound::answered(const Question& question) {
  const auto found = peers_.find(question.peer);
  if (found == peers_.end()) return false;
  Peer& peer = found->second;
  if (peer.open.back().epoch != question.epoch || peer.open.back().subject != question.subject) return false;
  peer.open.pop_back();
  peer.ask_at = Tick{0};
  if (peer.open.empty()) peers_.erase(found);
  return true;
}

}  // namespace concerto
