// Finds the URL and the region of a bucket, and makes requests with libcurl.
#include "arrow_module/s3/client.hpp"

#include <algorithm>
#include <cctype>
#include <cstring>
#include <memory>
#include <mutex>
#include <vector>

#include <curl/curl.h>
#include <pthread.h>
#include <unistd.h>

#include "arrow_module/s3/aws_settings.hpp"
#include "base/storage/requests.hpp"

namespace concerto::arrow_module {
namespace {

// A server that never answers costs three timeouts, so that a command ends within 30 seconds.
constexpr long kSilentSeconds = 7;
constexpr long kSilentSecondsOfWrite = 60;
constexpr std::size_t kSchemeLength = std::string_view("s3://").size();

using Handle = std::unique_ptr<CURL, decltype(&curl_easy_cleanup)>;
using CurlText = std::unique_ptr<char, decltype(&curl_free)>;

/// What requests share. It is never destroyed, because threads may use it while the process exits.
struct Shared {
  CURLcode started = curl_global_init(CURL_GLOBAL_DEFAULT);
  std::mutex mutex;
  std::map<std::string, AwsSettings> buckets;
  std::map<pid_t, std::vector<Handle>> idle;  ///< A forked child must not touch the connections of its parent.

  static Shared& instance() {
    static auto* const shared = new Shared;  // NOLINT(*-owning-memory)
    [[maybe_unused]] static const int survives_fork =
        pthread_atfork([] { shared->mutex.lock(); }, [] { shared->mutex.unlock(); }, [] { shared->mutex.unlock(); });
    return *shared;
  }
};

std::string url_encoded(const std::string& text, bool keeps_slashes) {
  std::string encoded = CurlText(curl_easy_escape(nullptr, text.c_str(), 0), curl_free).get();
  for (std::size_t at = 0; keeps_slashes && (at = encoded.find("%2F", at)) != std::string::npos;)
    encoded.replace(at, 3, "/");
  return encoded;
}

bool is_host_label(const std::string& name) {
  return !name.empty() && name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-") == std::string::npos;
}

std::string url_of_bucket(const std::string& bucket, const AwsSettings& settings) {
  std::string url = settings.endpoint.substr(0, settings.endpoint.find_last_not_of('/') + 1);
  if (url.empty()) {
    url = "s3." + settings.region + (settings.region.starts_with("cn-") ? ".amazonaws.com.cn" : ".amazonaws.com");
    if (is_host_label(bucket)) return "https://" + bucket + '.' + url;
  }
  return (url.find("://") == std::string::npos ? "https://" : "") + url + '/' + url_encoded(bucket, false);
}

struct Transfer {
  CURL* curl;
  std::span<std::byte> into;
  Response response{};

  static std::size_t take_header(const char* data, std::size_t /*one*/, std::size_t size, void* self) {
    const std::string_view line(data, size);
    std::string name(line.substr(0, line.find(':')));
    for (char& letter : name) letter = static_cast<char>(std::tolower(static_cast<unsigned char>(letter)));
    if (const std::size_t begin = line.find_first_not_of(" \t\r\n", name.size() + 1); begin < size)
      static_cast<Transfer*>(self)->response.headers[name] =
          line.substr(begin, line.find_last_not_of(" \r\n") + 1 - begin);
    return size;
  }

