// Looks at values once they are in rows (see value_checks.hpp).
#include "setup/data/value_checks.hpp"

#include <algorithm>
#include <functional>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/train/trainer.hpp"

namespace concerto {

void log_equal_values(std::span<const float> values, const ReadingRules& rules, const Log& log) {
  const bool is_weighted = rules.is_implicit && rules.need_values;  // with model.alpha equal values have a meaning
  if (values.size() < 2 || (rules.is_implicit && !is_weighted)) return;
  if (std::ranges::adjacent_find(values, std::ranges::not_equal_to()) != values.end()) return;
  if (is_weighted) {
    log.info(fmt::format("all interactions have the weight {:g}, so the weights carry no information", values.front()));
    return;
  }
  log.warn(
      fmt::format("all ratings are {:g}, so there is nothing to learn from them; for implicit feedback such as clicks, "
                  "set model.objective = \"implicit\" (or use `concerto prepare --implicit`)",
                  values.front()));
}

void log_large_values(std::span<const float> values, const ReadingRules& rules, const Log& log) {
  constexpr float kLargeValue = 1e6F;  // ratings and counts are below; ids and times are not
  const auto is_large = [](float value) { return value > kLargeValue; };
  if (rules.is_implicit || std::ranges::count_if(values, is_large) == 0) return;  // counting is vector code
  const float largest = std::ranges::max(values);
  log.warn(
      fmt::format("the largest rating is {:g}, which looks like a timestamp or an id; select another column with "
                  "data.columns, or set model.objective = \"implicit\" if the values are counts",
                  largest));
}

void log_not_positive(EntryIndex count, const std::string& file, const Log& log) {
  if (count == 0) return;
  log.warn(
      fmt::format("{}: {} interactions have a value of 0 or less but still count as positive feedback; set "
                  "data.min_value = 1 (--min-value 1) to drop values below 1",
                  file, count));
}

void log_dislikes(EntryIndex count, const std::string& name, const Log& log) {
  if (count == 0) return;
  log.warn(fmt::format(
      "{} interactions in the {} set have a value of 0 or less, but ranking metrics count them as hits", count, name));
}

EntryIndex count_not_positive(const CompressedRows& entries) {
  return static_cast<EntryIndex>(std::ranges::count_if(entries.values, [](float value) { return value <= 0.0F; }));
}

void require_weights(const CompressedRows& entries, const Objective& objective, const std::string& file) {
  const auto bad = std::ranges::find_if_not(entries.values, [&](float value) { return has_meaning(value, objective); });
  if (bad == entries.values.end()) return;
  throw Error(ErrorCode::kBadInput,
              fmt::format("an interaction has the negative weight {:g}, which this model does not support; use "
                          "--min-value 0 to drop such interactions",
                          *bad),
              file);
}

}  // namespace concerto
