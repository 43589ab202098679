// The connection over which a worker reads prepared data from another worker. A request identifies a range by its index
// in the table of parts. The answer has the bytes, or is empty if that worker lacks them.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <stop_token>
#include <string>
#include <utility>

#include "concerto/comm/channel.hpp"

namespace concerto {

struct PartRequest {
  static constexpr std::uint64_t kMostBytes = std::uint64_t{1} << 20U;

  std::uint64_t range = 0;
  std::uint64_t offset = 0;
  std::uint64_t bytes = 0;
};

class PartPeer {
 public:
  PartPeer(Identity identity, std::string address) : identity_(std::move(identity)), address_(std::move(address)) {}

  [[nodiscard]] const Identity& identity() const noexcept { return identity_; }
  /// Sets the incarnation that now has this peer's rank number, if any. A restarted worker answers at the same address.
  void set_incarnation(std::optional<std::uint64_t> incarnation) noexcept {
    incarnation_ = incarnation.value_or(kAbsent);
  }
  /// Reads the requested range into `bytes`. Returns false if the worker lacks the bytes or does not answer. Calls from
  /// several threads are serialized.
  [[nodiscard]] bool fetch(Network& network, const PartRequest& request, std::span<std::byte> bytes,
                           std::chrono::milliseconds patience, const std::stop_token& stop);

  std::atomic<bool> has_left = false;    ///< Whether the worker that wrote the part has left the job.
  std::atomic<bool> has_failed = false;  ///< Whether the last request got no answer.

 private:
  struct Connection;
  static constexpr std::uint64_t kAbsent = ~std::uint64_t{0};

  Identity identity_;
  std::string address_;
  /// The peer's current incarnation. Changing it cancels a pending request. 0 matches any incarnation, because a
  /// joining worker loads its data before it has a membership view.
  std::atomic<std::uint64_t> incarnation_ = 0;
  std::mutex request_mutex_;
  std::shared_ptr<Connection> connection_;
};

}  // namespace concerto
