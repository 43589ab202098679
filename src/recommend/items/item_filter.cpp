// Parses filters and caps (see item_filter.hpp).
#include "recommend/items/item_filter.hpp"

#include <algorithm>

#include "concerto/base/error.hpp"

#include "base/codec/decimal.hpp"
#include "data/features/cells.hpp"
#include "data/features/words.hpp"

namespace concerto {
namespace {

void for_each_value(const ItemFilter& filter, const auto& visit) {
  for (const ItemCondition& condition : filter.conditions) {
    if (condition.any_of) std::ranges::for_each(*condition.any_of, visit);
    std::ranges::for_each(condition.none_of, visit);
    std::ranges::for_each(condition.bounds, visit, &ItemBound::value);
  }
}

}  // namespace

void ItemFilter::add(std::string_view column, std::string_view comparison, std::span<const std::string> values) {
  const std::string name = caseless_token(column);
  auto condition = std::ranges::find(conditions, name, &ItemCondition::column);
  if (condition == conditions.end()) condition = conditions.insert(condition, {name});
  if (comparison == "=" || comparison == "!=") {
    if (comparison == "=" && !condition->any_of) condition->any_of.emplace();
    std::ranges::copy(values, std::back_inserter(comparison == "=" ? *condition->any_of : condition->none_of));
  } else if (comparison != "<" && comparison != "<=" && comparison != ">" && comparison != ">=") {
    throw Error(ErrorCode::kBadInput, "a comparison must be =, !=, <, <=, > or >=, not " + quoted_name(comparison),
                "where");
  } else if (values.size() != 1) {
    throw Error(ErrorCode::kBadInput, "a bound of the column " + quoted_name(column) + " must be one value", "where");
  } else {
    condition->bounds.push_back({values.front(), comparison.starts_with('<'), comparison.ends_with('=')});
  }
}

std::size_t ItemFilter::value_count() const noexcept {
  std::size_t count = 0;
  for_each_value(*this, [&count](const std::string&) { ++count; });
  return count;
}

std::uint64_t ItemFilter::bytes() const noexcept {
  std::uint64_t sum = conditions.size() * sizeof(ItemCondition);
  for_each_value(*this, [&sum](const std::string& value) { sum += sizeof(ItemBound) + value.size(); });
  return sum;
}

ItemFilter parse_filter(std::span<const std::string> texts) {
  ItemFilter filter;
  for (const std::string_view text : texts) {
    // Look for an equals sign first, because a column name or a category path may contain ">".
    const std::size_t last = text.contains('=') ? text.find('=') : text.find_first_of("<>");
    const bool is_found = last != 0 && last != std::string_view::npos;
    const bool has_two_signs = is_found && text[last] == '=' && text.find_first_of("!<>", last - 1) == last - 1;
    const std::size_t first = has_two_signs ? last - 1 : last;
    if (!is_found || first == 0) {
      throw Error(ErrorCode::kBadInput,
                  "must be COLUMN=VALUE or a comparison, such as genre=Horror, brand!=Acme or price<20, not " +
                      quoted_name(text),
                  "where");
    }
    const std::string value(text.substr(last + 1));
    filter.add(text.substr(0, first), text.substr(first, last + 1 - first), {&value, 1});
  }
  return filter;
}

std::vector<ItemCap> parse_caps(std::span<const std::string> texts) {
  std::vector<ItemCap> caps;
  for (const std::string_view text : texts) {
    const std::size_t equals = text.rfind('=');
    const std::string_view digits = equals == std::string_view::npos ? "" : text.substr(equals + 1);
    caps.push_back({std::string(text.substr(0, equals)), parse_exactly<std::uint32_t>(digits).value_or(0)});
    if (caps.back().most == 0)
      throw Error(ErrorCode::kBadInput,
                  "must be a column and a positive integer, such as brand=2, not " + quoted_name(text), "cap");
  }
  return caps;
}

}  // namespace concerto
