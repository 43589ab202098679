// From the bytes of a client to a query: HTTP, parameters and bodies, tokens, rates.
#include "serve/requests/requests.hpp"

#include <random>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "concerto/base/error.hpp"

#include "http/access/rate_limit.hpp"
#include "http/access/tokens.hpp"
#include "http/http_parser.hpp"

namespace concerto::serve {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;

Query recommend_query(std::string_view parameters, std::string_view body = "") {
  return parse_query(Query::Kind::kRecommend, parameters, body, 4);
}

TEST(Requests, UrlAndBodyHaveTheSameNamesAndTheBodyWins) {
  const Query query = recommend_query("user=a%2Cb+c&top=2&exclude=x,y%2Cz&exclude=w&bounded=3", R"({"top": 3})");
  ASSERT_EQ(query.subqueries.size(), 1U);
  EXPECT_EQ(query.subqueries[0].id, "a,b c");
  EXPECT_EQ(query.subqueries[0].top, 3U);
  EXPECT_THAT(*query.subqueries[0].exclude, ElementsAre("x", "y,z", "w"));
  EXPECT_EQ(query.level, (ReadLevel{ReadLevel::Kind::kBounded, 3}));
  EXPECT_FALSE(query.is_batch);
}

TEST(Requests, ExclusionsAddUp) {
  const Query query = recommend_query(
      "exclude=url",
      R"({"exclude": ["body"], "batch": [{"user": 1, "exclude": ["own"]}, {"user": 2, "exclude": []}]})");
  ASSERT_EQ(query.subqueries.size(), 2U);
  EXPECT_THAT(*query.subqueries[0].exclude, ElementsAre("body", "url", "own"));
  EXPECT_THAT(*query.subqueries[1].exclude, ElementsAre("body", "url"));
  EXPECT_THAT(*recommend_query("exclude=url", R"({"user": 1, "exclude": null})").subqueries[0].exclude,
              ElementsAre("url"));
}

TEST(Requests, ABatchSharesWhatItSaysForAll) {
  const Query query =
      recommend_query("", R"({"top": 2, "allow": [1], "batch": [{"user": 7}, {"history": [8], "top": 1}]})");
  ASSERT_EQ(query.subqueries.size(), 2U);
  EXPECT_EQ(query.subqueries[0].id, "7");
  EXPECT_EQ(query.subqueries[0].top, 2U);
  EXPECT_EQ(query.subqueries[1].top, 1U);
  EXPECT_EQ(query.subqueries[0].allow, query.subqueries[1].allow);
}

TEST(Requests, LevelsAreWrittenAsTheyAreRead) {
  for (const std::string level : {"strong", "bounded=2", "eventual", "at=best"}) {
    EXPECT_EQ(to_string(recommend_query("user=1&level=" + level).level), level);
    EXPECT_EQ(to_string(recommend_query("user=1&" + level).level), level);
  }
}

TEST(Requests, WhatIsWrongIsSaid) {
  const std::vector<std::tuple<std::string, std::string, unsigned, std::string>> cases = {
      {"user=%4", "", 400, "%25"},
      {"", "{", 400, "not valid JSON"},
      {"", R"({"user": 1e999})", 400, "too large"},
      {"", "7", 422, "an object"},
      {"", std::string(100'000, '['), 422, "deeply"},
      {"", "", 422, "user is required"},
      {"usr=1", "", 422, "did you mean user"},
      {"", R"([{"user": 1}, {"usr": 2}])", 422, "batch[1]: "},
      {"user=1&user=2", "", 422, "more than once"},
      {"user=1&top=0", "", 422, "a positive integer"},
      {"user=1&top=5", "", 422, "--max-list"},
      {"user=1&allow=a,b,c,d,e", "", 422, "allow exceeds 4"},
      {"user=1&users=2", "", 422, "cannot be combined"},
      {"user=1&at=../other", "", 422, "level must be"},
      {"user=1&bounded=-1", "", 422, "level must be"},
      {"", R"({"user": 1.5})", 422, "a string or an integer"},
      {"", R"({"history": [{"item": 1, "value": 1e300}]})", 422, "32-bit"},
  };
  for (const auto& [parameters, body, status, words] : cases) {
    try {
      (void)recommend_query(parameters, body);
      ADD_FAILURE() << "taken: " << words;
    } catch (const Refusal& refusal) {
      EXPECT_EQ(refusal.status(), status) << words;
      EXPECT_THAT(refusal.what(), HasSubstr(words));
    }
  }
}

TEST(Http, RequestsAreTheSameHoweverTheBytesAreCut) {
  const std::string bytes =
      "GET /a?b=c HTTP/1.1\r\nHost: h\r\nAuthorization: Bearer t\r\n\r\n"
      "POST /b HTTP/1.1\r\nHost: h\r\nContent-Length: 3\r\n\r\nabc"
      "POST /c HTTP/1.1\r\nHost: h\r\nConnection: close\r\nTransfer-Encoding: "
      "chunked\r\n\r\n2\r\nde\r\n1\r\nf\r\n0\r\n\r\n";
  for (unsigned seed = 0; seed < 200; ++seed) {
    std::mt19937 draw(seed);
    HttpParser parser(16);
    std::vector<std::string> seen;
    for (std::size_t at = 0, count = 0; at < bytes.size(); at += count) {
      count = 1 + draw() % (1 + seed);
      parser.feed(std::string_view(bytes).substr(at, count));
      for (auto step = parser.next(); !std::holds_alternative<HttpParser::NeedsMore>(step); step = parser.next()) {
        const auto& request = std::get<HttpRequest>(step);
        seen.push_back(request.target + "|" + request.authorization + "|" + request.body +
                       (request.keeps_alive ? "" : "."));
      }
    }
    EXPECT_THAT(seen, ElementsAre("/a?b=c|Bearer t|", "/b||abc", "/c||def.")) << seed;
    EXPECT_FALSE(parser.has_partial_request());
  }
}

TEST(Http, LimitsAreKeptBeforeTheBytesAre) {
  const std::vector<std::pair<std::string, unsigned>> cases = {
      {"POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 17\r\n\r\n", 413},
      {"POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n11\r\n", 413},
      {"GET /" + std::string(HttpParser::kMaxHeaderBytes, 'a'), 414},
      {"GET / HTTP/1.1\r\nA: " + std::string(HttpParser::kMaxHeaderBytes, 'a'), 431},
      {"POST / HTTP/1.1\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\n", 400},
      {"\x16\x03\x01 hello\r\n\r\n", 400},
  };
  for (const auto& [bytes, status] : cases) {
    HttpParser parser(16);
    parser.feed(bytes);
    const HttpParser::Step step = parser.next();
    ASSERT_TRUE(std::holds_alternative<HttpProblem>(step)) << bytes.substr(0, 60);
    EXPECT_EQ(std::get<HttpProblem>(step).status, status) << bytes.substr(0, 60);
  }
}

TEST(Tokens, AFileIsReadAsItWasWrittenAndHasNoSecret) {
  const std::string secret = generate_token();
  const std::vector<Token> tokens = {{"shop", Role::kReader, 5, digest_of_token(secret)},
                                     {"ops", Role::kOperator, 6, digest_of_token(generate_token())}};
  EXPECT_EQ(parse_tokens(format_tokens(tokens), "f"), tokens);
  EXPECT_THAT(format_tokens(tokens), testing::Not(HasSubstr(secret)));
  EXPECT_THROW((void)parse_tokens("shop reader 5 " + secret, "f"), Error);
  EXPECT_THROW((void)parse_tokens("shop admin 5 " + tokens[0].digest, "f"), Error);
}

TEST(Rates, EachClientHasASecondOfItsOwn) {
  RateLimit limit(10);
  const RateLimit::Time begin{std::chrono::hours(1)};
  const auto admitted = [&](const std::string& client, int milliseconds) {
    int count = 0;
    while (limit.try_acquire(client, begin + std::chrono::milliseconds(milliseconds))) ++count;
    return count;
  };
  EXPECT_EQ(admitted("a", 0), 10);
  EXPECT_EQ(admitted("b", 0), 10);
  EXPECT_EQ(admitted("a", 300), 3);
  EXPECT_EQ(admitted("a", 60'000), 10);
}

}  // namespace
}  // namespace concerto::serve
