// Implements `parse_query`. URL parameters are converted to JSON first, so that one parser handles the URL and the
// body.
#include "serve/requests/requests.hpp"

#include <algorithm>
#include <array>
#include <cmath>
#include <limits>
#include <set>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/model/versions.hpp"

#include "base/codec/decimal.hpp"
#include "serve/requests/json_fields.hpp"

namespace concerto::serve {
namespace {

ReadLevel parse_read_level(const Json& json) {
  const std::string text = json.is_string() ? json.get<std::string>() : "";
  if (text == "strong") return {ReadLevel::Kind::kStrong};
  if (text == "eventual") return {};
  const std::string rest = text.substr(text.find('=') + 1);
  if (const auto lag = parse_exactly<std::uint32_t>(rest); lag && text.starts_with("bounded="))
    return {ReadLevel::Kind::kBounded, *lag};
  if (text.starts_with("at=") && is_version_name(rest)) return {ReadLevel::Kind::kAt, 0, rest};
  throw invalid_request("level must be strong, bounded=EPOCHS, eventual or at=VERSION, not " + quote_for_error(text));
}

/// Concatenates two id lists. Either may be null.
Ids joined_ids(const Ids& first, const Ids& second) {
  if (!first || !second) return first ? first : second;
  std::vector<std::string> all = *first;
  all.insert(all.end(), second->begin(), second->end());
  return std::make_shared<const std::vector<std::string>>(std::move(all));
}

/// Intersects two allow lists. A null list allows all ids.
Ids common_ids(const Ids& first, const Ids& second) {
  if (!first || !second) return first ? first : second;
  const std::set<std::string_view> allowed(first->begin(), first->end());
  std::vector<std::string> both = *second;
  std::erase_if(both, [&allowed](const std::string& id) { return !allowed.contains(id); });
  return std::make_shared<const std::vector<std::string>>(std::move(both));
}

/// Converts a value of `where` or `cap`, or an array of such values, to strings that each start with `prefix`.
std::vector<std::string> filter_value_strings(const Json& values, const char* name, const std::string& prefix = "") {
  std::vector<std::string> texts;
  for (const Json& value : values.is_array() ? values : Json::array({values})) {
    if (value.is_structured() || value.is_null())
      throw invalid_request(fmt::format("a value in {} must be a string, a number or a boolean", name));
    texts.push_back(prefix + (value.is_string() ? value.get<std::string>() : value.dump()));
  }
  return texts;
}

/// Parses a filter from strings such as "price<20", or from an object such as {"genre": ["a", "b"], "price": {"<":
/// 20}}.
ItemFilter parse_where_json(const Json& json) {
  constexpr std::size_t kMostValues = 1000;
  const auto require_few = [&](std::size_t count) {
    if (count > kMostValues) throw invalid_request(fmt::format("where can have at most {} values", kMostValues));
  };
  require_few(json.size());
  if (!json.is_object()) return parse_filter(filter_value_strings(json, "where"));
  ItemFilter filter;
  for (const auto& [column, given] : json.items()) {
    const Json comparisons = given.is_object() ? given : Json::object({{"=", given}});
    for (const auto& [comparison, values] : comparisons.items())
      filter.add(column.substr(0, 200), comparison, filter_value_strings(values, "where"));
  }
  require_few(filter.value_count());
  return filter;
}

std::vector<ItemCap> parse_cap_json(const Json& json) {
  constexpr std::size_t kMostCaps = 16;
  std::vector<std::string> texts = json.is_object() ? std::vector<std::string>() : filter_value_strings(json, "cap");
  for (auto at = json.begin(); json.is_object() && at != json.end(); ++at)
    std::ranges::move(filter_value_strings(at->empty() ? Json("") : *at, "cap", at.key().substr(0, 200) + '='),
                      std::back_inserter(texts));
  if (texts.size() > kMostCaps) throw invalid_request(fmt::format("cap can have at most {} values", kMostCaps));
  return parse_caps(texts);
}

bool parse_json_flag(const Json& json, const char* name) {
  if (json == true || json == "true" || json == "True" || json == "1") return true;
  if (json == false || json == "false" || json == "False" || json == "0") return false;
  throw invalid_request(fmt::format("{} must be true or false", name));
}

std::uint32_t parse_json_count(const Json& json, const char* name, std::uint32_t least) {
  const auto count = parse_exactly<std::uint32_t>(json.is_string()   ? json.get<std::string>()
                                                  : json.is_number() ? json.dump()
                                                                     : "");
  if (count && *count >= least) return *count;
  throw invalid_request(fmt::format("{} must be a {} integer", name, least > 0 ? "positive" : "non-negative"));
}

void read_freshness(const Json& object, Query& query) {
  if (const Json* level = find_json_member(object, "level")) query.level = parse_read_level(*level);
  if (const Json* after = find_json_member(object, "after")) {
    constexpr std::size_t kWriterDigits = 16;
    const std::string text = after->is_string() ? after->get<std::string>() : "";
    const std::string digits = text.find('-') == kWriterDigits ? text.substr(kWriterDigits + 1) : "";
    query.after = WriteToken{text.substr(0, kWriterDigits), parse_exactly<std::uint64_t>(digits).value_or(0)};
    if (query.after->sequence == 0) throw invalid_request("after must be the token that a write has returned");
  }
  if (const Json* given = find_json_member(object, "max_staleness")) {
    const std::string text = given->is_string() ? given->get<std::string>() : given->is_number() ? given->dump() : "";
    query.max_staleness = parse_exactly<double>(text);
    if (!(query.max_staleness >= 0.0)) throw invalid_request("max_staleness must be a number of seconds, such as 0.5");
  }
}

/// Returns the valid parameter names of a subquery of this kind. The first names the parameter that fills
/// `Subquery::id`.
Names subquery_parameter_names(Query::Kind kind) {
  switch (kind) {
    case Query::Kind::kSimilar:
      return {"item",    "user",  "history", "recent",    "top",      "offset",      "allow",
              "exclude", "where", "cap",     "min_count", "fallback", "include_seen"};
    case Query::Kind::kScore:
      return {"user", "history", "recent", "items", "features"};
    case Query::Kind::kAudience:
      return {"item", "top", "include_seen"};
    case Query::Kind::kExplain:
      return {"user", "history", "recent", "items", "top"};
    case Query::Kind::kHistory:
      return {"user", "top"};
    case Query::Kind::kItems:
      return {"search", "top"};
    default:
      return {"user",  "history", "recent",    "top",      "offset",       "allow",   "exclude",
              "where", "cap",     "min_count", "fallback", "include_seen", "features"};
  }
}

class QueryReader {
 public:
  QueryReader(Query::Kind kind, std::size_t most_list) : query_{kind}, max_list_length_(most_list) {}

