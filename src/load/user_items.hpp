// Sets of items by user: what users have seen, and what is excluded from their recommendations.
#pragma once

#include <functional>
#include <span>
#include <string>
#include <string_view>

#include "concerto/model/model.hpp"

#include "base/thread_pool.hpp"
#include "data/dataset.hpp"
#include "data/own_users.hpp"

namespace concerto {

namespace builder {
struct Lines;
class Workspace;
}  // namespace builder

/// Maps the user-item pairs of `ratings` to the rows of `users` and `items`, ignoring their values. `ratings` must not
/// be empty.
[[nodiscard]] HeldOut map_pairs_to_rows(const RawRatings& ratings, const IdMap& users, const IdMap& items,
                                        ThreadPool& pool);

/// Returns an id map of the ids in `column`, except those for which `is_left_out` returns true.
[[nodiscard]] IdMap id_map_of_column(const IdColumn& column,
                                     const std::function<bool(const std::string&)>& is_left_out = {});

using CheckPairs = std::function<void(const HeldOut&)>;
/// Maps the pairs of `lines` to the rows of `users` and `items`, and keeps the users who have no row. Pairs to exclude
/// come with `check`, which receives them as `map_pairs_to_rows` would return them. Their ids must then pass
/// `reject_near_ids`.
[[nodiscard]] UserItems map_user_items(builder::Lines lines, const IdMap& users, const IdMap& items,
                                       const builder::Workspace& space, const CheckPairs& check);
[[nodiscard]] UserItems map_user_items(RawRatings ratings, const IdMap& users, const IdMap& items, ThreadPool& pool,
                                       const CheckPairs& check = {});

/// Returns all pairs of `ratings`, including those whose user or item has no row.
[[nodiscard]] UserItems untrained_pairs(const RawRatings& ratings, const IdMap& users, const IdMap& items,
                                        ThreadPool& pool);

/// Scatters `all.items` from the team's first worker, so that each worker gets the rows of its own users. Rows from
/// index `users` on belong to users that the model does not know, and stay on the first worker. This is a collective.
void scatter_pairs(UserItems& all, RowIndex users, const data::OwnUsers& own);

/// Returns the union of the pairs of two matrices, without values.
[[nodiscard]] CompressedMatrix union_of_pairs(const CompressedRows& before, const CompressedRows& more);
/// Returns the interactions of `all` that are not in `others`. `others` may have fewer rows.
[[nodiscard]] CompressedMatrix without_pairs(const CompressedRows& all, const CompressedRows& others);
/// Returns the pairs of `ratings` that `rules` drop but that count as seen, such as dislikes and returned purchases.
[[nodiscard]] CompressedMatrix rejected_pairs(const RawRatings& ratings, const DataSpec& rules, const IdMap& users,
                                              const IdMap& items, ThreadPool& pool);
/// Adds the pairs of `more`, whose rows are those of the model's users.
inline void add_pairs(UserItems& to, const CompressedRows& more) {
  to.items = union_of_pairs(to.items.view(), more);
}

/// Returns a user's items in ascending order. `row` is the user's row in `users`. If it is `kNoRow`, the user is looked
/// up by `id`.
[[nodiscard]] std::span<const RowIndex> items_of(const UserItems& all, const IdMap& users, RowIndex row,
                                                 std::string_view id);

}  // namespace concerto
