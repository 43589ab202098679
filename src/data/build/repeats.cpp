// Finds and resolves duplicate pairs, one user at a time (see repeats.hpp).
#include "data/build/repeats.hpp"

#include <algorithm>
#include <span>
#include <tuple>

namespace concerto {

namespace {

/// Calls `visit` from several threads with the interactions of each pair, from oldest to newest. Only interactions
/// marked as `Part::kTrain` in `parts` are included.
void for_each_pair(const std::vector<Part>& parts, const RawRatings& raw, ThreadPool& pool, const auto& visit) {
  const auto place = [&raw](EntryIndex i) {
    return std::tuple(raw.items.values[i], raw.times.empty() ? 0 : raw.times[i], i);
  };
  for_each_user(parts, raw, pool, [&](std::span<EntryIndex> own) {
    std::ranges::sort(own, {}, place);
    for (std::size_t first = 0, end = 0; first < own.size(); first = end) {
      while (end < own.size() && raw.items.values[own[end]] == raw.items.values[own[first]]) ++end;
      visit(own.subspan(first, end - first));
    }
  });
}

}  // namespace

std::vector<Part> mark_replaced_entries(const RawRatings& raw, ThreadPool& pool) {
  std::vector<Part> parts(raw.size(), Part::kTrain);
  for_each_pair(parts, raw, pool, [&](std::span<const EntryIndex> pair) {
    for (const EntryIndex i : pair.first(pair.size() - 1)) parts[i] = Part::kDropped;
  });
  return parts;
}

bool has_returns_or_zeros(std::span<const float> values, const DataSpec& options) {
  return options.nets_returns && std::ranges::any_of(values, [&options](float value) {
           return value <= 0.0F && (value == 0.0F || options.accepts(value));
         });
}

EntryIndex subtract_returns(const RawRatings& raw, std::span<float> values, std::vector<Part>& parts,
                            ThreadPool& pool) {
  constexpr float kRounding = 1e-6F;
  const auto before = std::ranges::count(parts, Part::kTrain);
  for_each_pair(parts, raw, pool, [&](std::span<EntryIndex> pair) {
    // Of lines with the same time, the returns come last, so that the order of the lines does not matter.
    if (pair.size() > 1 && !raw.times.empty())
      std::ranges::sort(pair, {}, [&](EntryIndex i) { return std::tuple(raw.times[i], values[i] < 0.0F, i); });
    std::size_t open = 0;  // The purchases with something left move to the front of `pair`.
    float returned = 0.0F;
    float left = 0.0F;
    for (const EntryIndex line : pair) {
      if (values[line] > 0.0F) {
        pair[open++] = line;
      } else {
        parts[line] = Part::kDropped;
        left -= values[line];
        returned = left;
      }
      while (left > 0.0F && open > 0) {
        float& value = values[pair[open - 1]];
        const float taken = std::min(left, value);
        left -= taken;
        value -= taken;
        if (value <= kRounding * returned) parts[pair[--open]] = Part::kDropped;
      }
    }
  });
  return static_cast<EntryIndex>(before - std::ranges::count(parts, Part::kTrain));
}

void forget_overridden_dislikes(const RawRatings& raw, const DataSpec& options, std::vector<Part>& parts,
                                ThreadPool& pool) {
  if (!options.hides_rejected() || std::ranges::count(raw.values, 0.0F) == 0) return;
  for_each_pair(std::vector(raw.size(), Part::kTrain), raw, pool, [&](std::span<const EntryIndex> pair) {
    bool is_overridden = false;
    for (std::size_t k = pair.size(); k-- > 0;) {
      const float value = raw.values[pair[k]];
      if (value == 0.0F && is_overridden) parts[pair[k]] = Part::kForgotten;
      is_overridden = is_overridden || options.overrides_dislike(value);
    }
  });
}

void drop_by_value(std::span<const float> values, const DataSpec& options, std::vector<Part>& parts) {
  const bool shows_events = options.shows_events();
  for (std::size_t i = 0; i < parts.size(); ++i) {
    const float value = values.empty() ? 1.0F : values[i];
    if (parts[i] != Part::kTrain || options.accepts(value)) continue;
    parts[i] = shows_events && EventWeights::is_shown(value) ? Part::kForgotten : Part::kDropped;
  }
}

std::vector<Part> apply_value_rules(RawRatings& raw, const DataSpec& options, ThreadPool& pool) {
  std::vector<Part> parts(raw.size(), Part::kTrain);
  if (options.keeps_newest()) parts = mark_replaced_entries(raw, pool);
  std::ranges::replace(parts, Part::kDropped, Part::kForgotten);
  drop_by_value(raw.values, options, parts);
  forget_overridden_dislikes(raw, options, parts, pool);
  if (has_returns_or_zeros(raw.values, options)) subtract_returns(raw, raw.values, parts, pool);
  return parts;
}

EntryIndex keep_newest(RawRatings& raw, ThreadPool& pool) {
  const std::vector<Part> parts = mark_replaced_entries(raw, pool);
  keep_training_part(raw, parts);
  return parts.size() - raw.size();
}

}  // namespace concerto
