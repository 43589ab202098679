// Implements the parsing of query strings and JSON bodies.
#include "serve/requests/json_fields.hpp"

#include <charconv>
#include <cmath>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "concerto/base/error.hpp"

#include "base/nearest.hpp"
#include "data/times/timeline.hpp"

namespace concerto::serve {

Refusal invalid_request(const std::string& message) {
  return {422, "invalid", message};
}

std::string quote_for_error(std::string_view text) {
  return fmt::format("\"{}\"", text.substr(0, 80));
}

std::string percent_decoded(std::string_view text, char plus) {
  std::string decoded;
  for (std::size_t at = 0; at < text.size(); ++at) {
    unsigned value = static_cast<unsigned char>(text[at] == '+' ? plus : text[at]);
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

namespace {

/// Splits `text` at each `mark`, and calls `visit` for every nonempty part.
template <class Visit>
void for_each_part(std::string_view text, char mark, const Visit& visit) {
  for (std::size_t at = 0; at < text.size();) {
    const std::string_view part = text.substr(at, text.find(mark, at) - at);
    if (!part.empty()) visit(part);
    at += part.size() + 1;
  }
}

}  // namespace

Json parse_query_string(std::string_view parameters) {
  const Names lists = {"users", "items", "allow", "exclude", "history", "recent"};
  Json object = Json::object();
  for_each_part(parameters, '&', [&](std::string_view pair) {
    const std::size_t equals = std::min(pair.find('='), pair.size());
    std::string name = percent_decoded(pair.substr(0, equals));
    std::string_view value = pair.substr(std::min(equals + 1, pair.size()));
    if (name == "strong" || name == "eventual" || name == "bounded" || name == "at") {
      name = "level";
      value = pair;
    }
    if (name == "where" || name == "cap") return object[name].push_back(percent_decoded(value));
    if (std::ranges::count(lists, name) == 0) {
      if (!object.emplace(name, percent_decoded(value)).second)
        throw invalid_request(quote_for_error(name) + " is specified more than once");
      return;
    }
    Json& list = *object.emplace(name, Json::array()).first;
    for_each_part(value, ',', [&](std::string_view id) { list.push_back(percent_decoded(id)); });
  });
  return object;
}

/// Throws Refusal if the body is nested more deeply than any valid request.
void require_shallow_json(std::string_view body) {
  constexpr int kDeepestRequest = 8;
  int depth = 0;
  bool is_text = false;
  for (std::size_t at = 0; at < body.size(); ++at) {
    const char letter = body[at];
    if (is_text && letter == '\\') ++at;
    if (letter == '"') is_text = !is_text;
    if (!is_text && (letter == ']' || letter == '}')) --depth;
    if (!is_text && (letter == '[' || letter == '{') && ++depth > kDeepestRequest)
      throw invalid_request("the request body is nested too deeply");
  }
}

Json parse_json_body(std::string_view body, const char* batch) {
  if (body.find_first_not_of(" \t\r\n") == std::string_view::npos) return Json::object();
  require_shallow_json(body);
  Json json;
  try {
    json = Json::parse(body);
  } catch (const Json::parse_error& error) {
    throw Refusal(400, "bad_json", fmt::format("the request body is not valid JSON (byte {})", error.byte));
  } catch (const Json::exception&) {
    throw Refusal(400, "bad_json", "the request body contains a number that is too large");
  }
  if (json.is_array()) return {{batch, std::move(json)}};
  if (!json.is_object())
    throw invalid_request("the request body must be an object, or an array of objects for a batch");
  return json;
}

const Json* find_json_member(const Json& object, const char* name) {
  const auto found = object.find(name);
  return found == object.end() || found->is_null() ? nullptr : &*found;
}

void require_known_members(const Json& object, const Names& names) {
  if (!object.is_object()) throw invalid_request("batch must be an array of objects");
  for (auto at = object.begin(); at != object.end(); ++at) {
    if (std::ranges::count(names, at.key()) > 0) continue;
    const std::string_view meant = likely_word(at.key().substr(0, 80), names);
    throw invalid_request(fmt::format("unknown parameter {}; {}", quote_for_error(at.key()),
                                      meant.empty() ? fmt::format("the valid parameters are {}", fmt::join(names, ", "))
                                                    : fmt::format("did you mean {}?", meant)));
  }
}

std::string parse_json_id(const Json& json, const char* name) {
  if (json.is_string()) return json.get<std::string>();
  if (json.is_number_integer()) return json.dump();
  throw invalid_request(fmt::format("an id in {} must be a string or an integer", name));
}

StoredEvent parse_json_event(const Json& object) {
  const Json* const item = find_json_member(object, "item");
  if (item == nullptr) throw invalid_request("item is required in each interaction");
  StoredEvent event{"", parse_json_id(*item, "item")};
  if (const Json* type = find_json_member(object, "type")) event.type = parse_json_id(*type, "type");
  if (const Json* value = find_json_member(object, "value")) {
    if (!value->is_number() || !(std::fabs(value->get<double>()) <= 1e15))
      throw invalid_request("value must be a number between -1e15 and 1e15");
    event.value = value->get<float>();
  }
  const Json* const time = find_json_member(object, "time");
  if (time == nullptr) return event;
  const std::string text = time->is_string() ? time->get<std::string>() : time->is_number() ? time->dump() : "?";
  try {
    const std::array<std::string_view, 1> texts{text};
    const double seconds = data::times_to_seconds(read_times(std::span<const std::string_view>(texts), "time")).at(0);
    if (seconds < 0.0 || seconds > 1e12)
      throw invalid_request("time must be a date or a Unix time after 1970, not " + quote_for_error(text));
    event.time = std::max<std::int64_t>(std::llround(1e6 * seconds), 1);
  } catch (const Error& error) {
    throw invalid_request(error.what());
  }
  return event;
}

}  // namespace concerto::serve
