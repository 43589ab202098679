// Implements the HTTP parser with Boost.Beast.
#include "http/http_parser.hpp"

#include <algorithm>
#include <cctype>
#include <ctime>
#include <optional>
#include <sstream>
#include <utility>
#include <vector>

#include <boost/beast/http/error.hpp>
#include <boost/beast/http/parser.hpp>
#include <boost/beast/http/status.hpp>
#include <boost/beast/http/string_body.hpp>
#include <fmt/chrono.h>
#include <fmt/format.h>

namespace concerto::serve {
namespace {

namespace http = boost::beast::http;

constexpr std::string_view kLastChunk = "0\r\n\r\n";

std::string owned_text(boost::beast::string_view view) {
  return {view.data(), view.size()};
}

std::string lower_case(std::string text) {
  for (char& letter : text) letter = static_cast<char>(std::tolower(static_cast<unsigned char>(letter)));
  return text;
}

/// Returns the comma-separated elements of all headers with this name, in lower case.
std::vector<std::string> header_list_values(const http::fields& fields, http::field name) {
  std::vector<std::string> codings;
  for (auto [at, end] = fields.equal_range(name); at != end; ++at) {
    std::istringstream list(lower_case(owned_text(at->value())));
    for (std::string one; std::getline(list >> std::ws, one, ',');) {
      one.erase(one.find_last_not_of(" \t") + 1);
      if (!one.empty()) codings.push_back(one);
    }
  }
  return codings;
}

/// Returns the offset of the host in an absolute target such as "http://host/path", or 0 for other targets.
std::size_t start_of_host(std::string_view target) {
  const std::string scheme = lower_case(std::string(target.substr(0, target.find(':'))));
  const bool is_absolute = (scheme == "http" || scheme == "https") && target.substr(scheme.size()).starts_with("://");
  return is_absolute ? scheme.size() + 3 : 0;
}

/// Checks the rules of RFC 9112, sections 3.2 and 6, that Beast does not enforce.
std::optional<HttpProblem> validate_header(const http::request_parser<http::string_body>& parser) {
  const auto bad = [](const char* why) {
    return HttpProblem{400, "bad_http", std::string("the request is not valid HTTP/1.1: ") + why};
  };
  const auto& header = parser.get();
  const bool is_old = header.version() < 11;
  if (header.count(http::field::transfer_encoding) > 0) {
    const std::vector<std::string> codings = header_list_values(header, http::field::transfer_encoding);
    if (is_old || header.count(http::field::content_length) > 0)
      return bad("Transfer-Encoding cannot be combined with Content-Length or HTTP/1.0");
    if (codings.empty() || codings.back() != "chunked" || !parser.chunked())
      return bad("Transfer-Encoding must end in chunked");
    if (codings.size() > 1) return HttpProblem{501, "bad_encoding", "the only supported Transfer-Encoding is chunked"};
  }
  const std::size_t hosts = header.count(http::field::host);
  if (hosts > 1 || (hosts == 0 && !is_old)) return bad("it must have exactly one Host header");
  if (header[http::field::host].find_first_of(" \t/?#@\\\"<>") != boost::beast::string_view::npos)
    return bad("the Host header must be HOST or HOST:PORT");
  if (std::ranges::any_of(header_list_values(header, http::field::content_encoding),
                          [](const std::string& coding) { return coding != "identity"; })) {
    return HttpProblem{415, "bad_encoding", "compressed bodies are not supported; send the body uncompressed"};
  }
  return std::nullopt;
}

}  // namespace

std::string host_name(std::string_view host) {
  const std::size_t end = host.starts_with('[') ? host.find(']') + 1 : host.find(':');
  return lower_case(std::string(host.substr(0, end == 0 ? host.size() : end)));
}

struct HttpParser::State {
  std::size_t most_body_bytes = 0;
  std::string unread{};
  std::optional<http::request_parser<http::string_body>> parser{};
  HttpRequest request{};

  [[nodiscard]] HttpProblem too_large() const {
    return {
        413, "body_too_large",
        fmt::format("the request body exceeds {} bytes; send a smaller request or raise --max-body", most_body_bytes)};
  }

