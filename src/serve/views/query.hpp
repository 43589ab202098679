// What a client wants to know, and why it may get no answer.
#pragma once

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

#include "recommend/request/list_query.hpp"

namespace concerto::serve {

using Deadline = std::chrono::steady_clock::time_point;

/// Ends one request, with this status of HTTP. 429 and 503 mean: try again in a second.
class Refusal : public std::runtime_error {
 public:
  Refusal(unsigned status, std::string code, const std::string& message)
      : std::runtime_error(message), status_(status), code_(std::move(code)) {}
  [[nodiscard]] unsigned status() const noexcept { return status_; }
  [[nodiscard]] const std::string& code() const noexcept { return code_; }

 private:
  unsigned status_;
  std::string code_;
};

/// Refusal where it is over.
inline void require_time(Deadline deadline) {
  if (std::chrono::steady_clock::now() < deadline) return;
  throw Refusal(504, "time_limit", "the request exceeded the time limit; send a smaller request or raise --time-limit");
}

struct ReadLevel {
  enum class Kind : std::uint8_t { kStrong, kBounded, kEventual, kAt };
  Kind kind = Kind::kEventual;
  std::uint32_t max_lag = 0;  ///< kBounded, in epochs
  std::string version{};      ///< kAt
  friend bool operator==(const ReadLevel&, const ReadLevel&) = default;
};

/// One list, or one user's scores.
struct Ask : ListQuery {
  Ids items{};  ///< to be scored
};

struct Query {
  /// The kinds from kAudience on may read much of the model.
  enum class Kind : std::uint8_t {
    kRecommend,
    kSimilar,
    kScore,
    kFactors,
    kAudience,
    kExplain,
    kHistory,
    kItems,
    kModel
  };
  Kind kind = Kind::kRecommend;
  ReadLevel level{};
  bool is_batch = false;
  std::vector<Ask> asks{};
  std::vector<std::string> users{};  ///< kFactors, like the next
  std::vector<std::string> items{};
  std::string search{};  ///< kItems
  std::optional<WriteToken> after{};
  std::optional<double> max_staleness{};  ///< of the stored events, in seconds

  /// What the ids of the asks are.
  [[nodiscard]] Side side() const noexcept {
    return kind == Kind::kSimilar || kind == Kind::kAudience ? Side::kItems : Side::kUsers;
  }
};

}  // namespace concerto::serve
