// Finds the URL and the region of a bucket, and makes requests with libcurl.
#include "arrow_module/s3/client.hpp"

#include <algorithm>
#include <cstring>
#include <regex>
#include <utility>
#include <vector>

#include <unistd.h>

#include "arrow_module/s3/process_wide.hpp"
#include "http_client/curl.hpp"
#include "io/storage/requests.hpp"

namespace concerto::arrow_module {
namespace {

// Timeouts for an unresponsive server. `kStallTimeoutSeconds` is short enough that three timeouts in a row take less
// than 30 seconds. The longer timeout applies to requests with a body.
constexpr long kStallTimeoutSeconds = 7;
constexpr long kWriteStallTimeoutSeconds = 60;
constexpr std::size_t kSchemeLength = std::string_view("s3://").size();

/// Returns the libcurl that this module is linked to. A wheel has its own copy under another name. The object is never
/// destroyed, because threads may use it while the process exits.
const CurlLibrary& linked_curl() {
  static const auto* const library =  // NOLINT(*-owning-memory)
      new CurlLibrary{SharedLibrary(SharedLibrary::file_containing(reinterpret_cast<const void*>(&curl_global_init)))};
  return *library;
}

struct ClientState {
  CURLcode started = curl_global_init(CURL_GLOBAL_DEFAULT);
  std::map<std::string, AwsSettings> buckets;
  /// Idle connections by process id, because a forked child must not use those of its parent.
  std::map<pid_t, std::vector<CurlHandle>> idle;
};

CurlHandle acquire_curl_handle() {
  const ProcessWide<ClientState> shared;
  std::vector<CurlHandle>& idle = shared->idle[getpid()];
  if (idle.empty()) return CurlHandle(linked_curl());
  CurlHandle curl = std::move(idle.back());
  idle.pop_back();
  return curl;
}

AwsSettings bucket_settings(const std::string& bucket) {
  const ProcessWide<ClientState> shared;
  return shared->buckets.contains(bucket) ? shared->buckets[bucket] : read_aws_settings("s3");
}

std::string url_encoded(const std::string& text, bool keeps_slashes) {
  std::string encoded = linked_curl().url_encoded(text);
  for (std::size_t at = 0; keeps_slashes && (at = encoded.find("%2F", at)) != std::string::npos;)
    encoded.replace(at, 3, "/");
  return encoded;
}

std::string format_query(const Fields& fields) {
  std::string query;
  for (const auto& [name, value] : fields)
    query.append(query.empty() ? "" : "&").append(name).append("=").append(url_encoded(value, false));
  return query;
}

bool is_host_label(const std::string& name) {
  return !name.empty() && name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-") == std::string::npos;
}

std::string url_of_service(const std::string& service, const AwsSettings& settings) {
  std::string url = settings.endpoint.substr(0, settings.endpoint.find_last_not_of('/') + 1);
  // In GovCloud, the ordinary endpoint of STS is the FIPS endpoint.
  const bool is_fips_name = settings.uses_fips && !(service == "sts" && settings.region.starts_with("us-gov-"));
  if (url.empty()) {
    url = service + (is_fips_name ? "-fips." : ".") + settings.region +
          (settings.region.starts_with("cn-") ? ".amazonaws.com.cn" : ".amazonaws.com");
  }
  return (url.contains("://") ? "" : "https://") + url;
}

std::string request_url(const Request& request, const std::string& bucket, const AwsSettings& settings) {
  std::string url = url_of_service("s3", settings);
  if (settings.endpoint.empty() && is_host_label(bucket)) {
    url.insert(url.find("://") + 3, bucket + '.');
  } else {
    url += '/' + url_encoded(bucket, false);
  }
  return request.is_for_bucket ? url : url + '/' + url_encoded(object_key(request.address), true);
}

std::size_t path_offset(const std::string& url) {
  return std::min(url.find('/', url.find("://") + 3), url.size());
}

struct Transfer {
  const CurlHandle& curl;
  std::span<std::byte> into;
  Response response{};

  static std::size_t on_header(const char* data, std::size_t /*one*/, std::size_t size, void* self) {
    const std::string_view line(data, size);
    const std::string name = lower_case(std::string(line.substr(0, line.find(':'))));
    if (const std::size_t begin = line.find_first_not_of(" \t\r\n", name.size() + 1); begin < size)
      static_cast<Transfer*>(self)->response.headers[name] =
          line.substr(begin, line.find_last_not_of(" \r\n") + 1 - begin);
    return size;
  }

