// libcurl, loaded when etcd is first used. It brings some thirty libraries along, which every start of the program
// would otherwise wait for.
#pragma once

#include <curl/curl.h>

namespace concerto::etcd {

/// Its functions, without "curl_".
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

/// Loads the library of this name for good. Error{kUnsupported} saying what to install.
[[nodiscard]] CurlLibrary load_curl(const char* name);

/// The system's, loaded by the first call. From any thread.
[[nodiscard]] const CurlLibrary& curl();

}  // namespace concerto::etcd
