// Testing a store for conditional writes, and taking, expiring and releasing claims.
#include "base/storage/write_claim.hpp"

#include <algorithm>
#include <array>
#include <random>
#include <utility>

#include <fmt/format.h>

namespace concerto::storage {
namespace {

/// The difference between these two is how long a write may take to arrive.
constexpr std::chrono::seconds kWriteBeginsWithin{30};
constexpr std::chrono::seconds kClaimExpiresAfter{120};

/// A claim that cannot be removed expires.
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
  is_needed_ = ignores_conditions();
  if (is_needed_) patience_.emplace();
}

WriteClaim::~WriteClaim() {
  patience_.reset();
  if (is_needed_) remove_claim(own_);
}

bool WriteClaim::permits_write(ObjectStore& store) {
  if (!is_needed_) return true;
  const auto start = now_();
  take(store);
  std::array<std::byte, 1> first_byte{};
  if (store.get(address_, 0, first_byte).tag != expected_tag_) return false;
  if (now_() - start > kWriteBeginsWithin)
    throw RefusedForNow(ErrorCode::kIo, "the object store answers too slowly; try again later", address_);
  return true;
}

/// A store may enforce only one of the two conditions, or enforce them only for an object that exists.
bool WriteClaim::ignores_conditions() const {
  int requests = 0;
  const auto is_accepted = [&](const std::optional<std::string>& tag) {
    bool is_stored = false;
    with_retries(address_, [&](ObjectStore& store) {
      ++requests;
      is_stored = store.put(own_, "", tag);
    });
    return is_stored;
  };
  const std::string wrong_tag(32, '0');
  // After a retry, a refusal proves nothing, because the first attempt may have stored the object.
  if (!expected_tag_.empty() && !is_accepted(wrong_tag) && requests == 1) return false;
  is_accepted(std::nullopt);
  if (is_accepted(wrong_tag) || is_accepted("")) return true;
  remove_claim(own_);
  return false;
}

void WriteClaim::take(ObjectStore& store) {
  store.put(own_, "", std::nullopt);
  const ListingPage claims = store.list(folder_, true, "");
  const auto own = std::ranges::find(claims.entries, own_.substr(folder_.size()), &Entry::name);
  if (own == claims.entries.end())
    throw RefusedForNow(ErrorCode::kIo, "the object store does not list a new object yet; try again later", address_);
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
  throw RefusedForNow(ErrorCode::kIo, "another writer is changing the object; try again later", address_);
}

/// The name is not used again, because a removal that was repeated may arrive late.
void WriteClaim::release() {
  remove_claim(own_);
  released_.insert(own_);
  choose_new_name();
}

void WriteClaim::choose_new_name() {
  std::random_device random;
  own_ = fmt::format("{}{:08x}{:08x}", folder_, random(), random());
}

}  // namespace concerto::storage
