// Shares of a held-out part (see held_out.hpp).
#include "data/held_out.hpp"

#include <algorithm>
#include <utility>

#include "data/partition.hpp"

namespace concerto {
namespace {

/// A part in memory, owned here or outliving this.
class InMemory : public SharedHeldOut::Source {
 public:
  explicit InMemory(const HeldOut* whole) : whole_(whole) {}
  explicit InMemory(HeldOut whole) : own_(std::move(whole)), whole_(&own_) {}
  InMemory(const InMemory&) = delete;
  InMemory& operator=(const InMemory&) = delete;

  [[nodiscard]] HeldOutFacts facts() const override { return whole_->facts(); }
  [[nodiscard]] HeldOut local_part(std::span<const RowRange> users, bool takes_unknown,
                                   bool with_values) const override {
    CompressedRows known = whole_->known.view();
    if (!with_values) known.values = {};
    return {local_rows(known, users), unknown_of_users(whole_->unknown, users, takes_unknown)};
  }

 private:
  HeldOut own_;
  const HeldOut* whole_;
};

}  // namespace

HeldOutFacts HeldOut::facts() const {
  const bool has_known_user =
      !known.columns.empty() || std::ranges::any_of(unknown, [](const UnknownEntry& e) { return e.user != kNoRow; });
  return {known.rows,
          known.column_count,
          known.columns.size(),
          unknown.size(),
          unknown_users,
          has_known_user,
          RowLengths(known.view()).rows_with_entries()};
}

SharedHeldOut::SharedHeldOut(const HeldOut* whole)
    : SharedHeldOut(whole == nullptr ? nullptr : std::make_shared<const InMemory>(whole)) {}
SharedHeldOut::SharedHeldOut(HeldOut whole) : SharedHeldOut(std::make_shared<const InMemory>(std::move(whole))) {}
SharedHeldOut::SharedHeldOut(std::shared_ptr<const Source> source) : source_(std::move(source)) {
  if (source_ != nullptr) facts_ = source_->facts();
}

HeldOut SharedHeldOut::of_users(std::span<const RowRange> users, bool takes_unknown, const LocalRows& numbers) const {
  HeldOut part = source_->local_part(users, takes_unknown, with_values_);
  part.known = numbers.spread(std::move(part.known), users, facts_.users);
  for (UnknownEntry& entry : part.unknown) {
    entry.user = numbers.local(entry.user);
    if (!with_values_) entry.value = 1.0F;
  }
  return part;
}

std::vector<UnknownEntry> unknown_of_users(std::span<const UnknownEntry> entries, std::span<const RowRange> users,
                                           bool takes_unknown) {
  const auto is_own = [&](RowIndex user) {
    const auto after = std::ranges::upper_bound(users, user, {}, &RowRange::begin);
    return after != users.begin() && user < std::prev(after)->end;
  };
  std::vector<UnknownEntry> kept;
  for (const UnknownEntry& entry : entries) {
    if (entry.user == kNoRow ? takes_unknown : is_own(entry.user)) kept.push_back(entry);
  }
  return kept;
}

}  // namespace concerto
