// Divides the interactions among the workers of a team, first by user id and later by row.
//
// Each worker owns a consecutive range of user ids, chosen so that all have about the same number of interactions. A
// worker holds all interactions of its own users, and knows no other users.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "data/build/labels.hpp"
#include "data/prepared/prepared_writer.hpp"

namespace concerto::builder {

/// The first user id of each worker except the first. Only one list is used, depending on the type of the ids. If both
/// are empty, one worker owns all ids.
struct IdBorders {
  std::vector<std::string> labels;
  std::vector<std::uint32_t> numbers;

  [[nodiscard]] std::uint32_t owner(std::string_view label) const {
    return static_cast<std::uint32_t>(std::ranges::upper_bound(labels, label, std::less<>()) - labels.begin());
  }
  [[nodiscard]] std::uint32_t owner(std::uint32_t number) const {
    return static_cast<std::uint32_t>(std::ranges::upper_bound(numbers, number) - numbers.begin());
  }
  /// Returns the range of integer ids below `end` that the worker `member` owns.
  [[nodiscard]] RowRange id_range_of(std::size_t member, RowIndex end) const {
    return {member > 0 ? std::min(numbers[member - 1], end) : 0,
            member < numbers.size() ? std::min(numbers[member], end) : end};
  }
};

/// Redistributes interactions with integer user ids, so that each worker's `entries` holds those of its own users. Uses
/// the borders in `given`, or chooses new ones if it is null, and returns them.
IdBorders send_to_user_owners(EntryColumns& entries, const Workspace& space, const IdBorders* given = nullptr);

/// The interactions of a worker's own users. Users are numbered by their position in `labels`.
struct OwnInteractions {
  EntryColumns entries;
  LabelColumn labels;
  IdBorders borders;
};
/// Redistributes interactions with string user ids, and returns those of this worker's own users. `users` holds the id
/// for each interaction. Uses the borders in `given`, or chooses new ones if it is null. Overwrites `entries.users`.
[[nodiscard]] OwnInteractions send_to_user_owners(EntryColumns& entries, const LabelColumn& users,
                                                  const Workspace& space, const IdBorders* given = nullptr);

/// Evaluates `answer(id)` for each id on the worker that owns it, and returns the results. All workers must call this
/// together.
template <class Id, class Answer>
[[nodiscard]] auto ask_owners(const std::vector<Id>& ids, const IdBorders& borders, const data::Team& team,
                              const Answer& answer) {
  std::vector<decltype(answer(ids.front()))> results;
  if (team.size() == 1) {
    for (const Id& id : ids) results.push_back(answer(id));
    return results;
  }
  std::vector<data::Message> messages(team.size());
  for (const Id& id : ids) append_fields(messages[borders.owner(id)], id);
  messages = team.exchange(std::move(messages));
  Id asked{};
  for (data::Message& message : messages) {
    const data::Message questions = std::exchange(message, {});
    for (RecordDecoder reader(questions); !reader.is_at_end();) {
      reader.read_trusted(asked);
      append_fields(message, answer(asked));
    }
  }
  messages = team.exchange(std::move(messages));
  std::vector<RecordDecoder<>> readers(messages.begin(), messages.end());
  for (const Id& id : ids) readers[borders.owner(id)].read_trusted(results.emplace_back());
  return results;
}

/// Assigns the user or item rows to the workers that sort and write them. Rows are grouped into chunks of `chunk_rows`
/// rows, and each worker gets a consecutive range of chunks.
class RowOwners {
 public:
  /// Divides the chunks of rows so that all workers get about the same amount of work. `work_of` returns the work for a
  /// chunk.
  RowOwners(Side side, RowIndex rows, const std::function<EntryIndex(RowRange)>& work_of, const Workspace& space);

  [[nodiscard]] RowRange own_rows() const noexcept { return own_; }
  [[nodiscard]] prepared::RowLayout row_layout() const noexcept { return {own_.size(), rows_of_chunk_}; }
  /// Redistributes `entries`, which must hold rows rather than ids, so that each worker has the interactions of its own
  /// rows. All workers must call this together.
  void send(EntryColumns& entries) const;

 private:
  Side side_;
  const Workspace* space_;
  RowIndex rows_of_chunk_;
  std::vector<std::uint32_t> owners_;  ///< For each chunk of rows, the worker that owns it.
  RowRange own_;
};

}  // namespace concerto::builder
