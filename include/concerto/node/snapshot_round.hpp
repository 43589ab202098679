// Whom the first rank has still to ask for what, for one snapshot of a run whose ranks do not wait for each other. A
// question is repeated until it is answered, so lost, late and doubled messages change nothing but when. A rank has
// one question at a time, so that answers do not crowd out training. A state machine: time is an argument.
#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "concerto/base/ids.hpp"
#include "concerto/node/failure_detector.hpp"

namespace concerto {

class SnapshotRound {
 public:
  struct Question {
    Rank peer = kNoRank;
    std::uint32_t epoch = 0;  ///< of the snapshot
    std::uint32_t subject = 0;
  };

  explicit SnapshotRound(Tick repeat_after) : repeat_after_(repeat_after) {}

  void add(const Question& question) { peers_[question.peer].open.push_back(question); }
  /// What is to be sent now.
  [[nodiscard]] std::vector<Question> due(Tick now);
  /// True once for each question.
  [[nodiscard]] bool answered(const Question& question);
  [[nodiscard]] bool is_over() const noexcept { return peers_.empty(); }

 private:
  struct Peer {
    std::vector<Question> open;  ///< never none; the last is asked
    Tick ask_at{0};
  };
  Tick repeat_after_;
  std::map<Rank, Peer> peers_;
};

}  // namespace concerto
