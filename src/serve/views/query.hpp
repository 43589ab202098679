// The parsed form of a read request, and the exception that rejects a request.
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

/// Rejects one request with an HTTP status. The statuses 429 and 503 tell the client to retry after a second.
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

/// Throws Refusal if the deadline has passed.
inline void check_request_deadline(Deadline deadline) {
  if (std::chrono::steady_clock::now() < deadline) return;
  throw Refusal(504, "time_limit", "the request exceeded the time limit; send a smaller request or raise --time-limit");
}

struct ReadLevel {
  enum class Kind : std::uint8_t { kStrong, kBounded, kEventual, kAt };
  Kind kind = Kind::kEventual;
  std::uint32_t max_lag = 0;  ///< For `kBounded`, the largest allowed staleness in epochs.
  std::string version{};      ///< For `kAt`, the name of the version.
  friend bool operator==(const ReadLevel&, const ReadLevel&) = default;
};

/// A subquery for one list, or for the scores of one user. A batch has several.
struct Subquery : ListQuery {
  Ids items{};  ///< The items to score.
};

struct Query {
  /// The endpoint. `kAudience` and all later kinds may read a large part of the model.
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
  std::vector<Subquery> subqueries{};
  std::vector<std::string> users{};  ///< This and `items` are the ids whose factors `kFactors` returns.
  std::vector<std::string> items{};
  std::string search{};  ///< The search text for `kItems`.
  std::optional<WriteToken> after{};
  std::optional<double> max_staleness{};  ///< The largest allowed staleness of the stored events, in seconds.

  /// Returns whether the ids of `subqueries` refer to users or to items.
  [[nodiscard]] Side side() const noexcept {
    return kind == Kind::kSimilar || kind == Kind::kAudience ? Side::kItems : Side::kUsers;
  }
};

}  // namespace concerto::serve
