// Converts stored events to interactions, and adds them to training data (see interactions.hpp).
#include "events/interactions.hpp"

#include <algorithm>
#include <cmath>
#include <unordered_set>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "events/archive.hpp"
#include "table/text/ids.hpp"
#include "table/text/time_scale.hpp"
#include "table/text/times.hpp"

namespace concerto {
namespace {

/// Makes a column of labels from ids in any order.
class LabelColumnBuilder {
 public:
  void add(std::string id) { values_.push_back(numbers_.try_emplace(std::move(id), numbers_.size()).first->second); }

  [[nodiscard]] IdColumn column() && {
    IdColumn column{std::move(values_), true, {}, std::nullopt};
    std::vector<std::uint32_t> places(numbers_.size());
    for (const auto& [id, number] : numbers_) {
      places[number] = static_cast<std::uint32_t>(column.labels.size());
      column.labels.push_back(id);
    }
    for (std::uint32_t& value : column.values) value = places[value];
    return column;
  }

 private:
  std::map<std::string, std::uint32_t> numbers_;
  std::vector<std::uint32_t> values_;
};

void drop_erased_users(RawRatings& data, const std::map<std::string, Erasure>& erasures) {
  std::unordered_set<std::uint32_t> erased;
  for (const auto& [user, erasure] : erasures) {
    if (const auto value = value_in_column(data.users, user)) erased.insert(*value);
  }
  if (erased.empty()) return;
  std::vector<bool> is_erased(data.size());
  for (std::size_t k = 0; k < data.size(); ++k) is_erased[k] = erased.contains(data.users.values[k]);
  const auto drop = [](auto& values, const auto& is_dropped) {
    std::size_t kept = 0;
    for (std::size_t k = 0; k < values.size(); ++k) {
      if (!is_dropped(k)) std::swap(values[kept++], values[k]);
    }
    values.resize(kept);
  };
  const auto is_of_erased = [&](std::size_t k) { return is_erased[k]; };
  drop(data.users.values, is_of_erased);
  drop(data.items.values, is_of_erased);
  drop(data.values, is_of_erased);
  drop(data.times, is_of_erased);
  if (!data.users.is_label) return;
  std::vector<std::uint32_t> places{0};
  for (std::uint32_t k = 0; k < data.users.labels.size(); ++k)
    places.push_back(places.back() + (erased.contains(k) ? 0 : 1));
  for (std::uint32_t& value : data.users.values) value = places[value];
  drop(data.users.labels, [&](std::size_t k) { return places[k] == places[k + 1]; });
}

void warn_of_capped(std::int64_t events, const std::string& store, const Log& log) {
  if (events > 0)
    log.warn(fmt::format("{}: the values of {} events lie far outside the others, so they are capped", store, events));
}

}  // namespace

std::optional<std::uint32_t> value_in_column(const IdColumn& column, const std::string& id) {
  if (column.is_label) {
    return data::find_spelling(id, [&column](std::string_view label) -> std::optional<RowIndex> {
      const auto found = std::ranges::lower_bound(column.labels, label);
      if (found == column.labels.end() || *found != label) return std::nullopt;
      return static_cast<RowIndex>(found - column.labels.begin());
    });
  }
  if (has_leading_zero(id)) return std::nullopt;
  const std::uint64_t value = data::number_of_id(id).value_or(EventStore::kEnd) - column.first_index.value_or(0);
  return value < kNoRow ? std::optional(static_cast<std::uint32_t>(value)) : std::nullopt;
}

RowIndex match_id_representation(const IdColumn& known, RowIndex shape, IdColumn& added) {
  // Respell each added id as in `known`. Servers store ids as the model spells them, which may differ from the data.
  if (known.is_label) {
    std::vector<std::string> names = added.labels;
    for (std::string& id : names) {
      if (const auto value = value_in_column(known, id)) id = known.labels[*value];
    }
    data::rename_labels(added, std::move(names));
    return 0;
  }
  std::vector<std::uint32_t> numbers;
  for (const std::string& id : added.labels) {
    const std::optional<std::uint32_t> number = value_in_column(known, id);
    if (!number) return 0;
    numbers.push_back(*number);
  }
  for (std::uint32_t& value : added.values) value = numbers[value];
  added = {std::move(added.values), false, {}, known.first_index};
  return std::ranges::max(numbers) < shape ? shape : 0;
}

TimeConversion align_times(std::span<const std::int64_t> times, std::vector<std::int64_t>& microseconds) {
  const data::TimeScale scale(times);
  if (!scale.has_dates())
    throw Error(ErrorCode::kBadInput,
                "day numbers cannot be compared with the times of stored events; write dates or Unix times",
                "data.columns.time");
  const std::int64_t latest = std::max<std::int64_t>(std::ranges::max(times), 1);
  const std::int64_t unit =
      scale.is_unix_time() ? std::max<std::int64_t>(data::number_to_ticks(latest) / latest, 1) : data::kTicksPerSecond;
  for (std::int64_t& time : microseconds) time /= unit;
  if (scale.is_unix_time()) return {};
  return [scale](std::span<std::int64_t> some) {
    for (std::int64_t& time : some) time = data::is_missing_time(time) ? time : std::llround(scale.seconds(time));
  };
}

EventValues::EventValues(const DatasetOptions& rules, bool needs_ratings, IntegerIds integer_ids, float limit)
    : listed_(rules.events),
      weights_(rules.events),
      needs_ratings_(needs_ratings),
      integer_ids_(integer_ids),
      limit_(limit),
      default_value_(static_cast<float>(rules.accepts(1.0F)      ? 1.0
                                        : rules.is_too_low(1.0F) ? *rules.min_value
                                                                 : *rules.max_value)) {}

std::string EventValues::why_unusable(const StoredEvent& event) const {
  if (weights_.empty() || event.type.empty())
    return needs_ratings_ && !event.value ? "a rating model needs a value" : "";
  return weights_.weight_of(event.type)
             ? ""
             : fmt::format(R"(the model has no weight for the type "{}", only for {})", event.type, listed_);
}

std::string EventValues::why_not_trainable(const StoredEvent& event) const {
  const auto is_integer = [](const std::string& id) { return data::whole_number(id) == id && !has_leading_zero(id); };
  if (integer_ids_.users && !is_integer(event.user)) return "the model's user ids are integers";
  if (integer_ids_.items && !is_integer(event.item)) return "the model's item ids are integers";
  return why_unusable(event);
}

bool EventValues::is_beyond_limit(const StoredEvent& event) const {
  return (weights_.empty() || event.type.empty()) && std::fabs(event.value.value_or(0.0F)) > limit_;
}

std::optional<float> EventValues::value_of(const StoredEvent& event) const {
  if (weights_.empty() || event.type.empty()) {
    if (!event.value) return needs_ratings_ ? std::nullopt : std::optional(default_value_);
    const float value = std::clamp(*event.value, -limit_, limit_);
    return weights_.shows_some() ? EventWeights::marked(value, false) : value;
  }
  const std::optional<float> weight = weights_.weight_of(event.type);
  return weight == EventWeights::kSkip ? std::nullopt : weight;
}

StoredInteractions read_interactions(EventStore& store, const EventCursor& known, EventPosition last,
                                     const EventValues& values, const Log& log, const std::string& archive,
                                     EventStore::Merges merges) {
  StoredInteractions stored;
  RawRatings& raw = stored.interactions;
  LabelColumnBuilder users;
  LabelColumnBuilder items;
  std::string first_obstacle;
  std::int64_t capped = 0;
  const auto add = [&](StoredEvent event) {
    ++stored.events;
    if (std::string obstacle = values.why_not_trainable(event); !obstacle.empty()) {
      if (stored.unusable++ == 0) first_obstacle = std::move(obstacle);
    } else if (const std::optional<float> value = values.value_of(event)) {
      capped += values.is_beyond_limit(event) ? 1 : 0;
      users.add(std::move(event.user));
      items.add(std::move(event.item));
      raw.values.push_back(*value);
      raw.times.push_back(event.time);
    }
  };
  const EventState before = store.bounds(known);
  if (known.position == 0 || before.common < before.pruned) {
    const Archive pruned(store, archive);
    pruned.read(known, last, add);
    if (pruned.directory.empty() && before.pruned > 0)
      log.warn(store.address() + ": older events were pruned; if they were archived, set data.event_archive");
  }
  stored.state = store.read(known, last, add, merges);
  if (stored.state.pruned != before.pruned) return read_interactions(store, known, last, values, log, archive, merges);
  warn_of_capped(capped, store.address(), log);
  if (stored.unusable > 0)
    log.warn(
        fmt::format("{}: skipped {} events that cannot be used, the first because {}; they stay in the store for a "
                    "training run with other settings",
                    store.address(), stored.unusable, first_obstacle));
  // Ignore erasures after `last`, so that a resumed run gets the same data. Servers and the next update apply them.
  std::erase_if(stored.state.erasures, [last](const auto& one) { return one.second.position > last; });
  raw.users = std::move(users).column();
  raw.items = std::move(items).column();
  raw.lines = raw.size();
  log.info(fmt::format("{}: read {} events; {} users have been erased or merged", store.address(), raw.size(),
                       stored.state.erasures.size()));

  return stored;
}

float max_value_magnitude(float lowest, float highest, bool are_ratings) {
  constexpr float kLargestFactor = 1000.0F;
  const float largest = std::max({std::fabs(lowest), std::fabs(highest), 1.0F});
  return are_ratings && highest > lowest ? largest + highest - lowest : kLargestFactor * largest;
}

decltype(StoredInteractions::cap) make_value_capper(bool are_ratings, const std::string& store, const Log& log) {
  return [=](std::span<float> values, float lowest, float highest) {
    const float limit = max_value_magnitude(lowest, highest, are_ratings);
    warn_of_capped(std::ranges::count_if(values, [limit](float value) { return std::fabs(value) > limit; }), store,
                   log);
    for (float& value : values) value = std::clamp(value, -limit, limit);
  };
}

void add_interactions(RawRatings& data, StoredInteractions stored) {
  RawRatings& added = stored.interactions;
  drop_erased_users(data, stored.state.erasures);
  if (added.size() == 0) return;
  if (data.size() == 0) {
    data = std::move(added);
    return;
  }
  if (stored.cap) {
    const auto [lowest, highest] = data.values.empty() ? std::ranges::minmax({1.0F}) : std::ranges::minmax(data.values);
    stored.cap(added.values, lowest, highest);
  }
  data.shape_users = match_id_representation(data.users, data.shape_users, added.users);
  data.shape_items = match_id_representation(data.items, data.shape_items, added.items);
  if (const auto convert = data.times.empty() ? nullptr : align_times(data.times, added.times)) convert(data.times);
  if (data.values.empty() && std::ranges::count(added.values, 1.0F) < std::ssize(added.values))
    data.values.assign(data.size(), 1.0F);
  append(data, std::move(added));
  data.first_never_held_out = RawRatings().first_never_held_out;
}

StoredInteractions read_erasures(const std::string& address) {
  return {{}, address.empty() ? EventState() : EventStore(address).read({}, 0, {})};
}

}  // namespace concerto
