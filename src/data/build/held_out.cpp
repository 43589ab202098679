// Held-out entries: those whose user and item training knows become a matrix, the others a list.
#include "data/build/held_out.hpp"

#include <algorithm>
#include <numeric>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "data/build/repeats.hpp"
#include "data/build/split.hpp"
#include "data/times/age_weights.hpp"
#include "data/times/visits.hpp"

namespace concerto {
namespace {

/// Merges unknown entries of equal (user, item) in the file's ids, so that a repeated one counts like a known one.
/// Returns them in ascending order of those ids.
[[nodiscard]] std::vector<UnknownEntry> merge_unknown(const HeldOutSource& source, std::vector<EntryIndex> positions,
                                                      const MergeRule& rule, std::vector<NamedEntry>& named) {
  const auto key = [&](EntryIndex i) { return std::pair(source.users[i], source.items[i]); };
  std::ranges::sort(positions, [&](EntryIndex a, EntryIndex b) { return key(a) != key(b) ? key(a) < key(b) : a < b; });
  std::vector<UnknownEntry> merged;
  for (std::size_t k = 0; k < positions.size(); ++k) {
    const EntryIndex i = positions[k];
    const float value = source.values.empty() ? 1.0F : source.values[i];
    const bool repeats = k > 0 && key(i) == key(positions[k - 1]);
    if (repeats && rule.duplicates == Duplicates::kError) {
      throw Error(ErrorCode::kBadInput,
                  fmt::format("user {}, item {} occurs more than once", source.id_text(Side::kUsers, source.users[i]),
                              source.id_text(Side::kItems, source.items[i])),
                  "data.duplicates");
    }
    if (!repeats || rule.duplicates == Duplicates::kKeep) {
      merged.push_back({source.user_rows->row(source.users[i]), source.item_rows->row(source.items[i]), value});
      if (source.names_unknown)
        named.push_back({source.id_text(Side::kUsers, source.users[i]), source.id_text(Side::kItems, source.items[i])});
    } else if (rule.use_values) {
      merged.back().value = rule.duplicates == Duplicates::kSum ? merged.back().value + value : value;
    }
  }
  for (std::size_t k = 0; k < named.size(); ++k) named[k].value = merged[k].value;
  return merged;
}

/// Counts the unknown users among the entries at `positions`, and notes their visits if there are times.
void note_unknown_users(const HeldOutSource& source, std::vector<EntryIndex> positions, HeldOut& result) {
  std::erase_if(positions, [&](EntryIndex i) { return source.user_rows->row(source.users[i]) != kNoRow; });
  std::ranges::stable_sort(positions, {}, [&](EntryIndex i) { return source.users[i]; });
  std::vector<data::VisitEvent> events;
  for (std::size_t k = 0; k < positions.size(); ++k) {
    const EntryIndex i = positions[k];
    const std::uint32_t user = source.users[i];
    if (!source.times.empty())
      events.push_back({source.times[i], source.items[i], source.item_rows->row(source.items[i]),
                        source.values.empty() ? 1.0F : source.values[i]});
    if (k + 1 < positions.size() && source.users[positions[k + 1]] == user) continue;
    ++result.unknown_users;
    if (events.size() > 1)
      data::add_visit(source.user_hashes != nullptr ? (*source.user_hashes)(user)
                                                    : data::hash_of_id(source.id_text(Side::kUsers, user)),
                      events, result.visits);
    events.clear();
  }
  data::keep_sample_of_visits(result.visits);
}

[[nodiscard]] std::vector<RowIndex> rows_of_labels(const std::vector<std::string>& labels, const IdMap& map) {
  std::vector<RowIndex> rows;
  rows.reserve(labels.size());
  RowIndex next = 0;  // Both lists ascend, so a label is often the one after the last match.
  const bool walks = map.kind() == IdKind::kLabel && labels.size() > map.size() / 4;
  for (const std::string& label : labels) {
    int order = -1;
    while (walks && next < map.size() && (order = map.text_at(next).compare(label)) < 0) ++next;
    rows.push_back(order == 0 ? map.row_order()[next++] : map.find(label).value_or(kNoRow));
  }
  return rows;
}

}  // namespace

RowLookup look_up(const IdColumn& column, const IdMap& map, ThreadPool& pool) {
  RowLookup lookup;
  if (column.is_label) {
    lookup.ranks = IdRanks::all_below(static_cast<RowIndex>(column.labels.size()));
    lookup.rows = rows_of_labels(column.labels, map);
    return lookup;
  }
  const std::uint64_t first = column.first_index_in(map).value_or(0);
  lookup.ranks = IdRanks::of(column.values, pool);
  for (const std::uint32_t id : lookup.ranks.ids()) lookup.rows.push_back(map.find(id + first).value_or(kNoRow));
  return lookup;
}

IdMatch match_of(const RowLookup& lookup, const IdMap& map) {
  const auto is_unknown = [&map](RowIndex row) { return row == kNoRow || !map.is_used(row); };
  return {lookup.rows.size(), static_cast<std::uint64_t>(std::ranges::count_if(lookup.rows, is_unknown))};
}

void sort_distinct_pairs(RawRatings& pairs) {
  std::vector<std::pair<std::uint32_t, std::uint32_t>> both(pairs.size());
  for (std::size_t i = 0; i < both.size(); ++i) both[i] = {pairs.users.values[i], pairs.items.values[i]};
  sort_distinct(both);
  pairs.users.values = std::vector<std::uint32_t>(both.size());
  pairs.items.values = std::vector<std::uint32_t>(both.size());
  for (std::size_t i = 0; i < both.size(); ++i) std::tie(pairs.users.values[i], pairs.items.values[i]) = both[i];
}

void drop_unused_labels(RawRatings& entries, ThreadPool& pool) {
  for (IdColumn* column : {&entries.users, &entries.items}) {
    if (!column->is_label) continue;
    const IdRanks used = IdRanks::of(column->values, pool);
    for (std::uint32_t& value : column->values) value = used.rank(value);
    std::vector<std::string> all = std::exchange(column->labels, {});
    for (const std::uint32_t place : used.ids()) column->labels.push_back(std::move(all[place]));
  }
}

CompressedMatrix take_known_pairs(RawRatings& pairs, const IdMap& users, const IdMap& items, ThreadPool& pool) {
  const RowLookup user_rows = look_up(pairs.users, users, pool);
  const RowLookup item_rows = look_up(pairs.items, items, pool);
  RowEntries known{std::exchange(pairs.users.values, {}), std::exchange(pairs.items.values, {}), {}, {}};
  std::size_t kept = 0;
  for (std::size_t i = 0; i < known.rows.size(); ++i) {
    const RowIndex user = user_rows.row(known.rows[i]);
    const RowIndex item = item_rows.row(known.columns[i]);
    if (user != kNoRow && item != kNoRow) {
      known.rows[kept] = user;
      known.columns[kept++] = item;
    } else {
      pairs.users.values.push_back(known.rows[i]);
      pairs.items.values.push_back(known.columns[i]);
    }
  }
  known.rows.resize(kept);
  known.columns.resize(kept);
  sort_distinct_pairs(pairs);
  drop_unused_labels(pairs, pool);
  GroupedEntries grouped = group_by_row(std::move(known), users.size(), items.size(), pool);
  (void)sort_and_merge(grouped, {Duplicates::kLast, false, {}}, pool);
  return std::move(grouped.matrix);
}

HeldOut make_held_out(HeldOutSource source, const MergeRule& rule, ThreadPool& pool) {
  HeldOut result;
  RowEntries known;
  std::vector<EntryIndex> unknown;
  for (std::size_t i = 0; i < source.users.size(); ++i) {
    const RowIndex user = source.user_rows->row(source.users[i]);
    const RowIndex item = source.item_rows->row(source.items[i]);
    if (user == kNoRow || item == kNoRow) {
      unknown.push_back(i);
      continue;
    }
    known.rows.push_back(user);
    known.columns.push_back(item);
    if (!source.values.empty()) known.values.push_back(source.values[i]);
  }
  note_unknown_users(source, unknown, result);
  result.unknown = merge_unknown(source, std::move(unknown), rule, result.named_unknown);
  GroupedEntries grouped = group_by_row(std::move(known), source.user_count, source.item_count, pool);
  (void)sort_and_merge(grouped, rule, pool);
  result.known = std::move(grouped.matrix);
  result.merged = source.users.size() - result.entries();
  return result;
}

EntryIndex drop_known_pairs(HeldOut& part, const CompressedRows& train, bool keeps_shown) {
  CompressedMatrix& known = part.known;
  EntryIndex kept = 0;
  EntryIndex begin = 0;
  for (RowIndex row = 0; row < known.rows; ++row) {
    const EntryIndex end = known.offsets[row + 1];
    const std::span<const RowIndex> trained = train.row_columns(row);
    for (EntryIndex e = begin; e < end; ++e) {
      const auto found = std::ranges::lower_bound(trained, known.columns[e]);
      const EntryIndex entry = train.offsets[row] + static_cast<EntryIndex>(found - trained.begin());
      const bool is_trained = found != trained.end() && *found == known.columns[e];
      if (is_trained && !(keeps_shown && EventWeights::is_shown(train.value(entry)))) continue;
      known.columns[kept] = known.columns[e];
      if (!known.values.empty()) known.values[kept] = known.values[e];
      ++kept;
    }
    begin = end;
    known.offsets[row + 1] = kept;
  }
  const EntryIndex dropped = known.columns.size() - kept;
  known.columns.resize(kept);
  if (!known.values.empty()) known.values.resize(kept);
  return dropped;
}

HeldOut build_held_out(const RawRatings& raw, const IdMap& users, const IdMap& items, const DatasetOptions& options,
                       ThreadPool& pool) {
  const RowLookup user_rows = look_up(raw.users, users, pool);
  const RowLookup item_rows = look_up(raw.items, items, pool);
  const bool is_weighed = options.half_life_seconds > 0.0 && !raw.times.empty();
  const bool may_be_older = is_newest_kept(raw, options) || (is_weighed && !options.use_values);
  std::vector<Part> parts = may_be_older ? mark_replaced_entries(raw, pool) : std::vector(raw.size(), Part::kTrain);
  const auto older = static_cast<EntryIndex>(std::ranges::count(parts, Part::kDropped));
  BuildCounts unused;
  drop_by_value(parts, raw, options, unused);
  std::vector<float> values = options.use_values ? raw.values : std::vector<float>();
  const bool nets_returns = has_negative_returns(values, options);
  if (nets_returns) subtract_returns(raw, values, parts, Part::kTrain, pool);
  if (is_weighed) data::weigh_histories_by_age(raw, options.half_life_seconds, values, options.shows_events());
  HeldOutSource source{copy_entries(raw, parts, Part::kTrain, false),
                       &user_rows,
                       &item_rows,
                       users.size(),
                       items.size(),
                       data::make_id_formatter(raw),
                       options.names_unknown};
  source.values = copy_part(values, parts, Part::kTrain);
  if (match_of(user_rows, users).unknown > 0) source.times = copy_part(raw.times, parts, Part::kTrain);
  if (source.users.empty() && !nets_returns) throw all_values_dropped("all interactions in the held-out file", options);
  MergeRule rule{options.duplicates, options.use_values || is_weighed, [&](RowIndex user, RowIndex item) {
                   return "user " + users.text(user) + ", item " + items.text(item);
                 }};
  rule.keeps_marks = options.shows_events();
  HeldOut result = make_held_out(std::move(source), rule, pool);
  result.user_ids = match_of(user_rows, users);
  result.item_ids = match_of(item_rows, items);
  result.merged += older;
  result.not_positive = count_not_positive(raw.values, options);
  return result;
}

void check_dropped_pairs(EntryIndex dropped, EntryIndex left, Duplicates duplicates, const char* key) {
  if (dropped > 0 && duplicates == Duplicates::kError) {
    throw Error(
        ErrorCode::kBadInput,
        fmt::format("{} user-item pairs occur more than once: in both the training set and the held-out set", dropped),
        "data.duplicates");
  }
  if (dropped > 0 && left == 0) {
    throw Error(ErrorCode::kBadInput, "every held-out user-item pair is also in the training set", key);
  }
}

}  // namespace concerto
