// The members of a team own consecutive ranges of the users' ids, with about equally many lines. A member has all lines
// of its users, and knows no others.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "concerto/base/ids.hpp"

#include "data/spill/label_file.hpp"
#include "data/spill/workspace.hpp"

namespace concerto::spill {

/// One of the lists has the first id of each member after the first. If both are empty, one member has all ids.
struct IdBorders {
  std::vector<std::string> labels;
  std::vector<std::uint32_t> numbers;

  [[nodiscard]] std::uint32_t owner(std::string_view label) const {
    return static_cast<std::uint32_t>(std::ranges::upper_bound(labels, label, std::less<>()) - labels.begin());
  }
  [[nodiscard]] std::uint32_t owner(std::uint32_t number) const {
    return static_cast<std::uint32_t>(std::ranges::upper_bound(numbers, number) - numbers.begin());
  }
  /// Returns the member's numbers below `end`.
  [[nodiscard]] RowRange numbers_of(std::size_t member, RowIndex end) const {
    return {member > 0 ? std::min(numbers[member - 1], end) : 0,
            member < numbers.size() ? std::min(numbers[member], end) : end};
  }
};

/// Replaces the entries of each member with those of its own users, which are numbers. It draws new borders unless they
/// are `given`.
IdBorders send_to_users(EntryFile& entries, const Workspace& space, const IdBorders* given = nullptr);

/// The lines of a member's own users, who are numbered by their places in `labels`.
struct OwnLines {
  EntryFile entries;
  LabelFile labels;
  IdBorders borders;
};
/// The same for `users` that are text, one for each entry. It overwrites `entries.users`.
[[nodiscard]] OwnLines send_to_users(EntryFile& entries, const LabelFile& users, const Workspace& space,
                                     const IdBorders* given = nullptr);

/// All members call this together. Returns `answer(id)` of the owner of each id.
template <class Id, class Answer>
[[nodiscard]] auto ask_owners(const std::vector<Id>& ids, const IdBorders& borders, const data::Team& team,
                              const Answer& answer) {
  std::vector<decltype(answer(ids.front()))> results;
  if (team.size() == 1) {
    for (const Id& id : ids) results.push_back(answer(id));
    return results;
  }
  std::vector<data::Message> messages(team.size());
  for (const Id& id : ids) data::pack(messages[borders.owner(id)], id);
  messages = team.exchange(std::move(messages));
  Id asked{};
  for (data::Message& message : messages) {
    const data::Message questions = std::exchange(message, {});
    for (data::MessageReader reader(questions); !reader.is_at_end();) {
      reader.read(asked);
      data::pack(message, answer(asked));
    }
  }
  messages = team.exchange(std::move(messages));
  std::vector<data::MessageReader> readers(messages.begin(), messages.end());
  for (const Id& id : ids) readers[borders.owner(id)].read(results.emplace_back());
  return results;
}

}  // namespace concerto::spill
