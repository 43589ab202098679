// Parameters of a URL become JSON, so that one reader knows the names.
#include "serve/requests.hpp"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <limits>
#include <utility>
#include <vector>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "concerto/base/nearest.hpp"
#include "concerto/model/versions.hpp"

namespace concerto::serve {
namespace {

using Json = nlohmann::json;
using Names = std::vector<std::string_view>;

Refusal unfit(const std::string& message) {
  return {422, "invalid", message};
}

/// A client's text in a message.
std::string shown(std::string_view text) {
  return fmt::format("\"{}\"", text.substr(0, 80));
}

std::string percent_decoded(std::string_view text) {
  std::string decoded;
  for (std::size_t at = 0; at < text.size(); ++at) {
    unsigned value = static_cast<unsigned char>(text[at] == '+' ? ' ' : text[at]);
    if (text[at] == '%') {
      const std::string_view digits = text.substr(at + 1, 2);
      if (digits.size() < 2 || std::from_chars(digits.begin(), digits.end(), value, 16).ptr != digits.end()) {
        throw Refusal(400, "bad_url",
                      "a % in the URL is not followed by two hexadecimal digits; encode a literal % as %25");
      }
      at += 2;
    }
    decoded += static_cast<char>(value);
  }
  return decoded;
}

/// Calls `visit` with what stands between the marks, unless that is empty.
template <class Visit>
void for_each_part(std::string_view text, char mark, const Visit& visit) {
  for (std::size_t at = 0; at < text.size();) {
    const std::string_view part = text.substr(at, text.find(mark, at) - at);
    if (!part.empty()) visit(part);
    at += part.size() + 1;
  }
}

Json object_of_parameters(std::string_view parameters) {
  const Names lists = {"users", "items", "allow", "exclude", "history"};
  Json object = Json::object();
  for_each_part(parameters, '&', [&](std::string_view pair) {
    const std::size_t equals = std::min(pair.find('='), pair.size());
    std::string name = percent_decoded(pair.substr(0, equals));
    std::string_view value = pair.substr(std::min(equals + 1, pair.size()));
    if (name == "strong" || name == "eventual" || name == "bounded" || name == "at") {
      name = "level";
      value = pair;
    }
    if (std::ranges::count(lists, name) == 0) {
      if (!object.emplace(name, percent_decoded(value)).second)
        throw unfit(shown(name) + " is specified more than once");
      return;
    }
    Json& list = *object.emplace(name, Json::array()).first;
    for_each_part(value, ',', [&](std::string_view id) { list.push_back(percent_decoded(id)); });
  });
  return object;
}

/// Deeper than any request is.
void require_shallow(std::string_view body) {
  constexpr int kDeepestRequest = 8;
  int depth = 0;
  bool is_text = false;
  for (std::size_t at = 0; at < body.size(); ++at) {
    const char letter = body[at];
    if (is_text && letter == '\\') ++at;
    if (letter == '"') is_text = !is_text;
    if (!is_text && (letter == ']' || letter == '}')) --depth;
    if (!is_text && (letter == '[' || letter == '{') && ++depth > kDeepestRequest)
      throw unfit("the request body is nested too deeply");
  }
}

Json object_of_body(std::string_view body) {
  if (body.find_first_not_of(" \t\r\n") == std::string_view::npos) return Json::object();
  require_shallow(body);
  Json json;
  try {
    json = Json::parse(body);
  } catch (const Json::parse_error& error) {
    throw Refusal(400, "bad_json", fmt::format("the request body is not valid JSON (byte {})", error.byte));
  } catch (const Json::exception&) {
    throw Refusal(400, "bad_json", "the request body contains a number that is too large");
  }
  if (json.is_array()) return {{"batch", std::move(json)}};
  if (!json.is_object()) throw unfit("the request body must be an object, or an array of objects for a batch");
  return json;
}

std::optional<std::uint32_t> whole_number_of(std::string_view text) {
  std::uint32_t number = 0;
  const auto [end, error] = std::from_chars(text.begin(), text.end(), number);
  return error == std::errc{} && end == text.end() ? std::optional(number) : std::nullopt;
}

ReadLevel level_of(const Json& json) {
  const std::string text = json.is_string() ? json.get<std::string>() : "";
  if (text == "strong") return {ReadLevel::Kind::kStrong};
  if (text == "eventual") return {};
  const std::string rest = text.substr(text.find('=') + 1);
  if (const auto lag = whole_number_of(rest); lag && text.starts_with("bounded="))
    return {ReadLevel::Kind::kBounded, *lag};
  if (text.starts_with("at=") && is_version_name(rest)) return {ReadLevel::Kind::kAt, 0, rest};
  throw unfit("level must be strong, bounded=EPOCHS, eventual or at=VERSION, not " + shown(text));
}

/// Either list may be absent.
Ids joined_ids(const Ids& first, const Ids& second) {
  if (!first || !second) return first ? first : second;
  std::vector<std::string> all = *first;
  all.insert(all.end(), second->begin(), second->end());
  return std::make_shared<const std::vector<std::string>>(std::move(all));
}

class QueryReader {
 public:
  QueryReader(Query::Kind kind, std::size_t most_list) : query_{kind}, most_list_(most_list) {}