  /// Builds the query from `object`. `restrictions` holds the filters of the URL, which apply in addition.
  Query read(const Json& object, const Json& restrictions) && {
    const bool is_of_items = query_.side() == Side::kItems;
    const char* const many = is_of_items ? "items" : "users";
    if (query_.kind == Query::Kind::kFactors) {
      require_known_members(object, {"level", "users", "items", "after", "max_staleness"});
      if (const Ids users = read_ids(object, "users")) query_.users = *users;
      if (const Ids items = read_ids(object, "items")) query_.items = *items;
      if (query_.users.empty() && query_.items.empty())
        throw invalid_request("users or items is required; pass a list of ids in either or both");
    } else if (query_.kind == Query::Kind::kModel) {
      require_known_members(object, {"level"});
    } else if (query_.kind == Query::Kind::kItems) {
      Subquery& ask = query_.subqueries.emplace_back(parse_subquery(object, {}, {"level"}));
      query_.search = std::exchange(ask.id, std::nullopt).value_or("");
    } else {
      Subquery common = parse_subquery(object, {}, {"level", "batch", many, "after", "max_staleness"});
      add_restrictions(restrictions, common);
      allowed_by_url_ = read_ids(restrictions, "allow");
      add_subqueries(object, many, std::move(common));
    }
    read_freshness(object, query_);
    return std::move(query_);
  }

 private:
  [[nodiscard]] Refusal too_long(const std::string& what) const {
    return {422, "list_too_long",
            fmt::format("{} {}; send a smaller request or raise --max-list", what, max_list_length_)};
  }

  [[nodiscard]] const Json* find_array(const Json& object, const char* name) const {
    const Json* const json = find_json_member(object, name);
    if (json != nullptr && !json->is_array()) throw invalid_request(fmt::format("{} must be an array", name));
    if (json != nullptr && json->size() > max_list_length_)
      throw too_long(fmt::format("the length of {} exceeds", name));
    return json;
  }

  [[nodiscard]] Ids read_ids(const Json& object, const char* name) const {
    const Json* const json = find_array(object, name);
    if (json == nullptr) return nullptr;
    std::vector<std::string> all;
    for (const Json& one : *json) all.push_back(parse_json_id(one, name));
    return std::make_shared<const std::vector<std::string>>(std::move(all));
  }

