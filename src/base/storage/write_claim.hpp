// Makes writers take turns on a store whose conditional writes do not work.
//
//   DIRECTORY/.claims/RANDOM  an empty object for each writer that wants to change an object in DIRECTORY
//
// A writer stores its claim and then lists all claims, so of two writers, at least one sees the other. That one removes
// its own claim and tries again after a random pause. The claim of a killed writer expires by the store's clock.
#pragma once

#include <chrono>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "base/storage/object_store.hpp"
#include "base/storage/requests.hpp"

namespace concerto::storage {

inline constexpr std::string_view kClaimsFolder = ".claims";

using WallClock = std::function<std::chrono::system_clock::time_point()>;

/// Guards one write to `address`, which must only happen while the object has `expected_tag`.
class WriteClaim {
 public:
  /// Tests whether the store enforces that condition itself.
  WriteClaim(std::string address, std::string expected_tag, WallClock now = std::chrono::system_clock::now);
  ~WriteClaim();
  WriteClaim(const WriteClaim&) = delete;
  WriteClaim& operator=(const WriteClaim&) = delete;

  /// Call this immediately before each attempt to write. If the store needs a claim, this takes it, and returns false
  /// if the object has another tag. Throws RefusedForNow while another writer has a claim.
  [[nodiscard]] bool permits_write(ObjectStore& store);
  /// The condition to send with the write. There is none if the store refuses even one that matches.
  [[nodiscard]] std::optional<std::string> condition() const {
    return sends_condition_ ? std::optional(expected_tag_) : std::nullopt;
  }
  /// Call this if the write got no answer. It may still arrive, so nobody may write until the claim has expired.
  void leave_to_expire() { choose_new_name(); }

 private:
  void test_conditions();
  void take(ObjectStore& store);
  void release();
  void choose_new_name();

  std::string address_;
  std::string expected_tag_;
  WallClock now_;
  std::string folder_;
  std::string own_;
  std::set<std::string> released_;  ///< A listing may show these claims for a while after their removal.
  bool is_needed_ = false;
  bool sends_condition_ = true;
  std::optional<Patience> patience_;  ///< Retries must outlast the claim of a killed writer.
};

}  // namespace concerto::storage
