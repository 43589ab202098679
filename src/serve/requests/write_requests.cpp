// Parses and validates the requests that record events, erase a user or merge two users.
#include "serve/requests/write_requests.hpp"

#include <fmt/format.h>

#include "events/interactions.hpp"
#include "serve/requests/json_fields.hpp"
#include "table/text/ids.hpp"
#include "table/text/missing.hpp"

namespace concerto::serve {
namespace {

/// Returns `text` if the database can store it, and throws Refusal otherwise. A string that the database rejected would
/// block all writes queued behind it.
std::string require_storable_text(std::string text, const char* name) {
  constexpr std::size_t kLongestText = 512;
  const auto json = [&text](Json::error_handler_t for_invalid) { return Json(text).dump(-1, ' ', false, for_invalid); };
  const bool is_ascii = std::ranges::all_of(text, [](unsigned char letter) { return letter < 0x80; });
  const bool is_utf8 = is_ascii || json(Json::error_handler_t::replace) == json(Json::error_handler_t::ignore);
  if (is_utf8 && !text.empty() && text.size() <= kLongestText && !data::has_control_character(text)) return text;
  throw invalid_request(
      fmt::format("{} must be 1 to {} bytes of UTF-8 without control characters", name, kLongestText));
}

std::string checked_id(const Catalog& catalog, Side side, const std::string& given) {
  const char* const name = side == Side::kUsers ? "user" : "item";
  std::string id = require_storable_text(stored_id(catalog.ids(side), require_storable_text(given, name)), name);
  if (std::string scratch; has_leading_zero(data::normalize_id(given, scratch)) && !has_leading_zero(id))
    throw invalid_request(
        fmt::format("the model's {} ids have no leading zeros; write {} as {}", name, quote_for_error(given), id));
  const IdType type = side == Side::kUsers ? catalog.model().user_id_type : catalog.model().item_id_type;
  if (is_integer(type) && !integer_of_id(id))
    throw invalid_request(fmt::format("the model's {} ids are integers, but {} is not", name, quote_for_error(id)));
  if (data::cell_kind(id) == data::CellKind::kMissing && !catalog.ids(side).find(id))
    throw invalid_request(fmt::format("the {} {} stands for a missing value; pass an id", name, quote_for_error(id)));
  return id;
}

void require_usable_value(const Catalog& catalog, float value) {
  const Model& model = catalog.model();
  if (!catalog.entry_rules().accepts(value)) return;
  const float width = model.highest_value - model.lowest_value;
  const bool takes_returns = catalog.entry_rules().nets_returns && catalog.entry_rules().events.empty();
  if (model.objective.is_implicit() && value < 0.0F && !takes_returns)
    throw invalid_request("value must not be negative; for a dislike, use an event type with the weight 0");
  if (!model.objective.is_implicit() && width > 0.0F &&
      (value > model.highest_value + width || value < model.lowest_value - width))
    throw invalid_request(fmt::format("the value {} lies far outside the model's ratings of {} to {}", value,
                                      model.lowest_value, model.highest_value));
}

StoredEvent checked_event(const Json& json, const Catalog& catalog, const EventValues& values, std::int64_t now) {
  constexpr std::int64_t kDay = 86'400'000'000;
  if (!json.is_object()) throw invalid_request(R"(an event must be an object such as {"user": ID, "item": ID})");
  require_known_members(json, {"user", "item", "type", "value", "time", "key"});
  if (find_json_member(json, "user") == nullptr) throw invalid_request("user is required");
  StoredEvent event = parse_json_event(json);
  event.user = checked_id(catalog, Side::kUsers, parse_json_id(json["user"], "user"));
  event.item = checked_id(catalog, Side::kItems, event.item);
  if (!event.type.empty()) event.type = require_storable_text(event.type, "type");
  if (const Json* key = find_json_member(json, "key"))
    event.key = require_storable_text(parse_json_id(*key, "key"), "key");
  if (const std::string& weights = catalog.entry_rules().events; event.type.empty() && !weights.empty())
    throw invalid_request("type is required, because the model has the weights " + weights);
  if (event.time == 0) event.time = now;
  if (event.time > now + kDay) throw invalid_request("time is more than a day in the future");
  if (const std::string problem = values.why_unusable(event); !problem.empty()) throw invalid_request(problem);
  if (event.value) require_usable_value(catalog, *event.value);
  return event;
}

bool is_strong_write(const Json& object, bool otherwise) {
  const Json* const level = find_json_member(object, "level");
  if (level != nullptr && *level != "strong" && *level != "eventual")
    throw invalid_request("the level of a write must be strong or eventual");
  return level != nullptr ? *level == "strong" : otherwise;
}

bool is_strong_in_url(std::string_view parameters) {
  const Json object = parse_query_string(parameters);
  require_known_members(object, {"level"});
  return is_strong_write(object, true);
}

}  // namespace

std::string stored_id(const IdMap& ids, std::string_view id) {
  if (const std::optional<RowIndex> row = ids.find(id)) return ids.text(*row);
  std::string scratch;
  const std::string_view token = feature_token(id, scratch);
  const std::optional<std::uint64_t> number = ids.kind() == IdKind::kLabel ? std::nullopt : data::number_of_id(token);
  return number ? std::to_string(*number) : std::string(token);
}

WriteRequest parse_interactions(std::string_view parameters, std::string_view body, std::size_t most_events,
                                const Catalog& catalog, std::int64_t now) {
  Json object = parse_json_body(body, "events");
  WriteRequest request{{}, is_strong_write(object, is_strong_in_url(parameters))};
  object.erase("level");
  const EventValues values(catalog.entry_rules(), !catalog.model().objective.is_implicit());
  std::vector<StoredEvent>& events = request.write.events;
  if (!object.empty() && !object.contains("events")) {
    events.push_back(checked_event(object, catalog, values, now));
    return request;
  }
  require_known_members(object, {"events", "key", "level"});
  const Json* const batch = find_json_member(object, "events");
  if (batch == nullptr || !batch->is_array() || batch->empty())
    throw invalid_request(R"(the body must be an event such as {"user": ID, "item": ID}, or a list of events)");
  if (batch->size() > most_events)
    throw Refusal(422, "list_too_long",
                  fmt::format("a write can have at most {} events; send smaller batches", most_events));
  const std::string key = find_json_member(object, "key") != nullptr
                              ? require_storable_text(parse_json_id(object["key"], "key"), "key")
                              : "";
  for (const Json& json : *batch) {
    try {
      // Events without a time get timestamps one microsecond apart, so that they keep the order in which they were
      // sent.
      StoredEvent& event = events.emplace_back(checked_event(json, catalog, values, now + std::ssize(events)));
      if (event.key.empty() && !key.empty()) event.key = fmt::format("{}\x1f{}", key, events.size());
    } catch (const Refusal& refusal) {
      throw invalid_request(fmt::format("events[{}]: {}", events.size(), refusal.what()));
    }
  }
  return request;
}

WriteRequest parse_erasure(std::string_view user, std::string_view parameters, const Catalog& catalog) {
  if (!is_strong_in_url(parameters)) throw invalid_request("an erasure is always a strong write");
  const std::string id = checked_id(catalog, Side::kUsers, percent_decoded(user, '+'));
  return {{{}, id}, true, catalog.find(Side::kUsers, id).has_value()};
}

WriteRequest parse_merge(std::string_view parameters, std::string_view body, const std::shared_ptr<const View>& view) {
  const Json object = parse_json_body(body, "visitor");
  require_known_members(object, {"visitor", "user", "level"});
  if (!is_strong_write(object, is_strong_in_url(parameters))) throw invalid_request("a merge is always a strong write");
  const auto id = [&](const char* name) {
    if (find_json_member(object, name) == nullptr)
      throw invalid_request(R"(the body must be {"visitor": ID, "user": ID})");
    return checked_id(view->catalog(), Side::kUsers, parse_json_id(object[name], name));
  };
  const std::string visitor = id("visitor");
  const std::string user = id("user");
  if (visitor == user) throw invalid_request("visitor and user must differ");
  if (!view->model_with_histories().seen && row_of_event_id(view->catalog(), Side::kUsers, visitor) != kNoRow)
    throw invalid_request(
        "the model does not store the visitor's interactions, so they would be lost; train with output.keep_seen");
  // `model_with_histories` may read the model's files, so call it now rather than later, while the event store is
  // locked.
  return {{{}, visitor, Merge{user, {}, earlier_history_reader(view->model_with_histories(), visitor)}}};
}

}  // namespace concerto::serve
