// Infers the role of a column from its name.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "table/text/text_fields.hpp"

namespace concerto::data {

enum class ColumnRole : std::uint8_t { kUser, kItem, kValue, kTime };

/// Returns the standard column names for a role, normalized by `name_key`. If a table has several of them, the earliest
/// in this list wins.
[[nodiscard]] std::span<const std::string_view> known_names(ColumnRole role);
[[nodiscard]] bool is_known_name(std::string_view name, ColumnRole role);

/// Whether the name of a value column means ratings, or else counts, as "quantity" and "plays" do.
[[nodiscard]] bool is_name_of_ratings(std::string_view name);
[[nodiscard]] bool is_name_of_counts(std::string_view name);

/// Returns the normalized form in which names are compared. "User-ID" and "user_id:token" both become "userid".
[[nodiscard]] std::string name_key(std::string_view name);

/// Whether a name ends with a type, as in "user_id:token".
[[nodiscard]] bool has_type_suffix(std::string_view name);

/// Whether `word` is one of `words`, which are separated by spaces.
[[nodiscard]] bool is_in_word_list(std::string_view word, std::string_view words);
/// Whether a name such as "OrderDate" or "order_date" contains one of `words`.
[[nodiscard]] bool has_listed_word(std::string_view name, std::string_view words);

/// The minimum `name_score` of a standard name.
inline constexpr int kKnownNameScore = 1000;
/// The minimum `name_score` of a name whose words leave little doubt, such as "CustomerKey" or "transaction_date".
inline constexpr int kClearNameScore = 200;
/// The `name_score` of a non-standard name that consists only of a typical noun for its role and a word such as "key".
inline constexpr int kPlainIdNameScore = kClearNameScore + 40;

/// Returns how strongly a name suggests a role. The score is 0 if the name gives no hint, and negative if it rules the
/// role out, as "birth_date" does for the time.
[[nodiscard]] int name_score(std::string_view name, ColumnRole role);
/// Returns how strongly a name suggests a column of order or basket ids, on the scale of `name_score`.
[[nodiscard]] int basket_name_score(std::string_view name);
/// Scores the name of a list column for `role`. Some names, such as "basket", mean items only for a list column.
[[nodiscard]] int list_name_score(std::string_view name, ColumnRole role);

/// Returns the last part of a nested name, such as "sku" for "order.sku".
[[nodiscard]] std::string_view innermost_name(std::string_view name);

/// Returns whether `setting` selects the column called `name` by its name, and not by a number.
[[nodiscard]] bool is_selected_name(std::string_view name, std::string_view setting);

/// Returns whether `fields` include a clear name of a user column and of an item column, and no number.
[[nodiscard]] bool has_user_and_item_names(const Fields& fields);

}  // namespace concerto::data