  Query read(const Json& object) && {
    const bool is_of_items = query_.kind == Query::Kind::kSimilar;
    const char* const many = is_of_items ? "items" : "users";
    if (query_.kind == Query::Kind::kFactors) {
      require_names(object, {"level", "users", "items"});
      if (const Ids users = ids(object, "users")) query_.users = *users;
      if (const Ids items = ids(object, "items")) query_.items = *items;
      if (query_.users.empty() && query_.items.empty())
        throw unfit("users or items is required; pass a list of ids in either or both");
    } else {
      add_asks(object, many, ask_of(object, {}, {"level", "batch", many}));
    }
    if (const Json* level = member(object, "level")) query_.level = level_of(*level);
    return std::move(query_);
  }

 private:
  /// Null also where it is null.
  static const Json* member(const Json& object, const char* name) {
    const auto found = object.find(name);
    return found == object.end() || found->is_null() ? nullptr : &*found;
  }

  static void require_names(const Json& object, const Names& names) {
    if (!object.is_object()) throw unfit("batch must be an array of objects");
    for (auto at = object.begin(); at != object.end(); ++at) {
      if (std::ranges::count(names, at.key()) > 0) continue;
      const std::string_view meant = likely_word(at.key().substr(0, 80), names);
      throw unfit(fmt::format("unknown parameter {}; {}", shown(at.key()),
                              meant.empty() ? fmt::format("the valid parameters are {}", fmt::join(names, ", "))
                                            : fmt::format("did you mean {}?", meant)));
    }
  }

  static std::string id_of(const Json& json, const char* name) {
    if (json.is_string()) return json.get<std::string>();
    if (json.is_number_integer()) return json.dump();
    throw unfit(fmt::format("an id in {} must be a string or an integer", name));
  }

  [[nodiscard]] Refusal too_long(const std::string& what) const {
    return {422, "list_too_long", fmt::format("{} {}; send a smaller request or raise --max-list", what, most_list_)};
  }

  [[nodiscard]] const Json* list(const Json& object, const char* name) const {
    const Json* const json = member(object, name);
    if (json != nullptr && !json->is_array()) throw unfit(fmt::format("{} must be an array", name));
    if (json != nullptr && json->size() > most_list_) throw too_long(fmt::format("the length of {} exceeds", name));
    return json;
  }

  [[nodiscard]] Ids ids(const Json& object, const char* name) const {
    const Json* const json = list(object, name);
    if (json == nullptr) return nullptr;
    std::vector<std::string> all;
    for (const Json& one : *json) all.push_back(id_of(one, name));
    return std::make_shared<const std::vector<std::string>>(std::move(all));
  }

  static HistoryEntry entry_of(const Json& json) {
    if (!json.is_object()) return {id_of(json, "history")};
    require_names(json, {"item", "value", "time"});
    const Json* const item = member(json, "item");
    const Json* const value = member(json, "value");
    if (item == nullptr) throw unfit(R"(each element of history must be an id or {"item": ID, "value": NUMBER})");
    const Json* const time = member(json, "time");
    if (time != nullptr && !time->is_string() && !time->is_number())
      throw unfit("a time in history must be a number or a date");
    const std::string when = time == nullptr ? "" : time->is_string() ? time->get<std::string>() : time->dump();
    if (value == nullptr) return {id_of(*item, "history"), std::nullopt, when};
    if (!value->is_number() || !(std::fabs(value->get<double>()) <= std::numeric_limits<float>::max())) {
      throw unfit("a value in history must be a number in the range of a 32-bit float");
    }
    return {id_of(*item, "history"), value->get<float>(), when};
  }

  /// An object becomes long rows, and a list one cell. In a URL, the JSON is a string.
  static std::shared_ptr<const FeatureTable> features_of(const Json& given) {
    if (given.is_string()) require_shallow(given.get<std::string>());
    const Json json = given.is_string() ? Json::parse(given.get<std::string>(), nullptr, false) : given;
    const auto table = std::make_shared<FeatureTable>(FeatureTable{"features"});
    table->ids.add("new user");
    if (!json.is_object() && !json.is_array())
      throw unfit(R"(features must be an object such as {"age": 25, "likes": ["a", "b"]}, or a list)");
    if (json.empty()) return table;
    if (json.is_array()) {
      table->columns.emplace_back().add(0, json.dump(-1, ' ', false, Json::error_handler_t::replace));
      return table;
    }
    table->columns = {{"(feature)"}, {"(value)"}};  // A model may have a column named "value".
    for (const auto& [name, value] : json.items()) {
      if (value.is_object()) throw unfit("the feature " + shown(name) + " must be a string, a number or a list");
      table->columns[0].add(0, name);
      table->columns[1].add(0, value.is_string() ? value.get<std::string>() : value.dump());
    }
    return table;
  }

  [[nodiscard]] std::uint32_t top_of(const Json& json) const {
    const auto top = whole_number_of(json.is_string() ? json.get<std::string>() : json.is_number() ? json.dump() : "");
    if (!top || *top == 0) throw unfit("top must be a positive integer");
    if (*top > most_list_) throw too_long("top exceeds");
    return *top;
  }

