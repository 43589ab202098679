// Compares ids without their leading zeros and case (see near_ids.hpp).
#include "data/near_ids.hpp"

#include <algorithm>
#include <unordered_set>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "data/features/words.hpp"

namespace concerto {

namespace {

/// Returns whether more than a few of the first ids are near each other, as short ids in base 62 are.
bool tells_spellings_apart(const IdMap& known) {
  const RowIndex count = std::min<RowIndex>(known.size(), 1'000'000);
  std::unordered_set<std::string> keys;
  for (RowIndex row = 0; row < count; ++row) keys.insert(near_key(known.text(row)));
  return count - keys.size() > 2 + count / 100;
}

}  // namespace

std::string near_key(std::string_view id) {
  const std::string key = caseless_token(id);  // This is empty for a word such as "NA".
  return key.empty() ? std::string(id) : key.substr(std::min(key.find_first_not_of('0'), key.size() - 1));
}

std::vector<NearId> find_near_ids(const IdMap& known, std::span<const std::string> unknown) {
  std::vector<NearId> found;
  if (unknown.empty() || known.kind() != IdKind::kLabel) return found;
  std::unordered_multimap<std::string, std::string> by_key;
  for (const std::string& id : unknown) by_key.emplace(near_key(id), id);
  known.stream([&](RowRange ranks) {
    for (RowIndex rank = ranks.begin; rank < ranks.end; ++rank) {
      if (!known.is_used(known.row_order()[rank])) continue;
      const std::string id = known.text_at(rank);
      const std::string key = near_key(id);
      while (const auto match = by_key.extract(key)) found.push_back({match.mapped(), id});
    }
  });
  return found.empty() || !tells_spellings_apart(known) ? found : std::vector<NearId>();
}

void reject_near_ids(const IdMap& known, std::span<const std::string> unknown, std::span<const RowIndex> rows,
                     const std::string& where) {
  for (const NearId& id : find_near_ids(known, unknown)) {
    if (std::ranges::binary_search(rows, known.find(id.known))) continue;
    throw Error(ErrorCode::kBadInput,
                fmt::format(R"(the model does not know "{:.100}", but it knows "{:.100}"; write the id as in the )"
                            "training data, or leave it out if it is a different one",
                            id.given, id.known),
                where);
  }
}

}  // namespace concerto
