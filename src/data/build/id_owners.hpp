// Divides the ids of each side among the workers of a team.
//
// An id is a number: an integer of the file, or the position of a label among all sorted labels. Each worker owns a
// consecutive range of these numbers, and only it stores their labels and their rows. Its interactions may name any
// ids, so it asks the owners for what it needs to know about them.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "data/build/id_ranks.hpp"
#include "data/build/labels.hpp"

namespace concerto::builder {

/// The first id, or the first row, of each worker except the first. By default, the first worker owns all.
struct IdBorders {
  std::vector<std::uint32_t> numbers{};
  std::vector<std::string> labels{};  ///< Empty if the ids are integers.

  [[nodiscard]] std::uint32_t owner(std::string_view label) const {
    return static_cast<std::uint32_t>(std::ranges::upper_bound(labels, label, std::less<>()) - labels.begin());
  }
  [[nodiscard]] std::uint32_t owner(std::uint32_t number) const {
    return static_cast<std::uint32_t>(std::ranges::upper_bound(numbers, number) - numbers.begin());
  }
  /// Returns the numbers below `end` that the worker `member` owns.
  [[nodiscard]] RowRange range_of(std::size_t member, RowIndex end = kNoRow) const {
    const auto border = [&](std::size_t k) { return k < numbers.size() ? std::min(numbers[k], end) : end; };
    return {member > 0 ? border(member - 1) : 0, border(member)};
  }
};

/// Returns borders that divide the ids of all workers evenly. This worker has `count` of them, which `id_at` returns.
template <class IdAt>
[[nodiscard]] auto sample_borders(std::uint64_t count, const IdAt& id_at, const data::Team& team) {
  constexpr std::uint64_t kSamplesOfMember = 512;
  const auto sample = team.gather_sorted_sample(count, team.sum(count) / (kSamplesOfMember * team.size()) + 1, id_at);
  std::vector<decltype(id_at(0))> borders(team.size() - 1);
  for (std::size_t k = 0; k < borders.size() && !sample.empty(); ++k)
    borders[k] = sample[(k + 1) * sample.size() / team.size()];
  return borders;
}

/// Sorts the `labels` of all workers, which may repeat, and returns the number that each of this worker's gets.
/// Replaces `labels` with the distinct ones that this worker owns, and sets `borders`. All workers must call this
/// together.
[[nodiscard]] Column<std::uint32_t> sort_labels(LabelColumn& labels, IdBorders& borders, const Workspace& space);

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

/// The distinct ids on one side of some interactions of this worker, of which their owners have been told. All workers
/// must call the constructor and each function together, except for `ranks` and `own_ids`.
class NamedIds {
 public:
  /// Creates an object for a single process, which owns all ids. Only `rows_in` may be called.
  NamedIds() = default;
  NamedIds(const EntryColumns& entries, Side side, const IdBorders& borders, const Workspace& space);

  [[nodiscard]] const IdRanks& ranks() const noexcept { return ranks_; }
  /// Returns this worker's own ids that any worker has named, in ascending order.
  [[nodiscard]] std::vector<std::uint32_t> own_ids() const;

  /// Evaluates `answer(id)` on the owner of each named id, and returns the results in the order of `ranks`.
  template <class Answer>
  [[nodiscard]] auto fetch(const Answer& answer) const {
    auto answers = large_array<decltype(answer(0))>(asked_.size());
    std::ranges::transform(asked_, answers.begin(), answer);
    decltype(answers) results;
    team_.exchange_ranges(answers, asked_counts_, results);
    return results;
  }
  /// Returns the rows of the named ids, given those of this worker's `own` ids. The result refers to `own` or to this
  /// object.
  [[nodiscard]] const RowLookup& rows_in(const RowLookup& own);
  /// Replaces `counts`, which has an element for each of `ranks`, with the sums over all workers.
  void add_up(std::vector<EntryIndex>& counts) const;

 private:
  data::Team team_;
  IdRanks ranks_;
  std::vector<std::uint32_t> counts_;  ///< The number of named ids of each owner.
  std::vector<std::uint32_t> asked_;   ///< The own ids that each worker has named, in worker order.
  std::vector<std::uint32_t> asked_counts_;
  RowLookup rows_;
};

}  // namespace concerto::builder