  /// What `object` says, and else what `ask` does. Their exclusions add up.
  [[nodiscard]] Ask ask_of(const Json& object, Ask ask, const Names& more) const {
    Names names = {"user", "history", "top", "allow", "exclude", "fallback", "include_seen", "features"};
    if (query_.kind == Query::Kind::kSimilar) names = {"item", "top", "allow", "exclude"};
    if (query_.kind == Query::Kind::kScore) names = {"user", "history", "items", "features"};
    names.insert(names.end(), more.begin(), more.end());
    require_names(object, names);
    const char* const subject = names.front().data();
    if (const Json* id = member(object, subject)) ask.id = id_of(*id, subject);
    if (const Json* top = member(object, "top")) ask.top = top_of(*top);
    if (Ids allow = ids(object, "allow")) ask.allow = std::move(allow);
    ask.exclude = joined_ids(ask.exclude, ids(object, "exclude"));
    if (Ids items = query_.kind == Query::Kind::kScore ? ids(object, "items") : nullptr) ask.items = std::move(items);
    if (const Json* history = list(object, "history")) {
      std::vector<HistoryEntry> entries;
      for (const Json& one : *history) entries.push_back(entry_of(one));
      ask.history = std::make_shared<const std::vector<HistoryEntry>>(std::move(entries));
    }
    if (const Json* features = member(object, "features")) ask.features = features_of(*features);
    if (const Json* fallback = member(object, "fallback")) {
      if (*fallback != "popular" && *fallback != "none") throw unfit("fallback must be popular or none");
      ask.falls_back = *fallback == "popular";
    }
    if (const Json* flag = member(object, "include_seen")) {
      ask.include_seen = *flag == true || *flag == "true" || *flag == "True" || *flag == "1";
      const bool is_false = *flag == false || *flag == "false" || *flag == "False" || *flag == "0";
      if (!ask.include_seen && !is_false) throw unfit("include_seen must be true or false");
    }
    return ask;
  }

  void add_asks(const Json& object, const char* many, Ask common) {
    const Json* const batch = list(object, "batch");
    const Ids subjects = ids(object, many);
    query_.is_batch = batch != nullptr || subjects;
    if ((batch != nullptr && subjects) || (query_.is_batch && (common.id || common.history || common.features))) {
      throw unfit(fmt::format("a single query, {} and batch cannot be combined; pass only one of them", many));
    }
    if (!query_.is_batch) add(common);
    for (std::size_t k = 0; batch != nullptr && k < batch->size(); ++k) {
      try {
        add(ask_of((*batch)[k], common, {}));
      } catch (const Refusal& refusal) {
        throw Refusal(refusal.status(), refusal.code(), fmt::format("batch[{}]: {}", k, refusal.what()));
      }
    }
    for (std::size_t k = 0; subjects && k < subjects->size(); ++k) {
      common.id = (*subjects)[k];
      add(common);
    }
  }

  void add(Ask ask) {
    if (!ask.id && !ask.history && !ask.features) {
      throw unfit(query_.kind == Query::Kind::kSimilar ? "item is required"
                                                       : "user is required, or history or features for a new user");
    }
    if (query_.kind == Query::Kind::kScore && !ask.items)
      throw unfit("items is required; pass the ids of the items to score");
    const auto size_of = [](const auto& given) { return given ? given->size() : 0; };
    asked_for_ += ask.top + size_of(ask.allow) + size_of(ask.exclude) + size_of(ask.items) + size_of(ask.history);
    if (asked_for_ > kListsOfRequest * most_list_)
      throw too_long(fmt::format("the total length of the lists in this batch exceeds {} times", kListsOfRequest));
    answered_ += ask.items ? ask.items->size() : ask.top;
    if (answered_ > kListsOfAnswer * most_list_)
      throw too_long(fmt::format("the number of results for this batch exceeds {} times", kListsOfAnswer));
    query_.asks.push_back(std::move(ask));
  }

  Query query_;
  std::size_t most_list_;
  std::size_t asked_for_ = 0;
  std::size_t answered_ = 0;
};

}  // namespace

Query parse_query(Query::Kind kind, std::string_view parameters, std::string_view body, std::size_t most_list) {
  Json object = object_of_body(body);
  const Json in_url = object_of_parameters(parameters);
  for (auto at = in_url.begin(); at != in_url.end(); ++at) {
    const auto [in_body, is_new] = object.emplace(at.key(), at.value());
    if (is_new || at.key() != "exclude" || !(in_body->is_array() || in_body->is_null())) continue;
    for (const Json& id : at.value()) in_body->push_back(id);
  }
  return QueryReader(kind, most_list).read(object);
}

std::string to_string(const ReadLevel& level) {
  if (level.kind == ReadLevel::Kind::kAt) return "at=" + level.version;
  if (level.kind == ReadLevel::Kind::kBounded) return fmt::format("bounded={}", level.max_lag);
  return level.kind == ReadLevel::Kind::kStrong ? "strong" : "eventual";
}

}  // namespace concerto::serve
