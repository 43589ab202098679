// Loads libcurl when etcd is first used. It depends on about thirty libraries, and linking it would slow down every
// start of the program.
#pragma once

#include <curl/curl.h>

namespace concerto::etcd {

/// Pointers to the functions of libcurl, named without the prefix "curl_".
struct CurlLibrary {
  decltype(&curl_easy_cleanup) easy_cleanup;
  decltype(&curl_easy_getinfo) easy_getinfo;
  decltype(&curl_easy_init) easy_init;
  decltype(&curl_easy_reset) easy_reset;
  decltype(&curl_easy_setopt) easy_setopt;
  decltype(&curl_easy_strerror) easy_strerror;
  decltype(&curl_multi_add_handle) multi_add_handle;
  decltype(&curl_multi_cleanup) multi_cleanup;
  decltype(&curl_multi_info_read) multi_info_read;
  decltype(&curl_multi_init) multi_init;
  decltype(&curl_multi_perform) multi_perform;
  decltype(&curl_multi_poll) multi_poll;
  decltype(&curl_multi_remove_handle) multi_remove_handle;
  decltype(&curl_slist_append) slist_append;
  decltype(&curl_slist_free_all) slist_free_all;
};

/// Loads the library with this name and never unloads it. Throws Error{kUnsupported}, saying what to install, if that
/// fails.
[[nodiscard]] CurlLibrary load_curl(const char* name);

/// Returns the system's libcurl, which the first call loads. Thread-safe.
[[nodiscard]] const CurlLibrary& curl();

}  // namespace concerto::etcd
