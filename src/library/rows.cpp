// What a model answers in rows, and what it was trained on.
#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/train/explain.hpp"

#include "library/entries.hpp"
#include "library/recommender_state.hpp"

namespace concerto {

const Model& Recommender::model() const noexcept {
  return state_->model;
}

CompressedRows Recommender::trained() const noexcept {
  return state_->trained.view();
}

CompressedMatrix Recommender::rows_of(const Ratings& entries) const {
  const std::scoped_lock lock(state_->lock);
  return met_by(state_->model.user_ids, state_->model, entries.entries_->all(), state_->engine.pool());
}

RowLists Recommender::recommend_rows(std::span<const RowIndex> users, std::size_t count, const CompressedRows* seen,
                                     std::span<const RowIndex> among) const {
  const std::scoped_lock lock(state_->lock);
  const Model& model = state_->model;
  const auto require_rows = [](std::span<const RowIndex> rows, RowIndex end, const char* what) {
    if (std::ranges::all_of(rows, [&](RowIndex row) { return row < end; })) return;
    throw Error(ErrorCode::kBadInput, fmt::format("a row index is out of range; indices must be less than {}", end),
                what);
  };
  require_rows(users, model.users.rows(), "users");
  require_rows(among, model.items.rows(), "among");
  std::optional<ItemRanking> some;
  if (!among.empty()) some.emplace(model, std::vector(among.begin(), among.end()), state_->engine.backend());
  const ItemRanking& items = some ? *some : state_->items();
  const auto places = static_cast<std::uint32_t>(std::min<std::size_t>(count, items.size()));
  RowLists lists{.count = places, .items = {}, .scores = {}};
  lists.items.reserve(users.size() * places);
  lists.scores.reserve(users.size() * places);
  for (std::size_t begin = 0; begin < users.size() && places > 0; begin += kQueriesAtATime) {
    const std::span<const RowIndex> rows = users.subspan(begin, std::min(kQueriesAtATime, users.size() - begin));
    const TopKResult best = items.best(model.users, rows, seen, places);
    lists.items.insert(lists.items.end(), best.candidates.begin(), best.candidates.end());
    for (std::size_t place = 0; place < best.scores.size(); ++place) {
      const double offset = model.objective.mean + model.users.bias(rows[place / places]);
      lists.scores.push_back(static_cast<float>(best.scores[place] + offset));
    }
  }
  return lists;
}

}  // namespace concerto