  static std::size_t on_body(const char* data, std::size_t /*one*/, std::size_t size, void* self) {
    auto& [curl, into, response] = *static_cast<Transfer*>(self);
    response.status = curl.info(CURLINFO_RESPONSE_CODE);
    if (into.empty() || response.status >= 300) {
      response.body.append(data, size);
      return size;
    }
    if (size > into.size() - response.received) return 0;
    std::memcpy(into.data() + response.received, data, size);
    response.received += size;
    return size;
  }
};

/// Throws the error for a failed transfer. It omits libcurl's message, which contains the endpoint.
[[noreturn]] void fail_transfer(CURLcode code, const std::string& address) {
  constexpr const char* kNoTls =
      "cannot make a TLS connection to the object store; check AWS_CA_BUNDLE, and that the endpoint begins with "
      "http:// if it does not use TLS";
  if (code == CURLE_PEER_FAILED_VERIFICATION || code == CURLE_SSL_CACERT_BADFILE)
    throw Error(ErrorCode::kIo, kNoTls, address);
  if (code == CURLE_WRITE_ERROR)
    throw Error(ErrorCode::kIo, "the server does not send ranges of objects; check AWS_ENDPOINT_URL", address);
  if (code == CURLE_SSL_CONNECT_ERROR) throw storage::TemporaryRejection(ErrorCode::kIo, kNoTls, address);
  constexpr const char* kUnreachable =
      "cannot reach the object store; check the network, AWS_ENDPOINT_URL, AWS_REGION and the proxy variables";
  if (code == CURLE_COULDNT_RESOLVE_HOST || code == CURLE_COULDNT_RESOLVE_PROXY || code == CURLE_COULDNT_CONNECT)
    throw storage::TemporaryRejection(ErrorCode::kIo, kUnreachable, address);
  throw storage::TemporaryError(ErrorCode::kIo, kUnreachable, address);
}

/// Signs and sends a single request. `url` must not include the query string.
Response perform_request(const Request& request, std::string url, const std::string& service,
                         const AwsSettings& settings, const Credentials& credentials) {
  const std::size_t host = url.find("://") + 3;
  const std::size_t path = path_offset(url);
  if (path == url.size()) url += '/';
  const std::string query = format_query(request.query);

  const bool has_body = request.method == "PUT" || request.method == "POST";
  Fields headers = request.headers;
  headers["host"] = url.substr(host, path - host);
  if (has_body) headers.emplace("content-type", "application/octet-stream");
  sign(request.method, url.substr(path), query, request.body, settings.region, service, credentials, headers);
  std::vector<std::string> lines{"User-Agent: concerto"};
  for (const auto& [name, value] : headers) lines.push_back((name + ": ").append(value));

  CurlHandle curl = acquire_curl_handle();
  Transfer transfer{curl, request.into};
  curl.prepare(query.empty() ? url : url + '?' + query, lines);
  curl.set(CURLOPT_PATH_AS_IS, 1L);
  curl.set(CURLOPT_CUSTOMREQUEST, request.method.c_str());
  // libcurl reads the proxy environment variables itself, but ignores the upper-case HTTP_PROXY, so set that proxy
  // here.
  if (const std::string proxy = first_nonempty_env({"http_proxy", "HTTP_PROXY"}, "");
      !proxy.empty() && url.starts_with("http:"))
    curl.set(CURLOPT_PROXY, proxy.c_str());
  curl.set(CURLOPT_SUPPRESS_CONNECT_HEADERS, 1L);
  curl.set(CURLOPT_BUFFERSIZE, 256L * 1024);
  curl.set(CURLOPT_CONNECTTIMEOUT, kStallTimeoutSeconds);
  curl.set(CURLOPT_LOW_SPEED_LIMIT, 1L);
  curl.set(CURLOPT_LOW_SPEED_TIME, request.body.empty() ? kStallTimeoutSeconds : kWriteStallTimeoutSeconds);
  // Use a new connection, because libcurl silently resends a request if a reused connection breaks.
  if (request.is_sent_once) curl.set(CURLOPT_FRESH_CONNECT, 1L);
  if (!settings.ca_bundle.empty()) {
    curl.set(CURLOPT_CAINFO, settings.ca_bundle.c_str());
    curl.set(CURLOPT_PROXY_CAINFO, settings.ca_bundle.c_str());
  }
  if (has_body) {
    curl.set(CURLOPT_POSTFIELDS, request.body.empty() ? "" : request.body.data());
    curl.set(CURLOPT_POSTFIELDSIZE_LARGE, static_cast<curl_off_t>(request.body.size()));
  }
  curl.set(CURLOPT_HEADERFUNCTION, Transfer::on_header);
  curl.set(CURLOPT_HEADERDATA, &transfer);
  curl.set(CURLOPT_WRITEFUNCTION, Transfer::on_body);
  curl.set(CURLOPT_WRITEDATA, &transfer);
  const CURLcode code = curl.perform();
  const long tunnel = curl.info(CURLINFO_HTTP_CONNECTCODE);
  transfer.response.status = curl.info(CURLINFO_RESPONSE_CODE);
  curl.reset();
  if (tunnel == 403 || tunnel == 407 || transfer.response.status == 407)
    throw Error(ErrorCode::kBadInput, "the proxy refuses the request; check HTTPS_PROXY, HTTP_PROXY and NO_PROXY",
                request.address);
  if (code != CURLE_OK) fail_transfer(tunnel >= 300 ? CURLE_COULDNT_CONNECT : code, request.address);
  ProcessWide<ClientState>()->idle[getpid()].push_back(std::move(curl));
  return transfer.response;
}

std::string region_from_response(Response response) {
  const std::string& header = response.headers["x-amz-bucket-region"];
  const std::string region = header.empty() ? response.xml_element("Region") : header;
  return is_host_label(region) ? region : "";
}

/// Returns the host and the path of a URL without a query. An object of AWS gets the same result in every region, and
/// whether its bucket is in the host or in the path. Other names in AWS's domain may belong to any customer.
std::string resource_of(const std::string& url) {
  const std::regex s3_host(R"((?:(.+)\.)?s3(-fips)?(?:[.-][a-z]{2}(?:-[a-z]+)+-\d+)?(\.amazonaws\.com(?:\.cn)?))");
  std::string host = linked_curl().host_of(url);
  if (std::smatch parts; std::regex_match(host, parts, s3_host))
    host = parts.format(parts[1].matched ? "s3$2$3/$1" : "s3$2$3");
  const std::string resource = host + url_decoded(url.substr(path_offset(url)));
  return resource.ends_with('/') ? resource : resource + '/';
}

/// Returns whether a redirect is safe to follow. Its target receives the session token and the data, so it must be the
/// same object in the same bucket, and must not drop TLS.
bool is_safe_redirect(const std::string& url, const std::string& location) {
  const bool keeps_tls =
      location.starts_with("https://") || (location.starts_with("http://") && url.starts_with("http:"));
  return keeps_tls && resource_of(location) == resource_of(url);
}

}  // namespace

std::string Response::xml_element(const std::string& name) const {
  const std::size_t tag = body.find('<' + name + '>');
  const std::size_t begin = tag + name.size() + 2;
  return tag == std::string::npos ? "" : body.substr(begin, body.find('<', begin) - begin);
}

std::string Response::reason() const {
  return xml_element("Code").empty() ? "with HTTP status " + std::to_string(status) : xml_element("Code").substr(0, 40);
}

bool Response::is_for_other_region() const {
  return status == 301 || reason() == "AuthorizationHeaderMalformed" ||
         reason() == "IllegalLocationConstraintException";
}

bool Response::has_expired_token() const {
  return reason() == "ExpiredToken" || reason() == "TokenRefreshRequired";
}

Response send(const Request& request) {
  constexpr int kMaxRedirects = 5;
  const std::string bucket =
      request.address.substr(kSchemeLength, request.address.find('/', kSchemeLength) - kSchemeLength);
  AwsSettings settings = bucket_settings(bucket);
  Credentials credentials = current_credentials();
  std::string url = request_url(request, bucket, settings);
  bool has_moved = false;
  bool is_renewed = false;
  for (int detours = 0;; ++detours) {
    Response response = perform_request(request, url, "s3", settings, credentials);
    if (response.status < 300 || (response.status == 404 && has_moved))
      ProcessWide<ClientState>()->buckets[bucket] = settings;
    if (response.status < 300 || response.status > 403 || detours == kMaxRedirects) return response;
    std::string region = region_from_response(response);
    if (region.empty() && response.is_for_other_region()) {
      // Ask for the region with an empty listing. AWS includes the region in every response to a listing, even in an
      // error.
      const Request question{
          .method = "GET", .address = request.address, .query = {{"max-keys", "0"}}, .is_for_bucket = true};
      region = region_from_response(
          perform_request(question, request_url(question, bucket, settings), "s3", settings, credentials));
    }
    const std::string& target = response.headers["location"];
    const std::string location = target.substr(0, target.find('?'));
    if (response.has_expired_token() || response.reason().starts_with("InvalidToken") ||
        response.reason() == "InvalidAccessKeyId") {
      if (std::exchange(is_renewed, true)) return response;
      const Credentials rejected = std::exchange(credentials, current_credentials(&credentials));
      if (credentials == rejected) return response;
    } else if (!region.empty() && region != settings.region && response.status <= 400) {
      settings.region = region;
      const std::string moved = request_url(request, bucket, settings);
      if (!is_safe_redirect(url, moved)) return response;
      url = moved;
      has_moved = true;
    } else if ((response.status == 307 || response.status == 308) && is_safe_redirect(url, location)) {
      url = location;
    } else {
      return response;
    }
  }
}

Response send_to_sts(const Fields& form, const Credentials& caller, const std::string& place) {
  const AwsSettings settings = read_aws_settings("sts");
  const std::string body = format_query(form);
  try {
    return perform_request({"POST", place, {}, {{"content-type", "application/x-www-form-urlencoded"}}, body},
                           url_of_service("sts", settings), "sts", settings, caller);
    // Report that the request had no effect, because only STS was contacted and nothing was sent to S3 yet.
  } catch (const storage::TemporaryError&) {
    throw storage::TemporaryRejection(
        ErrorCode::kIo, "cannot reach STS to assume the role; check the network and AWS_ENDPOINT_URL_STS", place);
  }
}

std::string object_key(const std::string& address) {
  const std::size_t slash = address.find('/', kSchemeLength);
  return slash == std::string::npos ? "" : address.substr(slash + 1);
}

std::string url_decoded(std::string text) {
  std::ranges::replace(text, '+', ' ');
  return linked_curl().url_decoded(text);
}

}  // namespace concerto::arrow_module
