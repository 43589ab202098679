// The functions of EventStore that only read.
#include <algorithm>
#include <charconv>
#include <utility>

#include <fmt/format.h>

#include "events/event_store.hpp"

namespace concerto {
namespace {

constexpr Database::Intent kReading = Database::Intent::kRead;
constexpr const char* kSelectEvents =
    "SELECT user_id, item_id, type, value, time, position, received FROM concerto_events WHERE ";

template <class Number>
Number parse_database_number(const std::string& cell) {
  Number number{};
  std::from_chars(cell.data(), cell.data() + cell.size(), number);
  return number;
}

}  // namespace

StoredEvent EventStore::parse_event_row(const Database::Row& row) const {
  return {cipher().decrypt(row[0]),
          cipher().decrypt(row[1]),
          row[2],
          row[3].empty() ? std::nullopt : std::optional(parse_database_number<float>(row[3])),
          parse_database_number<std::int64_t>(row[4]),
          "",
          parse_database_number<EventPosition>(row[5]),
          parse_database_number<std::int64_t>(row[6])};
}

void EventStore::read_range(EventPosition after, EventPosition last, const std::string& condition,
                            const std::string& parameter, const EventVisitor& visit) {
  Database::Row values{std::to_string(after), std::to_string(last)};
  if (!parameter.empty()) values.push_back(parameter);
  database_->for_each(fmt::format("{}position > $1 AND position <= $2{} ORDER BY position", kSelectEvents, condition),
                      values, [&](const Database::Row& row) { visit(parse_event_row(row)); });
}

void EventStore::read_erasures(EventPosition after, bool with_merges, EventState& state) {
  // There are usually no new erasures, so check first with a statement that is quicker to plan.
  const Database::Row since{std::to_string(after)};
  if (database_->run("SELECT 1 FROM concerto_erasures WHERE position > $1 OR returned > $1 LIMIT 1", since).empty())
    return;
  const std::string merge =
      is_upgraded_ ? "EXISTS (SELECT 1 FROM concerto_merges m WHERE m.position = e.position AND was_erased = 0)"
                   : "1 = 0";
  database_->for_each(
      fmt::format(
          "SELECT user_id, position, returned, CASE WHEN {} THEN 1 END FROM concerto_erasures e WHERE (position "
          "> $1 OR returned > $1){}",
          merge, with_merges ? "" : " AND NOT " + merge),
      since, [&](const Database::Row& row) {
        state.erasures[cipher().decrypt(row[0])] = {std::stoull(row[1]), std::stoull(row[2]), !row[3].empty()};
      });
}

EventState EventStore::bounds(const EventCursor& known) {
  EventState state;
  with_connection([&] { state = read_bounds(known); });
  return state;
}

EventState EventStore::read(const EventCursor& known, EventPosition last, const EventVisitor& visit, Merges merges) {
  return transact(kReading, known, [&](EventState& state) {
    read_erasures(0, merges == Merges::kAll, state);
    if (merges == Merges::kNew) read_erasures(state.common, true, state);
    last = std::min(last, state.head);
    if (state.common < std::min(last, state.pruned))
      read_range(state.common, std::min(last, state.pruned), std::string(" AND ") + kIsOfErasedUser, "", visit);
    for (EventPosition after = std::max(state.common, state.pruned); after < last; after += kEventsPerBatch)
      read_range(after, std::min(last, after + kEventsPerBatch), "", "", visit);
  });
}

StoreChanges EventStore::read_changes(const EventCursor& known, std::span<const EventCursor> models) {
  constexpr EventPosition kMostEvents = 50'000;
  StoreChanges news;
  news.state = transact(kReading, known, [&](EventState& state) {
    for (const EventCursor& model : models) news.models[model] = read_bounds(model).common;
    const EventPosition after = state.common < known.position ? 0 : known.position;
    if (after > 0 && after >= state.pruned && state.head - after <= kMostEvents) {
      std::vector<StoredEvent>& events = news.events.emplace();
      read_range(after, state.head, "", "", [&events](StoredEvent event) { events.push_back(std::move(event)); });
    }
    read_erasures(after, news.events.has_value(), state);
    database_->for_each(
        "SELECT writer, sequence, first, last FROM concerto_writers LEFT JOIN concerto_lost_writes USING (writer) "
        "WHERE position > $1",
        {std::to_string(after)}, [&](const Database::Row& row) {
          WriterState& writer = state.writers[row[0]];
          writer.sequence = std::stoull(row[1]);
          if (row[2].empty()) return;
          std::uint64_t& last = writer.lost[std::stoull(row[2])];
          last = std::max<std::uint64_t>(last, std::stoull(row[3]));
        });
  });
  return news;
}

EventState EventStore::read_users(std::span<const std::string> users, EventPosition after, const EventCursor& last,
                                  std::int64_t since, const EventVisitor& visit) {
  Database::Row values{std::to_string(after), std::to_string(last.position), std::to_string(since), name(),
                       std::to_string(last.stamp.value_or(kEnd))};
  std::string keys;
  for (const std::string& user : users) {
    values.push_back(cipher().keyed_hash(user));
    keys += fmt::format("{}${}", keys.empty() ? "" : ",", values.size());
  }
  // A single statement sees one snapshot and needs one round trip. The unary plus in `+position` makes the database use
  // the user index instead of the position index. SQLite then needs the explicit casts.
  const std::string sql = fmt::format(
      "{0}user_key IN ({1}) AND +position <= CAST($2 AS BIGINT) "
      "AND (+position > CAST($1 AS BIGINT) OR received > $3) "
      "UNION ALL SELECT user_id, NULL, NULL, NULL, returned, position, 0 FROM concerto_erasures WHERE user_key IN "
      "({1}) "
      "UNION ALL SELECT NULL, NULL, NULL, NULL, head, pruned, COALESCE((SELECT after FROM concerto_commits "
      "WHERE stamp > $5 ORDER BY stamp LIMIT 1), head) FROM concerto_store WHERE name = $4",
      kSelectEvents, keys);
  EventState state;
  with_connection([&] {
    database_->for_each(sql, values, [&](const Database::Row& row) {
      if (!row[1].empty()) {
        visit(parse_event_row(row));
      } else if (!row[0].empty()) {
        state.erasures[cipher().decrypt(row[0])] = {std::stoull(row[5]), std::stoull(row[4])};
      } else {
        state.head = std::stoull(row[4]);
        state.pruned = std::stoull(row[5]);
        state.common = std::min<EventPosition>(last.position, std::stoull(row[6]));
      }
    });
    // The query found no row for this store, or the store is empty. In the first case, `read_bounds` throws an error
    // which explains that the database now holds a different store.
    if (state.head == 0) (void)read_bounds({});
  });
  return state;
}

EventState EventStore::read_items(const std::set<std::string>& items, EventPosition after, const EventCursor& known,
                                  const EventVisitor& visit) {
  const std::string item = cipher().is_plain() && items.size() == 1 ? *items.begin() : "";
  return transact(kReading, known, [&](EventState& state) {
    read_erasures(after, true, state);
    for (; !items.empty() && after < state.head; after += kEventsPerBatch) {
      read_range(after, after + kEventsPerBatch, item.empty() ? "" : " AND item_id = $3", item, [&](StoredEvent event) {
        if (items.contains(event.item)) visit(std::move(event));
      });
    }
  });
}

void EventStore::for_each_active_user(std::int64_t time, const std::function<void(const std::string&)>& visit) {
  transact(kReading, {}, [&](const EventState& state) {
    for (EventPosition after = state.pruned; after < state.head; after += kEventsPerBatch) {
      read_range(after, after + kEventsPerBatch, " AND received > $3", std::to_string(time),
                 [&](const StoredEvent& event) { visit(event.user); });
    }
    if (is_upgraded_)
      database_->for_each("SELECT user_id FROM concerto_merges", {},
                          [&](const Database::Row& row) { visit(cipher().decrypt(row[0])); });
  });
}

EventPosition EventStore::last_position_received_by(std::int64_t time, EventPosition last) {
  transact(kReading, {}, [&](const EventState& state) {
    last = std::min(last, state.head);
    for (EventPosition after = state.pruned; after < last; after += kEventsPerBatch) {
      const auto later = database_->run(
          "SELECT MIN(position) FROM concerto_events WHERE position > $1 AND position <= $2 AND received > $3",
          {std::to_string(after), std::to_string(after + kEventsPerBatch), std::to_string(time)});
      if (!later[0][0].empty()) last = std::min<EventPosition>(last, std::stoull(later[0][0]) - 1);
    }
  });
  return last;
}

}  // namespace concerto
