// The rules of RFC 9112 on framing, Host and the form of the target, however the bytes are split.
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include <gmock/gmock.h>

#include "http/http_parser.hpp"
#include "http/prometheus_text.hpp"

namespace concerto::serve {
namespace {

/// The status of the first problem, or else the host and the target of the first request.
std::string outcome_of(std::string_view bytes, std::size_t piece) {
  HttpParser parser(64);
  for (std::size_t at = 0; at < bytes.size(); at += piece) {
    parser.feed(bytes.substr(at, piece));
    const HttpParser::Step step = parser.next();
    if (const auto* problem = std::get_if<HttpProblem>(&step)) return std::to_string(problem->status);
    if (const auto* request = std::get_if<HttpRequest>(&step)) return request->host + " " + request->target;
  }
  return "incomplete";
}

TEST(HttpRules, ATrailerIsNoHeader) {
  HttpParser parser(64);
  parser.feed(
      "POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n0\r\nAuthorization: x\r\n\r\n");
  const auto request = std::get<HttpRequest>(parser.next());
  EXPECT_EQ(request.authorization, "");
  EXPECT_EQ(request.body, "a");
}

TEST(HttpRules, LabelsAreValidText) {
  PrometheusText text;
  text.family("a", "A.").add(1, {{"name", "caf\xe9\"\n"}});
  EXPECT_THAT(std::move(text).response().body, testing::HasSubstr("{name=\"caf\xef\xbf\xbd\\\"\\n\"} 1"));
}

TEST(HttpRules, HoldForEverySplit) {
  const std::string post = "POST / HTTP/1.1\r\nHost: h\r\n";
  const std::string rest = "\r\n0\r\n\r\nGET /next HTTP/1.1\r\nHost: h\r\n\r\n";
  const std::vector<std::pair<std::string, std::string>> cases = {
      {post + "Transfer-Encoding: gzip\r\n" + rest, "400"},
      {post + "Transfer-Encoding: chunked, gzip\r\n" + rest, "400"},
      {post + "Transfer-Encoding: chunked\r\nTransfer-Encoding: identity\r\n" + rest, "400"},
      {post + "Transfer-Encoding:\r\n" + rest, "400"},
      {post + "Transfer-Encoding: gzip\r\nContent-Length: 5\r\n" + rest, "400"},
      {post + "Content-Length: 5\r\nTransfer-Encoding: chunked\r\n" + rest, "400"},
      {"POST / HTTP/1.0\r\nTransfer-Encoding: chunked\r\n" + rest, "400"},
      {post + "Transfer-Encoding: gzip, chunked\r\n" + rest, "501"},
      {post + "Transfer-Encoding: Chunked\r\n" + rest, "h /"},
      {post + "Content-Encoding: gzip\r\nContent-Length: 5\r\n" + rest, "415"},
      {"GET / HTTP/1.1\r\n\r\n", "400"},
      {post + "Transfer-Encoding: chunked\r\n\r\n0\r\nHost: trailer\r\n\r\n", "h /"},
      {"GET / HTTP/1.0\r\n\r\n", " /"},
      {"GET / HTTP/1.1\r\nHost: a\r\nHost: a\r\n\r\n", "400"},
      {"GET / HTTP/1.1\r\nHost: a b\r\n\r\n", "400"},
      {"\r\n\r\nGET /a HTTP/1.1\r\nHost: LocalHost:80\r\n\r\n", "localhost /a"},
      {"GET /a HTTP/1.1\r\nHost: [::1]:80\r\n\r\n", "[::1] /a"},
      {"GET HTTP://Shop:1/a?b=http://c HTTP/1.1\r\nHost: other\r\n\r\n", "shop /a?b=http://c"},
      {"GET https://shop?b HTTP/1.1\r\nHost: other\r\n\r\n", "shop /?b"},
      {"GET http://shop HTTP/1.1\r\nHost: other\r\n\r\n", "shop /"},
      {"GET /" + std::string(40'000, 'a') + " HTTP/1.1\r\nHost: h\r\n\r\n", "414"},
      {"GET /" + std::string(20'000, 'a') + " HTTP/1.1\r\nA: " + std::string(40'000, 'a') + "\r\n\r\n", "431"},
  };
  for (const auto& [bytes, expected] : cases) {
    for (const std::size_t piece : {1, 7, 16'384, 100'000})
      EXPECT_EQ(outcome_of(bytes, piece), expected) << bytes.substr(0, 90) << " in pieces of " << piece;
  }
}

TEST(HttpRules, AResponseHasItsDate) {
  EXPECT_THAT(format_response({}, true, true),
              testing::ContainsRegex("\r\nDate: [A-Z][a-z]{2}, [0-9]{2} [A-Z][a-z]{2} [0-9]{4} [0-9:]{8} GMT\r\n"));
}

}  // namespace
}  // namespace concerto::serve
