// By Boost.Beast.
#include "serve/http/http_parser.hpp"

#include <optional>
#include <utility>

#include <boost/beast/http/error.hpp>
#include <boost/beast/http/parser.hpp>
#include <boost/beast/http/status.hpp>
#include <boost/beast/http/string_body.hpp>
#include <fmt/format.h>

namespace concerto::serve {
namespace {

namespace http = boost::beast::http;

std::string owned_text(boost::beast::string_view view) {
  return {view.data(), view.size()};
}

}  // namespace

struct HttpParser::State {
  std::size_t most_body_bytes = 0;
  std::string unread{};
  std::optional<http::request_parser<http::string_body>> parser{};

  [[nodiscard]] HttpProblem too_large() const {
    return {
        413, "body_too_large",
        fmt::format("the request body exceeds {} bytes; send a smaller request or raise --max-body", most_body_bytes)};
  }

  [[nodiscard]] HttpProblem problem_of(const boost::beast::error_code& error) const {
    if (error == http::error::body_limit) return too_large();
    if (error == http::error::header_limit) {
      return {431, "header_too_large",
              fmt::format("the URL and headers exceed {} bytes; send the parameters in a POST body", kMostHeaderBytes)};
    }
    return {400, "bad_http", "the request is not valid HTTP/1.1: " + error.message()};
  }

  [[nodiscard]] HttpRequest take_request() {
    auto message = parser->release();
    parser.reset();
    return {owned_text(message.method_string()),
            owned_text(message.target()),
            owned_text(message[http::field::host]),
            owned_text(message[http::field::authorization]),
            std::move(message.body()),
            message.keep_alive()};
  }
};

HttpParser::HttpParser(std::size_t most_body_bytes) : state_(std::make_unique<State>()) {
  state_->most_body_bytes = most_body_bytes;
}

HttpParser::~HttpParser() = default;

void HttpParser::feed(std::string_view bytes) {
  state_->unread += bytes;
}

bool HttpParser::has_begun() const noexcept {
  return !state_->unread.empty() || state_->parser.has_value();
}

HttpParser::Step HttpParser::next() {
  State& state = *state_;
  while (!state.unread.empty()) {
    if (!state.parser) {
      state.parser.emplace().header_limit(kMostHeaderBytes);
      state.parser->body_limit(state.most_body_bytes);
    }
    auto& parser = *state.parser;
    const bool had_header = parser.is_header_done();
    boost::beast::error_code error;
    const std::size_t taken = parser.put(boost::asio::buffer(state.unread), error);
    state.unread.erase(0, taken);
    if (error && error != http::error::need_more) return state.problem_of(error);
    // Beast has no limit for the lines between the chunks of a body.
    if (error && state.unread.size() > kMostHeaderBytes) return state.problem_of(http::error::header_limit);
    if (parser.is_done()) return state.take_request();
    if (error || taken == 0) break;
    if (had_header || !parser.is_header_done()) continue;
    if (parser.content_length().value_or(0) > state.most_body_bytes) return state.too_large();
    if (boost::beast::iequals(parser.get()[http::field::expect], "100-continue")) return AwaitsContinue{};
  }
  return NeedsMore{};
}

std::string format_response(const HttpResponse& response, bool keeps_alive, bool has_body) {
  std::string text = fmt::format(
      "HTTP/1.1 {} {}\r\nContent-Type: {}\r\nContent-Length: {}\r\nConnection: {}\r\nCache-Control: no-store\r\n"
      "X-Content-Type-Options: nosniff\r\n",
      response.status, owned_text(http::obsolete_reason(http::int_to_status(response.status))), response.content_type,
      response.body.size(), keeps_alive ? "keep-alive" : "close");
  for (const auto& [name, value] : response.headers) text += fmt::format("{}: {}\r\n", name, value);
  text += "\r\n";
  if (has_body) text += response.body;
  return text;
}

}  // namespace concerto::serve
