// libcurl is loaded when it is asked for, and where it cannot be, the error says what to install.
#include "comm/etcd/http.hpp"

#include <gmock/gmock.h>

#include "concerto/base/error.hpp"

#include "http_client/curl.hpp"

namespace concerto::etcd {
namespace {

TEST(CurlLibrary, IsTheSystems) {
  EXPECT_STREQ(load_curl("libcurl.so.4").curl_easy_strerror(CURLE_OK), "No error");
}

TEST(CurlLibrary, OneThatIsMissingOrAnotherIsRefused) {
  for (const char* name : {"libcurl-that-is-not-there.so", "libm.so.6"}) {
    EXPECT_THAT([&] { (void)load_curl(name); }, testing::ThrowsMessage<Error>(testing::HasSubstr("libcurl4")));
  }
}

}  // namespace
}  // namespace concerto::etcd
