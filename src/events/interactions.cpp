// Converts stored events to interactions, and adds them to training data (see interactions.hpp).
#include "events/interactions.hpp"

#include <algorithm>
#include <cmath>
#include <set>
#include <unordered_set>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "data/build/lines.hpp"
#include "data/build/split.hpp"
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

/// Returns the value that encodes `id` in `column`, or nothing if the column cannot represent this id.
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

/// Converts the ids in `added` to the representation of `known`, so that integer ids stay integers if all new ids are
/// integers. `shape` is the number of ids that the data file declares. Returns `shape` if it still covers all ids, and
/// otherwise 0.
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

/// Converts the event times in `microseconds` to the unit of the times of `entries`, which may have to change too.
void align_times(builder::EntryColumns& entries, std::vector<std::int64_t>& microseconds, const data::Team& team) {
  const std::vector<std::int64_t> times = builder::times_of(entries, team).sample();
  if (times.empty()) return;
  const data::TimeScale scale(times);
  if (!scale.has_dates())
    throw Error(ErrorCode::kBadInput,
                "day numbers cannot be compared with the times of stored events; write dates or Unix times",
                "data.columns.time");
  const std::int64_t latest = std::max<std::int64_t>(std::ranges::max(times), 1);
  const std::int64_t unit =
      scale.is_unix_time() ? std::max<std::int64_t>(data::number_to_ticks(latest) / latest, 1) : data::kTicksPerSecond;
  for (std::int64_t& time : microseconds) time /= unit;
  if (scale.is_unix_time()) return;
  entries.times.rewrite([&scale](std::span<std::int64_t> some) {
    for (std::int64_t& time : some) time = data::is_missing_time(time) ? time : std::llround(scale.seconds(time));
  });
}

/// Returns an id column without values, whose labels are `ids` in the form in which `file` writes them. The file's
/// string ids are divided among the workers, so this asks their owners.
IdColumn known_spellings(const builder::Lines& file, Side side, const std::vector<std::string>& ids) {
  IdColumn known = file.column(side);
  if (!known.is_label) return known;
  std::set<std::string> distinct;
  for (const std::string& id : ids) {
    (void)data::find_spelling(id, [&distinct](std::string_view spelling) -> std::optional<RowIndex> {
      distinct.emplace(spelling);
      return std::nullopt;
    });
  }
  const std::vector spellings(distinct.begin(), distinct.end());
  const std::vector<std::uint32_t> numbers = file.find_labels(side, spellings);
  for (std::size_t k = 0; k < spellings.size(); ++k) {
    if (numbers[k] != kNoRow) known.labels.push_back(spellings[k]);
  }
  return known;
}

/// Removes the lines of erased users. If the ids are strings, returns the sorted ids of these users as the file spells
/// them.
std::vector<std::string> drop_erased_lines(builder::Lines& file, const EventState& state,
                                           const builder::Workspace& space) {
  data::Message message;
  for (const auto& [user, erasure] : state.erasures) append_fields(message, user);
  message = space.team().gather(message).front();
  std::vector<std::string> ids;
  for (RecordDecoder reader(message); !reader.is_at_end();) reader.read_trusted(ids.emplace_back());

  const IdColumn known = known_spellings(file, Side::kUsers, ids);
  const std::vector<std::uint32_t> numbers = file.find_labels(Side::kUsers, known.labels);
  std::vector<std::string> labels;
  std::unordered_set<std::uint32_t> erased;
  for (const std::string& id : ids) {
    const std::optional<std::uint32_t> value = value_in_column(known, id);
    if (value && known.is_label) labels.push_back(known.labels[*value]);
    if (value) erased.insert(known.is_label ? numbers[*value] : *value);
  }
  std::ranges::sort(labels);
  if (erased.empty()) return labels;
  builder::EntryColumns all = std::exchange(file.entries, builder::EntryColumns(space));
  space.for_each_batch(all.size, [&](EntryIndex begin, EntryIndex end) {
    RawRatings lines = builder::as_ratings(all.take(begin, end));
    std::vector<Part> parts(lines.size());
    std::ranges::transform(lines.users.values, parts.begin(), [&erased](std::uint32_t user) {
      return erased.contains(user) ? Part::kDropped : Part::kTrain;
    });
    keep_training_part(lines, parts);
    file.entries.append(builder::take_triples(lines));
  });
  return labels;
}

void warn_of_capped(std::int64_t events, const std::string& store, const Log& log) {
  if (events > 0)
    log.warn(fmt::format("{}: the values of {} events lie far outside the others, so they are capped", store, events));
}

}  // namespace

EventValues::EventValues(const DataSpec& rules, bool needs_ratings, IntegerIds integer_ids, float limit)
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

void add_interactions(builder::Lines& file, StoredInteractions stored, builder::Workspace& space) {
  const data::Team& team = space.team();
  const std::vector<std::string> erased = drop_erased_lines(file, stored.state, space);
  RawRatings& added = stored.interactions;
  builder::EntryColumns& entries = file.entries;
  if (!team.any(added.size() > 0)) return;
  if (team.size() == 1 && entries.size == 0) {
    file = {std::move(added), space};
    return;
  }
  IdColumn users = known_spellings(file, Side::kUsers, added.users.labels);
  std::erase_if(users.labels, [&erased](const std::string& id) { return std::ranges::binary_search(erased, id); });
  const IdColumn items = known_spellings(file, Side::kItems, added.items.labels);
  RawRatings& about = file.metadata;
  about.shape_users = team.max(team.index() == 0 ? match_id_representation(users, about.shape_users, added.users) : 0);
  about.shape_items = team.max(team.index() == 0 ? match_id_representation(items, about.shape_items, added.items) : 0);
  align_times(entries, added.times, team);

  const bool has_values = team.any(entries.values.exists());
  float lowest = has_values ? std::numeric_limits<float>::max() : 1.0F;
  float highest = has_values ? -lowest : 1.0F;
  entries.values.for_each([&](std::span<const float> values) {
    const auto [low, high] = std::ranges::minmax(values);
    lowest = std::min(lowest, low);
    highest = std::max(highest, high);
  });
  lowest = team.min(lowest);
  highest = team.max(highest);
  if (stored.cap) stored.cap(added.values, lowest, highest);
  if (!has_values && team.any(std::ranges::count(added.values, 1.0F) < std::ssize(added.values))) {
    space.for_each_batch(entries.size, [&](EntryIndex begin, EntryIndex end) {
      entries.values.put(begin, std::vector(end - begin, 1.0F));
    });
  }
  builder::append_lines(file, builder::lines_of_first_worker(std::move(added), space), space);
  about.first_never_held_out = RawRatings().first_never_held_out;
}

void add_interactions(RawRatings& data, StoredInteractions stored) {
  const bool erases = !stored.state.erasures.empty();
  if (!erases && stored.interactions.size() == 0) return;
  ThreadPool pool(1);
  builder::Workspace space(pool);
  builder::Lines file(std::move(data), space);
  add_interactions(file, std::move(stored), space);
  data = std::move(file).release();
  if (erases) drop_unused_labels(data, pool);
}

StoredInteractions read_erasures(const std::string& address) {
  return {{}, address.empty() ? EventState() : EventStore(address).read({}, 0, {})};
}

}  // namespace concerto