  [[nodiscard]] HttpProblem to_http_problem(const boost::beast::error_code& error) const {
    if (error == http::error::body_limit) return too_large();
    if (error == http::error::header_limit && parser->get().target().empty() && unread.find('\n') >= kMaxHeaderBytes) {
      return {414, "url_too_long",
              fmt::format("the URL exceeds {} bytes; send the parameters in a POST body", kMaxHeaderBytes)};
    }
    if (error == http::error::header_limit) {
      return {431, "header_too_large",
              fmt::format("the URL and headers exceed {} bytes; send the parameters in a POST body", kMaxHeaderBytes)};
    }
    return {400, "bad_http", "the request is not valid HTTP/1.1: " + error.message()};
  }

  /// Copies the header fields into `request`. This happens before the body is parsed, because Beast merges trailer
  /// fields into the header, which RFC 9110 forbids.
  void read_header() {
    const auto& message = parser->get();
    std::string target = owned_text(message.target());
    std::string host = owned_text(message[http::field::host]);
    if (const std::size_t start = start_of_host(target); start > 0) {
      const std::size_t end = std::min(target.find_first_of("/?", start), target.size());
      host = target.substr(start, end - start);
      target = (target[end] == '/' ? "" : "/") + target.substr(end);
    }
    request = {owned_text(message.method_string()),
               std::move(target),
               host_name(host),
               owned_text(message[http::field::authorization]),
               "",
               message.keep_alive()};
    const std::string origin = lower_case(owned_text(message[http::field::origin]));
    request.is_cross_origin = !origin.empty() && origin.substr(start_of_host(origin)) != lower_case(host);
  }

  [[nodiscard]] HttpRequest take_request() {
    request.body = std::move(parser->get().body());
    parser.reset();
    return std::exchange(request, {});
  }
};

HttpParser::HttpParser(std::size_t most_body_bytes) : state_(std::make_unique<State>()) {
  state_->most_body_bytes = most_body_bytes;
}

HttpParser::~HttpParser() = default;

void HttpParser::feed(std::string_view bytes) {
  state_->unread += bytes;
}

bool HttpParser::has_partial_request() const noexcept {
  return !state_->unread.empty() || state_->parser.has_value();
}

HttpParser::Step HttpParser::next() {
  State& state = *state_;
  while (!state.unread.empty()) {
    if (!state.parser) {
      state.unread.erase(0, state.unread.find_first_not_of("\r\n"));  // Some clients end a body with an empty line.
      if (state.unread.empty()) break;
      state.parser.emplace().header_limit(kMaxHeaderBytes);
      state.parser->body_limit(state.most_body_bytes);
    }
    auto& parser = *state.parser;
    const bool had_header = parser.is_header_done();
    // Wait for more input if this may be an incomplete final chunk, on which Beast 1.74 fails an assertion.
    if (had_header && parser.chunked() && state.unread.starts_with('0') && state.unread.size() < kLastChunk.size())
      break;
    boost::beast::error_code error;
    const std::size_t taken = parser.put(boost::asio::buffer(state.unread), error);
    state.unread.erase(0, taken);
    if (error && error != http::error::need_more) return state.to_http_problem(error);
    // Beast has no limit for the lines between the chunks of a body.
    if (error && state.unread.size() > kMaxHeaderBytes) return state.to_http_problem(http::error::header_limit);
    if (!had_header && parser.is_header_done()) {
      if (std::optional<HttpProblem> problem = validate_header(parser)) return *std::move(problem);
      state.read_header();
    }
    if (parser.is_done()) return state.take_request();
    if (error || taken == 0) break;
    if (had_header || !parser.is_header_done()) continue;
    if (parser.content_length().value_or(0) > state.most_body_bytes) return state.too_large();
    if (parser.get().version() >= 11 && boost::beast::iequals(parser.get()[http::field::expect], "100-continue"))
      return AwaitsContinue{};
  }
  return NeedsMore{};
}

std::string format_response(const HttpResponse& response, bool keeps_alive, bool has_body) {
  std::string text = fmt::format(
      "HTTP/1.1 {} {}\r\nContent-Type: {}\r\nContent-Length: {}\r\nConnection: {}\r\nCache-Control: no-store\r\n"
      "X-Content-Type-Options: nosniff\r\nDate: {:%a, %d %b %Y %H:%M:%S} GMT\r\n",
      response.status, owned_text(http::obsolete_reason(http::int_to_status(response.status))), response.content_type,
      response.body.size(), keeps_alive ? "keep-alive" : "close", fmt::gmtime(std::time(nullptr)));
  for (const auto& [name, value] : response.headers) text += fmt::format("{}: {}\r\n", name, value);
  text += "\r\n";
  if (has_body) text += response.body;
  return text;
}

}  // namespace concerto::serve
