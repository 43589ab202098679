// Sets of items by user: what users have seen, and what is excluded from their recommendations.
#pragma once

#include <functional>
#include <span>
#include <string>
#include <string_view>

#include "concerto/base/thread_pool.hpp"
#include "concerto/data/dataset.hpp"
#include "concerto/model/model.hpp"

#include "data/owners/own_users.hpp"

namespace concerto {

/// Puts the pairs of `ratings` into the rows of two id maps, whatever their values. `ratings` must not be empty.
[[nodiscard]] HeldOut pairs_in_rows(const RawRatings& ratings, const IdMap& users, const IdMap& items,
                                    ThreadPool& pool);

/// Makes an id map of the ids in a column, except those that `is_left_out`.
[[nodiscard]] IdMap ids_of(const IdColumn& column, const std::function<bool(const std::string&)>& is_left_out = {});

/// Completes `pairs`, the result of pairs_in_rows, with the users of `ratings` who have no row in `users`.
[[nodiscard]] UserItems with_other_users(HeldOut pairs, const RawRatings& ratings, const IdMap& users,
                                         const IdMap& items, ThreadPool& pool);

/// Returns all pairs of `ratings`, including those whose user or item has no row.
[[nodiscard]] UserItems untrained_pairs(const RawRatings& ratings, const IdMap& users, const IdMap& items,
                                        ThreadPool& pool);

/// Gives each member the rows of its own users in `all.items`, which only the first member has so far. The rows after
/// the first `users` stay there.
void deal_pairs(UserItems& all, RowIndex users, const data::OwnUsers& own);

/// Appends the rows of `to.other_users` to those of the model's users.
void append_other_rows(UserItems& to, const CompressedRows& others);

/// Returns the pairs of both matrices, without values.
[[nodiscard]] CompressedMatrix union_of_pairs(const CompressedRows& before, const CompressedRows& more);
/// Returns the entries of `all` that are not among `others`, which may have fewer rows.
[[nodiscard]] CompressedMatrix without_pairs(const CompressedRows& all, const CompressedRows& others);
/// Returns the pairs of `ratings` that `rules` drop but that count as seen, such as dislikes and returns.
[[nodiscard]] CompressedMatrix rejected_pairs(const RawRatings& ratings, const DatasetOptions& rules,
                                              const IdMap& users, const IdMap& items, ThreadPool& pool);
/// Adds pairs that are in the rows of the model's users.
inline void add_pairs(UserItems& to, const CompressedRows& more) {
  to.items = union_of_pairs(to.items.view(), more);
}

/// Returns the ascending items of the user with this row in `users`. If `row` is kNoRow, `id` identifies the user.
[[nodiscard]] std::span<const RowIndex> items_of(const UserItems& all, const IdMap& users, RowIndex row,
                                                 std::string_view id);

}  // namespace concerto
