// Loads the C library of mathematics, and libraries that do not exist.
#include "base/system/shared_library.hpp"

#include <gmock/gmock.h>

#include "concerto/base/error.hpp"

namespace concerto {
namespace {

using ::testing::HasSubstr;
using ::testing::ThrowsMessage;

TEST(SharedLibrary, FindsTheFunctionsOfTheFirstLibraryThatLoads) {
  const SharedLibrary library = SharedLibrary::search({"libnowhere.so.1", "libm.so.6"}, "nowhere");
  ASSERT_TRUE(library.is_loaded());
  EXPECT_EQ(library.function<double (*)(double)>("floor")(2.5), 2.0);
  EXPECT_EQ(library.find<void (*)()>("no_such_function"), nullptr);
  EXPECT_THAT([&] { (void)library.function<void (*)()>("no_such_function"); },
              ThrowsMessage<Error>(HasSubstr("libm.so.6 does not export no_such_function")));
}

TEST(SharedLibrary, AMissingLibrarySaysWhereItWasSearched) {
  const SharedLibrary library("libnowhere.so.1");
  EXPECT_FALSE(library.is_loaded());
  EXPECT_THAT(library.problem(), HasSubstr("libnowhere.so.1"));
  EXPECT_EQ(library.find<void (*)()>("floor"), nullptr);
  EXPECT_THAT(
      [] {
        (void)SharedLibrary::load("", {"liba.so", "libb.so"}, "nowhere");
      },
      ThrowsMessage<Error>(HasSubstr("cannot find liba.so or libb.so; searched the default library")));
}

}  // namespace
}  // namespace concerto
