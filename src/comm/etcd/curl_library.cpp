// Loads libcurl with dlopen, and looks up each function by name.
#include "comm/etcd/curl_library.hpp"

#include <string>

#include <dlfcn.h>

#include "concerto/base/error.hpp"

namespace concerto::etcd {
namespace {

[[noreturn]] void refuse_curl() {
  const char* const reason = ::dlerror();
  throw Error(ErrorCode::kUnsupported,
              "cannot load libcurl, which is required for etcd (" + std::string(reason != nullptr ? reason : "") +
                  "); install it (Debian: libcurl4), or use the launcher's embedded store",
              "cluster.store");
}

}  // namespace

CurlLibrary load_curl(const char* name) {
  void* const handle = ::dlopen(name, RTLD_NOW | RTLD_LOCAL);
  if (handle == nullptr) refuse_curl();
  const auto resolve = [handle]<class Function>(const char* symbol, Function& function) {
    function = reinterpret_cast<Function>(::dlsym(handle, symbol));
    if (function == nullptr) refuse_curl();
  };
  CurlLibrary library{};
  resolve("curl_easy_cleanup", library.easy_cleanup);
  resolve("curl_easy_getinfo", library.easy_getinfo);
  resolve("curl_easy_init", library.easy_init);
  resolve("curl_easy_reset", library.easy_reset);
  resolve("curl_easy_setopt", library.easy_setopt);
  resolve("curl_easy_strerror", library.easy_strerror);
  resolve("curl_multi_add_handle", library.multi_add_handle);
  resolve("curl_multi_cleanup", library.multi_cleanup);
  resolve("curl_multi_info_read", library.multi_info_read);
  resolve("curl_multi_init", library.multi_init);
  resolve("curl_multi_perform", library.multi_perform);
  resolve("curl_multi_poll", library.multi_poll);
  resolve("curl_multi_remove_handle", library.multi_remove_handle);
  resolve("curl_slist_append", library.slist_append);
  resolve("curl_slist_free_all", library.slist_free_all);
  return library;
}

const CurlLibrary& curl() {
  static const CurlLibrary library = load_curl("libcurl.so.4");
  return library;
}

}  // namespace concerto::etcd
