// Filters and caps on the columns of a catalog, and their text syntax.
#pragma once

#include <compare>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace concerto {

/// One end of a range of numbers or dates.
struct ItemBound {
  std::string value;
  bool is_upper = false;
  bool is_inclusive = false;
  auto operator<=>(const ItemBound&) const = default;
};

/// What one column of an item must satisfy.
struct ItemCondition {
  std::string column;
  std::optional<std::vector<std::string>> any_of{};
  std::vector<std::string> none_of{};
  std::vector<ItemBound> bounds{};
  auto operator<=>(const ItemCondition&) const = default;
};

/// An item passes if it satisfies all conditions and limits.
struct ItemFilter {
  std::vector<ItemCondition> conditions{};
  std::uint32_t min_count = 1;  ///< The minimum number of training interactions.

  /// Adds a condition. `comparison` is =, !=, <, <=, > or >=. The values of = in one column are alternatives, also
  /// across calls. Throws Error{kBadInput} for any other comparison, and for a bound without exactly one value.
  void add(std::string_view column, std::string_view comparison, std::span<const std::string> values);

  [[nodiscard]] bool empty() const noexcept { return conditions.empty() && min_count <= 1; }
  [[nodiscard]] std::size_t value_count() const noexcept;
  /// Estimates the heap memory of the filter.
  [[nodiscard]] std::uint64_t bytes() const noexcept;
  auto operator<=>(const ItemFilter&) const = default;
};

/// Limits a list to `most` items with the same value in `column`.
struct ItemCap {
  std::string column;
  std::uint32_t most = 0;
};

/// Parses texts such as genre=Horror, brand!=Acme and price<20.
[[nodiscard]] ItemFilter parse_filter(std::span<const std::string> texts);
/// Parses texts of the form COLUMN=NUMBER.
[[nodiscard]] std::vector<ItemCap> parse_caps(std::span<const std::string> texts);

}  // namespace concerto
