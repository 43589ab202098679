// Tests whether an object store supports conditional writes, and acquires, expires and releases the claim objects that
// serve as locks if it does not (see write_claim.hpp).
#include "io/storage/write_claim.hpp"

#include <algorithm>
#include <array>
#include <random>
#include <utility>

#include <fmt/format.h>

#include "io/storage/remote_object.hpp"

namespace concerto::storage {
namespace {

/// A write must begin within `kWriteBeginsWithin`, and its claim expires after `kClaimExpiresAfter`. The difference is
/// the time that the write may take to reach the store.
constexpr std::chrono::seconds kWriteBeginsWithin{30};
constexpr std::chrono::seconds kClaimExpiresAfter{120};

/// Removes a claim. Errors are ignored, because the claim expires anyway.
void remove_claim(const std::string& claim) noexcept {
  ignoring_errors([&] { with_retries(claim, [&](ObjectStore& store) { store.remove(claim); }); });
}

}  // namespace

WriteClaim::WriteClaim(std::string address, std::string expected_tag, WallClock now)
    : address_(std::move(address)),
      expected_tag_(std::move(expected_tag)),
      now_(std::move(now)),
      folder_(fmt::format("{}/{}/", address_.substr(0, address_.rfind('/')), kClaimsFolder)) {
  choose_new_name();
  try {
    test_conditions();
  } catch (const Error&) {
    remove_claim(claim_address_);
    throw;
  }
  if (is_needed_) extended_retry_.emplace();
}

WriteClaim::~WriteClaim() {
  extended_retry_.reset();
  if (is_needed_) remove_claim(claim_address_);
}

bool WriteClaim::permits_write(ObjectStore& store) {
  if (!is_needed_) return true;
  const auto start = now_();
  acquire(store);
  std::array<std::byte, 1> first_byte{};
  if (store.get(address_, 0, first_byte).tag != expected_tag_) return false;
  if (now_() - start > kWriteBeginsWithin)
    throw TemporaryRejection(ErrorCode::kIo, "the object store answers too slowly; try again later", address_);
  return true;
}

/// Tests both kinds of conditional write: create if absent, and replace if the tag matches. A store may support only
/// one, or enforce them only for an existing object. Both are tested although this write needs only one, because all
/// writers must agree on whether claims are needed.
void WriteClaim::test_conditions() {
  const auto is_accepted = [&](const std::optional<std::string>& tag) {
    bool is_stored = false;
    with_retries(address_, [&](ObjectStore& store) {
      try {
        is_stored = store.put(claim_address_, "", tag);
      } catch (const Error& error) {
        if (!tag || error.code() != ErrorCode::kUnsupported) throw;
      }
    });
    return is_stored;
  };
  const auto own_tag = [&] { return RemoteObject(claim_address_, 1).entry().tag; };
  // Tests whether the store accepts a write whose expected ETag matches. A changed ETag also counts as success, because
  // the retry after a lost response is rejected even though the first attempt succeeded. Tries several times, because a
  // single rejection may be a transient conflict.
  const auto accepts_matching = [&](const std::string& tag) {
    constexpr int kAttempts = 3;
    for (int attempt = 0; attempt < kAttempts; ++attempt) {
      if (is_accepted(tag) || own_tag() != tag) return true;
    }
    return false;
  };
  const bool creates = accepts_matching("");
  if (!creates) is_accepted(std::nullopt);
  const std::string tag = own_tag();
  // Skip this test if the store returns no ETags, because claims would not help there.
  const bool replaces = tag.empty() || accepts_matching(tag);
  sends_condition_ = expected_tag_.empty() ? creates : replaces;
  is_needed_ = !creates || !replaces || is_accepted(std::string(32, '0')) || is_accepted("");
  if (!is_needed_) remove_claim(claim_address_);
}

void WriteClaim::acquire(ObjectStore& store) {
  store.put(claim_address_, "", std::nullopt);
  const ListingPage claims = store.list(folder_, true, "");
  const auto own = std::ranges::find(claims.entries, claim_address_.substr(folder_.size()), &Entry::name);
  if (own == claims.entries.end())
    throw TemporaryRejection(ErrorCode::kIo, "the object store does not list a new object yet; try again later",
                             address_);
  bool is_alone = claims.next.empty();
  for (const Entry& other : claims.entries) {
    if (other.name.empty()) continue;  // Some stores also list the folder itself.
    if (other.name == own->name || released_.contains(folder_ + other.name)) continue;
    if (std::chrono::nanoseconds(own->modified_ns - other.modified_ns) > kClaimExpiresAfter) {
      remove_claim(folder_ + other.name);
    } else {
      is_alone = false;
    }
  }
  if (is_alone) return;
  release();
  throw TemporaryRejection(ErrorCode::kIo, "another writer is changing the object; try again later", address_);
}

/// Removes the claim and switches to a new name, because a retried removal of the old name may arrive late.
void WriteClaim::release() {
  remove_claim(claim_address_);
  released_.insert(claim_address_);
  choose_new_name();
}

void WriteClaim::choose_new_name() {
  std::random_device random;
  claim_address_ = fmt::format("{}{:08x}{:08x}", folder_, random(), random());
}

}  // namespace concerto::storage
