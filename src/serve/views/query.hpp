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

#include "data/event_store/event.hpp"
#include "recommend/one_history.hpp"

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

/// Null: not given. The asks of a batch share what it says for all.
using Ids = std::shared_ptr<const std::vector<std::string>>;

/// One list, or one user's scores.
struct Ask {
  std::optional<std::string> id{};  ///< of the user, or of the item that others are to be like
  std::shared_ptr<const std::vector<HistoryEntry>> history{};  ///< then the user is folded in
  std::uint32_t top = 10;
  Ids allow{};
  Ids exclude{};
  Ids items{};              ///< to be scored
  bool falls_back = false;  ///< to popular items, where the model has nothing of the user
  bool include_seen = false;
  std::shared_ptr<const FeatureTable> features{};            ///< of a new user, in one row
  std::shared_ptr<const std::vector<StoredEvent>> recent{};  ///< They have no user, and a time of 0 stands for now.
  std::shared_ptr<const ItemFilter> where{};
  std::vector<ItemCap> caps{};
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