  static HistoryEntry parse_history_entry(const Json& json) {
    if (!json.is_object()) return {parse_json_id(json, "history")};
    require_known_members(json, {"item", "value", "time"});
    const Json* const item = find_json_member(json, "item");
    const Json* const value = find_json_member(json, "value");
    if (item == nullptr)
      throw invalid_request(R"(each element of history must be an id or {"item": ID, "value": NUMBER})");
    const Json* const time = find_json_member(json, "time");
    if (time != nullptr && !time->is_string() && !time->is_number())
      throw invalid_request("a time in history must be a number or a date");
    const std::string when = time == nullptr ? "" : time->is_string() ? time->get<std::string>() : time->dump();
    if (value == nullptr) return {parse_json_id(*item, "history"), std::nullopt, when};
    if (!value->is_number() || !(std::fabs(value->get<double>()) <= std::numeric_limits<float>::max())) {
      throw invalid_request("a value in history must be a number in the range of a 32-bit float");
    }
    return {parse_json_id(*item, "history"), value->get<float>(), when};
  }

  /// Parses the features of a new user. An object becomes one (feature, value) row per member, and an array becomes a
  /// single cell. In a URL, the JSON arrives as a string.
  static std::shared_ptr<const FeatureTable> parse_user_features(const Json& given) {
    if (given.is_string()) require_shallow_json(given.get<std::string>());
    const Json json = given.is_string() ? Json::parse(given.get<std::string>(), nullptr, false) : given;
    const auto table = std::make_shared<FeatureTable>(FeatureTable{"features"});
    table->ids.add("new user");
    if (!json.is_object() && !json.is_array())
      throw invalid_request(R"(features must be an object such as {"age": 25, "likes": ["a", "b"]}, or a list)");
    if (json.empty()) return table;
    if (json.is_array()) {
      table->columns.emplace_back().add(0, json.dump(-1, ' ', false, Json::error_handler_t::replace));
      return table;
    }
    // The parentheses keep these names from clashing with a model's feature column named "value".
    table->columns = {{"(feature)"}, {"(value)"}};
    for (const auto& [name, value] : json.items()) {
      if (value.is_object())
        throw invalid_request("the feature " + quote_for_error(name) + " must be a string, a number or a list");
      table->columns[0].add(0, name);
      table->columns[1].add(0, value.is_string() ? value.get<std::string>() : value.dump());
    }
    return table;
  }

  void add_restrictions(const Json& object, Subquery& ask) const try {
    ask.allow = common_ids(ask.allow, read_ids(object, "allow"));
    ask.exclude = joined_ids(ask.exclude, read_ids(object, "exclude"));
    if (const Json* cap = find_json_member(object, "cap"))
      std::ranges::move(parse_cap_json(*cap), std::back_inserter(ask.caps));
    ItemFilter filter;
    if (const Json* where = find_json_member(object, "where")) filter = parse_where_json(*where);
    if (const Json* count = find_json_member(object, "min_count"))
      filter.min_count = parse_json_count(*count, "min_count", 1);
    if (filter.empty()) return;
    if (ask.where) {
      std::ranges::copy(ask.where->conditions, std::back_inserter(filter.conditions));
      filter.min_count = std::max(filter.min_count, ask.where->min_count);
    }
    ask.where = std::make_shared<const ItemFilter>(std::move(filter));
  } catch (const Error& error) {
    throw invalid_request(error.what());
  }

  [[nodiscard]] bool takes_items() const {
    return query_.kind == Query::Kind::kScore || query_.kind == Query::Kind::kExplain;
  }

  /// Returns `ask` with the parameters of `object` applied on top. The exclusions, filters and caps of both are
  /// combined. `more` lists further parameter names that `object` may have.
  [[nodiscard]] Subquery parse_subquery(const Json& object, Subquery ask, const Names& more) const {
    Names names = subquery_parameter_names(query_.kind);
    names.insert(names.end(), more.begin(), more.end());
    require_known_members(object, names);
    const char* const subject = names.front().data();
    if (const Json* id = find_json_member(object, subject)) ask.id = parse_json_id(*id, subject);
    if (const Json* top = find_json_member(object, "top")) ask.top = parse_json_count(*top, "top", 1);
    if (const Json* offset = find_json_member(object, "offset")) ask.offset = parse_json_count(*offset, "offset", 0);
    if ((ask.offset > 0 || find_json_member(object, "top") != nullptr) &&
        std::size_t{ask.top} + ask.offset > max_list_length_)
      throw too_long(ask.offset > 0 ? "offset + top exceeds" : "top exceeds");
    if (const Json* user = find_json_member(object, "user"); user != nullptr && query_.kind == Query::Kind::kSimilar)
      ask.viewer = parse_json_id(*user, "user");
    if (find_json_member(object, "allow") != nullptr) ask.allow = allowed_by_url_;
    add_restrictions(object, ask);
    if (const Json* recent = find_array(object, "recent")) {
      std::vector<StoredEvent> events;
      for (const Json& one : *recent) {
        if (one.is_object()) require_known_members(one, {"item", "type", "value", "time"});
        events.push_back(one.is_object() ? parse_json_event(one) : StoredEvent{"", parse_json_id(one, "recent")});
      }
      ask.recent = std::make_shared<const std::vector<StoredEvent>>(std::move(events));
    }
    if (Ids items = takes_items() ? read_ids(object, "items") : nullptr) ask.items = std::move(items);
    if (const Json* history = find_array(object, "history")) {
      std::vector<HistoryEntry> entries;
      for (const Json& one : *history) entries.push_back(parse_history_entry(one));
      ask.history = std::make_shared<const std::vector<HistoryEntry>>(std::move(entries));
    }
    if (const Json* features = find_json_member(object, "features")) ask.features = parse_user_features(*features);
    if (const Json* fallback = find_json_member(object, "fallback")) {
      if (*fallback != "popular" && *fallback != "none") throw invalid_request("fallback must be popular or none");
      ask.falls_back = *fallback == "popular";
    }
    if (const Json* flag = find_json_member(object, "include_seen"))
      ask.include_seen = parse_json_flag(*flag, "include_seen");
    return ask;
  }

