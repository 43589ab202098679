// Provides mutual exclusion between writers on an object store whose conditional writes do not work.
//
//   DIRECTORY/.claims/RANDOM  a claim: an empty object for each writer that wants to change an object in DIRECTORY
//
// A writer stores its claim and then lists all claims, so at least one of two concurrent writers sees the other. A
// writer that sees another claim removes its own and retries after a random pause. The claim of a killed writer
// expires, as measured by the store's clock.
#pragma once

#include <chrono>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "io/storage/object_store.hpp"
#include "io/storage/requests.hpp"

namespace concerto::storage {

inline constexpr std::string_view kClaimsFolder = ".claims";

using WallClock = std::function<std::chrono::system_clock::time_point()>;

/// Guards one write to the object at `address`, so that the write happens only while the object's ETag is
/// `expected_tag`.
class WriteClaim {
 public:
  /// Tests whether the store enforces conditional writes itself, in which case no claim is needed.
  WriteClaim(std::string address, std::string expected_tag, WallClock now = std::chrono::system_clock::now);
  ~WriteClaim();
  WriteClaim(const WriteClaim&) = delete;
  WriteClaim& operator=(const WriteClaim&) = delete;

  /// Call this immediately before each attempt to write. If the store needs a claim, this acquires the claim and
  /// returns whether the object still has the expected tag. Otherwise it returns true. Throws `TemporaryRejection`
  /// while another writer holds a claim.
  [[nodiscard]] bool permits_write(ObjectStore& store);
  /// Returns the expected tag to send with the write, or nothing if the store rejects even a matching tag.
  [[nodiscard]] std::optional<std::string> condition() const {
    return sends_condition_ ? std::optional(expected_tag_) : std::nullopt;
  }
  /// Abandons the claim without removing it. Call this if the write got no response. The write may still arrive, so all
  /// writers must wait until the claim expires.
  void leave_to_expire() { choose_new_name(); }

 private:
  void test_conditions();
  void acquire(ObjectStore& store);
  void release();
  void choose_new_name();

  std::string address_;
  std::string expected_tag_;
  WallClock now_;
  std::string folder_;
  std::string claim_address_;
  /// The claim objects that this writer has removed. Listings may still show them for a while.
  std::set<std::string> released_;
  bool is_needed_ = false;
  bool sends_condition_ = true;
  /// Extends the retries, so that they continue until the claim of a killed writer has expired.
  std::optional<ExtendedRetryScope> extended_retry_;
};

}  // namespace concerto::storage
