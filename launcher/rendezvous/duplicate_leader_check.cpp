// Polls the rendezvous address to detect a second launcher that also acts as launcher 0.
#include "rendezvous/duplicate_leader_check.hpp"

#include <utility>

#include <fmt/format.h>

#include "comm/tls/join.hpp"

namespace concerto {

std::optional<std::string> find_duplicate_leader(const std::string& rendezvous, const std::string& own_fingerprint,
                                                 std::chrono::milliseconds limit) {
  const Result<ShownJob> shown = look_at_job(rendezvous, limit);
  if (!shown || shown.value().fingerprint == own_fingerprint) return std::nullopt;
  return fmt::format(
      "another launcher 0 (job {}) is already listening at {}; give each launcher a unique --node-rank and each job "
      "its own port",
      shown.value().job, rendezvous);
}

DuplicateLeaderCheck::DuplicateLeaderCheck(std::string rendezvous, std::string own_fingerprint,
                                           std::chrono::milliseconds every,
                                           std::function<void(const std::string&)> found)
    : thread_([this, place = std::move(rendezvous), own = std::move(own_fingerprint), every, tell = std::move(found)] {
        std::unique_lock lock(mutex_);
        while (!changed_.wait_for(lock, every, [this] { return is_stopped_; })) {
          lock.unlock();
          const auto other = find_duplicate_leader(place, own, std::chrono::milliseconds(500));
          lock.lock();
          if (other && !std::exchange(is_stopped_, true)) tell(*other);
        }
      }) {}

void DuplicateLeaderCheck::stop() {
  const std::lock_guard lock(mutex_);
  is_stopped_ = true;
  changed_.notify_all();
}

}  // namespace concerto
