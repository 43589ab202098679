// What a stranger may send `concerto serve`: the bytes of a connection, in pieces as long as the first byte says, down
// to the query of each request in them. What is taken keeps the limits.
#include <cstdint>
#include <cstdlib>
#include <string_view>

#include "http/http_parser.hpp"
#include "serve/requests/requests.hpp"
#include "serve/requests/write_requests.hpp"

namespace {

using namespace concerto::serve;
using concerto::Ids;

constexpr std::size_t kMostBody = 1024;
constexpr std::size_t kMostList = 8;

void must(bool holds) {
  if (!holds) std::abort();
}

void check_query(Query::Kind kind, std::string_view parameters, std::string_view body) try {
  const Query query = parse_query(kind, parameters, body, kMostList);
  must(query.subqueries.size() <= kMostList && query.users.size() <= kMostList && query.items.size() <= kMostList);
  must(kind == Query::Kind::kFactors || query.is_batch || query.subqueries.size() == 1);
  must(!to_string(query.level).contains('/'));  // a version is no path
  for (const Subquery& ask : query.subqueries) {
    must(ask.top >= 1 && (ask.id || ask.history || ask.recent || ask.features) &&
         (kind != Query::Kind::kScore || ask.items));
    for (const Ids& ids : {ask.allow, ask.exclude, ask.items}) must(!ids || ids->size() <= kMostList);
  }
} catch (const Refusal& refusal) {
  must(refusal.status() == 400 || refusal.status() == 422);
}

void check_write(std::string_view body) try {
  static const concerto::Catalog catalog({}, 1);
  for (const concerto::StoredEvent& event :
       parse_interactions("", body, kMostList, catalog, 1'800'000'000'000'000).write.events)
    must(!event.user.empty() && !event.item.empty() && event.time > 0 &&
         !(event.user + event.item + event.type + event.key).contains('\0'));
} catch (const Refusal& refusal) {
  must(refusal.status() == 400 || refusal.status() == 422);
}

void check_request(const HttpRequest& request) {
  must(request.body.size() <= kMostBody && request.target.size() <= HttpParser::kMaxHeaderBytes);
  const std::string_view parameters = std::string_view(request.target).substr(request.target.find('?') + 1);
  for (const auto kind : {Query::Kind::kRecommend, Query::Kind::kSimilar, Query::Kind::kScore, Query::Kind::kFactors,
                          Query::Kind::kAudience, Query::Kind::kExplain, Query::Kind::kHistory})
    check_query(kind, parameters, request.body);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (size == 0) return 0;
  const std::string_view bytes(reinterpret_cast<const char*>(data + 1), size - 1);
  // A body is seldom as long as a header that was mutated apart from it says.
  if (bytes.starts_with('{') || bytes.starts_with('[')) check_query(static_cast<Query::Kind>(data[0] % 4), "", bytes);
  check_write(bytes);
  HttpParser parser(kMostBody);
  const std::size_t piece = 1 + data[0];
  for (std::size_t at = 0; at < bytes.size(); at += piece) {
    parser.feed(bytes.substr(at, piece));
    for (auto step = parser.next(); !std::holds_alternative<HttpParser::NeedsMore>(step); step = parser.next()) {
      if (std::holds_alternative<HttpProblem>(step)) return 0;
      if (const auto* request = std::get_if<HttpRequest>(&step)) check_request(*request);
    }
  }
  return 0;
}