  static std::size_t take_body(const char* data, std::size_t /*one*/, std::size_t size, void* self) {
    auto& [curl, into, response] = *static_cast<Transfer*>(self);
    curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &response.status);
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

/// The text of libcurl's error is not passed on, because it contains the endpoint.
[[noreturn]] void fail_transfer(CURLcode code, const std::string& address) {
  constexpr const char* kNoTls =
      "cannot make a TLS connection to the object store; check AWS_CA_BUNDLE, and that the endpoint begins with "
      "http:// if it does not use TLS";
  if (code == CURLE_PEER_FAILED_VERIFICATION || code == CURLE_SSL_CACERT_BADFILE)
    throw Error(ErrorCode::kIo, kNoTls, address);
  if (code == CURLE_WRITE_ERROR)
    throw Error(ErrorCode::kIo, "the server does not send ranges of objects; check AWS_ENDPOINT_URL", address);
  if (code == CURLE_SSL_CONNECT_ERROR) throw storage::RefusedForNow(ErrorCode::kIo, kNoTls, address);
  constexpr const char* kUnreachable =
      "cannot reach the object store; check the network, AWS_ENDPOINT_URL and AWS_REGION";
  if (code == CURLE_COULDNT_RESOLVE_HOST || code == CURLE_COULDNT_CONNECT)
    throw storage::RefusedForNow(ErrorCode::kIo, kUnreachable, address);
  throw storage::TemporaryError(ErrorCode::kIo, kUnreachable, address);
}

Response perform(CURL* curl, const Request& request, const std::string& bucket, const AwsSettings& settings) {
  std::string url = url_of_bucket(bucket, settings);
  const std::size_t host = url.find("://") + 3;
  const std::size_t path = std::min(url.find('/', host), url.size());
  if (!request.is_for_bucket) url += '/' + url_encoded(key_of(request.address), true);
  if (path == url.size()) url += '/';
  std::string query;
  for (const auto& [name, value] : request.query)
    query.append(query.empty() ? "" : "&").append(name).append("=").append(url_encoded(value, false));

  const bool has_body = request.method == "PUT" || request.method == "POST";
  Fields headers = request.headers;
  headers["host"] = url.substr(host, path - host);
  if (has_body) headers.emplace("content-type", "application/octet-stream");
  sign(request.method, url.substr(path), query, request.body, settings.region, headers);
  const std::unique_ptr<curl_slist, decltype(&curl_slist_free_all)> lines(
      curl_slist_append(nullptr, "User-Agent: concerto"), curl_slist_free_all);
  for (const auto& [name, value] : headers) curl_slist_append(lines.get(), (name + ": ").append(value).c_str());

  Transfer transfer{curl, request.into};
  curl_easy_reset(curl);
  curl_easy_setopt(curl, CURLOPT_URL, (query.empty() ? url : url + '?' + query).c_str());
  curl_easy_setopt(curl, CURLOPT_PATH_AS_IS, 1L);
  curl_easy_setopt(curl, CURLOPT_CUSTOMREQUEST, request.method.c_str());
  curl_easy_setopt(curl, CURLOPT_HTTPHEADER, lines.get());
  curl_easy_setopt(curl, CURLOPT_HTTP_VERSION, long{CURL_HTTP_VERSION_1_1});
  curl_easy_setopt(curl, CURLOPT_PROXY, "");
  curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
  curl_easy_setopt(curl, CURLOPT_BUFFERSIZE, 256L * 1024);
  curl_easy_setopt(curl, CURLOPT_CONNECTTIMEOUT, kSilentSeconds);
  curl_easy_setopt(curl, CURLOPT_LOW_SPEED_LIMIT, 1L);
  curl_easy_setopt(curl, CURLOPT_LOW_SPEED_TIME, request.body.empty() ? kSilentSeconds : kSilentSecondsOfWrite);
  // On a reused connection that breaks, libcurl silently sends the request again.
  if (request.is_sent_once) curl_easy_setopt(curl, CURLOPT_FRESH_CONNECT, 1L);
  if (!settings.authorities.empty()) curl_easy_setopt(curl, CURLOPT_CAINFO, settings.authorities.c_str());
  if (has_body) {
    curl_easy_setopt(curl, CURLOPT_POSTFIELDS, request.body.empty() ? "" : request.body.data());
    curl_easy_setopt(curl, CURLOPT_POSTFIELDSIZE_LARGE, static_cast<curl_off_t>(request.body.size()));
  }
  curl_easy_setopt(curl, CURLOPT_HEADERFUNCTION, Transfer::take_header);
  curl_easy_setopt(curl, CURLOPT_HEADERDATA, &transfer);
  curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, Transfer::take_body);
  curl_easy_setopt(curl, CURLOPT_WRITEDATA, &transfer);
  if (const CURLcode code = curl_easy_perform(curl); code != CURLE_OK) fail_transfer(code, request.address);
  curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &transfer.response.status);
  return transfer.response;
}

}  // namespace

Response send(const Request& request) {
  const std::string bucket =
      request.address.substr(kSchemeLength, request.address.find('/', kSchemeLength) - kSchemeLength);
  Shared& shared = Shared::instance();
  std::unique_lock lock(shared.mutex);
  AwsSettings settings = shared.buckets.contains(bucket) ? shared.buckets[bucket] : read_aws_settings();
  std::vector<Handle>& idle = shared.idle[getpid()];
  if (idle.empty()) idle.emplace_back(curl_easy_init(), curl_easy_cleanup);
  Handle curl = std::move(idle.back());
  idle.pop_back();
  lock.unlock();

  if (settings.region.empty()) {
    settings.region = "us-east-1";
    if (settings.endpoint.empty()) {  // AWS names the region in any answer to a listing, even in a refusal.
      const Request question{
          .method = "GET", .address = request.address, .query = {{"max-keys", "0"}}, .is_for_bucket = true};
      Response answer = perform(curl.get(), question, bucket, settings);
      if (answer.status >= 500) return answer;
      const std::string& region = answer.headers["x-amz-bucket-region"];
      if (is_host_label(region)) settings.region = region;
    }
  }
  Response response = perform(curl.get(), request, bucket, settings);

  lock.lock();
  if (response.status < 300) shared.buckets.emplace(bucket, settings);
  idle.push_back(std::move(curl));
  return response;
}

std::string key_of(const std::string& address) {
  const std::size_t slash = address.find('/', kSchemeLength);
  return slash == std::string::npos ? "" : address.substr(slash + 1);
}

std::string url_decoded(std::string text) {
  std::ranges::replace(text, '+', ' ');
  return CurlText(curl_easy_unescape(nullptr, text.c_str(), 0, nullptr), curl_free).get();
}

}  // namespace concerto::arrow_module