  [[nodiscard]] bool has_subject(const Subquery& ask) const {
    return ask.id || (query_.side() == Side::kUsers && (ask.history || ask.features || ask.recent));
  }

  void add_subqueries(const Json& object, const char* many, Subquery common) {
    const Json* const batch = find_array(object, "batch");
    const Ids subjects = read_ids(object, many);
    query_.is_batch = batch != nullptr || subjects;
    if ((batch != nullptr && subjects) || (query_.is_batch && has_subject(common))) {
      throw invalid_request(
          fmt::format("a single query, {} and batch cannot be combined; pass only one of them", many));
    }
    if (!query_.is_batch) add(common);
    for (std::size_t k = 0; batch != nullptr && k < batch->size(); ++k) {
      try {
        add(parse_subquery((*batch)[k], common, {}));
      } catch (const Refusal& refusal) {
        throw Refusal(refusal.status(), refusal.code(), fmt::format("batch[{}]: {}", k, refusal.what()));
      }
    }
    for (std::size_t k = 0; subjects && k < subjects->size(); ++k) {
      common.id = (*subjects)[k];
      add(common);
    }
  }

  void add(Subquery ask) {
    if (!has_subject(ask)) {
      throw invalid_request(query_.side() == Side::kItems ? "item is required"
                            : query_.kind == Query::Kind::kHistory
                                ? "user is required"
                                : "user is required, or history or features for a new user");
    }
    if (takes_items() && !ask.items) throw invalid_request("items is required; pass the ids of the items to score");
    const auto size_of = [](const auto& given) { return given ? given->size() : 0; };
    request_size_ += ask.top + ask.offset + size_of(ask.allow) + size_of(ask.exclude) + size_of(ask.items) +
                     size_of(ask.history) + size_of(ask.recent);
    if (ask.where) request_size_ += ask.where->value_count();
    if (request_size_ > kRequestSizeFactor * max_list_length_)
      throw too_long(fmt::format("the total length of the lists in this batch exceeds {} times", kRequestSizeFactor));
    response_size_ += ask.items ? ask.items->size() * (query_.kind == Query::Kind::kExplain ? ask.top : 1) : ask.top;
    if (response_size_ > kResponseSizeFactor * max_list_length_)
      throw too_long(fmt::format("the number of results for this batch exceeds {} times", kResponseSizeFactor));
    query_.subqueries.push_back(std::move(ask));
  }

  Query query_;
  // The allow list of the URL. An element of a batch may replace the allow list of the body, but not this one.
  Ids allowed_by_url_;
  std::size_t max_list_length_;
  std::size_t request_size_ = 0;
  std::size_t response_size_ = 0;
};

}  // namespace

Query parse_query(Query::Kind kind, std::string_view parameters, std::string_view body, std::size_t most_list) {
  constexpr std::array kRestrictions{"exclude", "allow", "where", "cap", "min_count"};
  Json object = parse_json_body(body);
  const Json in_url = parse_query_string(parameters);
  Json restrictions = Json::object();
  for (auto at = in_url.begin(); at != in_url.end(); ++at) {
    Json& in_body = object[at.key()];
    const bool restricts = std::ranges::count(kRestrictions, at.key()) > 0;
    if (restricts || in_body.is_null()) (restricts ? restrictions[at.key()] : in_body) = at.value();
  }
  return QueryReader(kind, most_list).read(object, restrictions);
}

std::string to_string(const ReadLevel& level) {
  if (level.kind == ReadLevel::Kind::kAt) return "at=" + level.version;
  if (level.kind == ReadLevel::Kind::kBounded) return fmt::format("bounded={}", level.max_lag);
  return level.kind == ReadLevel::Kind::kStrong ? "strong" : "eventual";
}

}  // namespace concerto::serve
