// What the name of a column says about its role.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

namespace concerto::data {

enum class ColumnRole : std::uint8_t { kUser, kItem, kValue, kTime };

/// The standard names of a role, as `name_key` writes them. If a table has several, the earliest counts.
[[nodiscard]] std::span<const std::string_view> known_names(ColumnRole role);
[[nodiscard]] bool is_known_name(std::string_view name, ColumnRole role);

/// The form in which names are compared. "User-ID" and "user_id:token" both become "userid".
[[nodiscard]] std::string name_key(std::string_view name);

/// Whether a name ends with a type, as in "user_id:token".
[[nodiscard]] bool has_type_suffix(std::string_view name);

/// Whether `word` is one of `words`, which are separated by spaces.
[[nodiscard]] bool is_word_of(std::string_view word, std::string_view words);
/// Whether a name such as "OrderDate" or "order_date" contains one of `words`.
[[nodiscard]] bool has_word_of(std::string_view name, std::string_view words);

/// The scores of standard names are at least this high.
inline constexpr int kKnownName = 1000;
/// The same for names whose words leave little doubt, such as "CustomerKey" and "transaction_date".
inline constexpr int kClearName = 200;
/// The score of a name that is only the noun of its role and a word such as "key".
inline constexpr int kPlainIdName = kClearName + 40;

/// Returns how strongly a name speaks for a role. The score is 0 if it says nothing, and negative if it rules the role
/// out, as "birth_date" does for the time.
[[nodiscard]] int name_score(std::string_view name, ColumnRole role);
/// The same for the orders or baskets of a shop.
[[nodiscard]] int basket_name_score(std::string_view name);

}  // namespace concerto::data
