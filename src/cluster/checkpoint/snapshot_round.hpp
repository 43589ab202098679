// Tracks what the coordinator still has to request from which worker, for one checkpoint of an asynchronous run. A
// request is repeated until it is answered, so lost, late and duplicated messages affect only the timing. Each worker
// has one outstanding request at a time, so that the answers do not crowd out training traffic. This state machine
// takes the time as an argument.
#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "concerto/base/ids.hpp"

#include "cluster/membership/heartbeat.hpp"

namespace concerto {

class SnapshotRound {
 public:
  struct Question {
    Rank peer = kNoRank;
    std::uint32_t epoch = 0;  ///< The epoch of the checkpoint.
    std::uint32_t subject = 0;
  };

  explicit SnapshotRound(Tick repeat_after) : repeat_after_(repeat_after) {}

  void add(const Question& question) { peers_[question.peer].open.push_back(question); }
  /// Returns the requests that must be sent or repeated now.
  [[nodiscard]] std::vector<Question> due(Tick now);
  /// Records an answer. Returns true if it answers the peer's outstanding request, which happens once per request.
  [[nodiscard]] bool answered(const Question& question);
  [[nodiscard]] bool is_over() const noexcept { return peers_.empty(); }

 private:
  struct Peer {
    std::vector<Question> open;  ///< The unanswered requests, never empty. The last one is outstanding.
    Tick ask_at{0};
  };
  Tick repeat_after_;
  std::map<Rank, Peer> peers_;
};

}  // namespace concerto
