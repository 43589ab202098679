// Wraps libcurl for the clients of etcd and S3. It has no source file, because the programs and the Arrow module each
// compile it.
#pragma once

#include <memory>
#include <new>
#include <optional>
#include <string>
#include <vector>

#include <curl/curl.h>

#include "base/system/shared_library.hpp"

namespace concerto {

/// The functions of a loaded libcurl. Construction throws Error{kUnsupported} if one is missing.
struct CurlLibrary {
  SharedLibrary library;
  CONCERTO_LIBRARY_FUNCTION(curl_easy_cleanup);
  CONCERTO_LIBRARY_FUNCTION(curl_easy_escape);
  CONCERTO_LIBRARY_FUNCTION(curl_easy_getinfo);
  CONCERTO_LIBRARY_FUNCTION(curl_easy_init);
  CONCERTO_LIBRARY_FUNCTION(curl_easy_perform);
  CONCERTO_LIBRARY_FUNCTION(curl_easy_reset);
  CONCERTO_LIBRARY_FUNCTION(curl_easy_setopt);
  CONCERTO_LIBRARY_FUNCTION(curl_easy_strerror);
  CONCERTO_LIBRARY_FUNCTION(curl_easy_unescape);
  CONCERTO_LIBRARY_FUNCTION(curl_free);
  CONCERTO_LIBRARY_FUNCTION(curl_multi_add_handle);
  CONCERTO_LIBRARY_FUNCTION(curl_multi_cleanup);
  CONCERTO_LIBRARY_FUNCTION(curl_multi_info_read);
  CONCERTO_LIBRARY_FUNCTION(curl_multi_init);
  CONCERTO_LIBRARY_FUNCTION(curl_multi_perform);
  CONCERTO_LIBRARY_FUNCTION(curl_multi_poll);
  CONCERTO_LIBRARY_FUNCTION(curl_multi_remove_handle);
  CONCERTO_LIBRARY_FUNCTION(curl_slist_append);
  CONCERTO_LIBRARY_FUNCTION(curl_slist_free_all);
  CONCERTO_LIBRARY_FUNCTION(curl_url);
  CONCERTO_LIBRARY_FUNCTION(curl_url_cleanup);
  CONCERTO_LIBRARY_FUNCTION(curl_url_get);
  CONCERTO_LIBRARY_FUNCTION(curl_url_set);

  [[nodiscard]] std::string url_encoded(const std::string& text) const {
    return take_text(curl_easy_escape(nullptr, text.c_str(), 0));
  }
  [[nodiscard]] std::string url_decoded(const std::string& text) const {
    return take_text(curl_easy_unescape(nullptr, text.c_str(), 0, nullptr));
  }
  /// Returns the host of a URL, or an empty string if the URL is invalid.
  [[nodiscard]] std::string host_of(const std::string& url) const {
    const std::unique_ptr<CURLU, void (*)(CURLU*)> parsed(curl_url(), curl_url_cleanup);
    char* host = nullptr;
    const bool has_host = curl_url_set(parsed.get(), CURLUPART_URL, url.c_str(), 0) == CURLUE_OK &&
                          curl_url_get(parsed.get(), CURLUPART_HOST, &host, 0) == CURLUE_OK;
    return has_host ? take_text(host) : "";
  }

 private:
  [[nodiscard]] std::string take_text(char* text) const {
    if (text == nullptr) throw std::bad_alloc();
    return std::unique_ptr<char, void (*)(void*)>(text, curl_free).get();
  }
};

/// Makes one HTTP request at a time, and keeps its connections open for later requests. It is not thread-safe.
class CurlHandle {
 public:
  /// `curl` must outlive this object.
  explicit CurlHandle(const CurlLibrary& curl) : curl_(&curl) {
    if (!easy_) throw std::bad_alloc();
  }

  /// Prepares an HTTP/1.1 request with these header lines. Add further options with set().
  void prepare(const std::string& url, const std::vector<std::string>& headers) {
    reset();
    for (const std::string& line : headers) {
      curl_slist* const list = curl_->curl_slist_append(headers_.get(), line.c_str());
      if (list == nullptr) throw std::bad_alloc();
      if (!headers_) headers_.reset(list);  // Appending further header lines does not change the head of the list.
    }
    set(CURLOPT_URL, url.c_str());
    set(CURLOPT_HTTPHEADER, headers_.get());
    set(CURLOPT_HTTP_VERSION, long{CURL_HTTP_VERSION_1_1});
    set(CURLOPT_NOSIGNAL, 1L);
    set(CURLOPT_ERRORBUFFER, error_.data());
  }
  /// Clears all options. Call this before the objects that they point to are destroyed.
  void reset() {
    curl_->curl_easy_reset(easy_.get());
    headers_.reset();
    error_.front() = '\0';
  }
  /// Sets an option. Ignores a failure, such as when memory ran out or libcurl lacks a feature.
  void set(CURLoption option, auto value) { (void)curl_->curl_easy_setopt(easy_.get(), option, value); }
  template <class Value = long>
  [[nodiscard]] Value info(CURLINFO what) const {
    Value value{};
    (void)curl_->curl_easy_getinfo(easy_.get(), what, &value);
    return value;
  }
  /// Describes why the last request ended with `code`. The text may contain the URL.
  [[nodiscard]] std::string error_text(CURLcode code) const {
    return error_.front() != '\0' ? error_.data() : curl_->curl_easy_strerror(code);
  }

  /// Makes the request and blocks until it has ended.
  [[nodiscard]] CURLcode perform() { return curl_->curl_easy_perform(easy_.get()); }

  /// Starts the request without blocking. Drive it with step() and wait(), and call stop() when done or to give up.
  void start() {
    if (!multi_) multi_.reset(curl_->curl_multi_init());
    if (!multi_ || curl_->curl_multi_add_handle(multi_.get(), easy_.get()) != CURLM_OK) throw std::bad_alloc();
  }
  /// Advances the request without blocking. The first call after the request has ended returns its result, and all
  /// other calls return nullopt.
  [[nodiscard]] std::optional<CURLcode> step() {
    int count = 0;
    (void)curl_->curl_multi_perform(multi_.get(), &count);
    while (const CURLMsg* message = curl_->curl_multi_info_read(multi_.get(), &count)) {
      if (message->msg == CURLMSG_DONE) return message->data.result;  // NOLINT(*-union-access): libcurl's type
    }
    return std::nullopt;
  }
  /// Waits until step() has work to do, or for at most `limit_ms`.
  void wait(long limit_ms) {
    (void)curl_->curl_multi_poll(multi_.get(), nullptr, 0, static_cast<int>(limit_ms), nullptr);
  }
  void stop() { (void)curl_->curl_multi_remove_handle(multi_.get(), easy_.get()); }

 private:
  const CurlLibrary* curl_;
  std::vector<char> error_ = std::vector<char>(CURL_ERROR_SIZE);
  std::unique_ptr<curl_slist, void (*)(curl_slist*)> headers_{nullptr, curl_->curl_slist_free_all};
  std::unique_ptr<CURLM, CURLMcode (*)(CURLM*)> multi_{nullptr, curl_->curl_multi_cleanup};
  /// Declared last and so destroyed first, because this handle points to the members above.
  std::unique_ptr<CURL, void (*)(CURL*)> easy_{curl_->curl_easy_init(), curl_->curl_easy_cleanup};
};

}  // namespace concerto
