// A seeded simulation of writers that replace one remote directory, interrupt each other and die.
#include "io/storage/remote_directory.hpp"

#include <functional>
#include <future>
#include <random>
#include <string>
#include <vector>

#include <gtest/gtest.h>

#include "concerto/base/error.hpp"

#include "io/storage/storage.hpp"
#include "support/memory_store.hpp"

namespace concerto::storage {
namespace {

class RemoteDirectory : public testing::Test {
 protected:
  void publish(int writer) {
    const std::string source = "s3://b/source" + std::to_string(writer);
    for (const char* name : {"/a", "/b", "/c"}) store_.objects[source + name] = std::to_string(writer);
    // Each writer has a thread, because a thread remembers listings.
    std::async(std::launch::async, [&] {
      publish_directory(source, "s3://b/model", {}, [this] { return now_; });
    }).get();
  }

  /// The writer whose files are current, or -1 if there is none. All files must be there, and come from that writer.
  int current_writer() {
    const auto pointer = store_.objects.find("s3://b/model/concerto.pointer");
    if (pointer == store_.objects.end()) return -1;
    const std::string prefix = "s3://b/model/" + pointer->second.substr(0, pointer->second.find('\n'));
    const std::string first = store_.objects.at(prefix + "/a");
    EXPECT_EQ(store_.objects.at(prefix + "/b"), first);
    EXPECT_EQ(store_.objects.at(prefix + "/c"), first);
    return std::stoi(first);
  }

  MemoryStore store_;
  std::chrono::system_clock::time_point now_{std::chrono::hours(500'000)};
};

TEST_F(RemoteDirectory, ThePointerAlwaysNamesOneWritersCompleteFiles) {
  for (unsigned seed = 0; seed < 60; ++seed) {
    SCOPED_TRACE(seed);
    store_.objects.clear();
    std::mt19937 random(seed);
    int writers = 0;
    int depth = 0;
    std::array<bool, 4> is_killed{};
    const auto run_writer = [&] {
      is_killed[++depth] = false;
      try {
        publish(writers++);

      } catch (const Error& error) {
        EXPECT_EQ(error.code(), ErrorCode::kIo);
      }
      --depth;
    };
    store_.before_request = [&](const std::string&) {
      (void)current_writer();
      const auto event = random() % 40;
      if (event == 0) is_killed[depth] = true;
      if (is_killed[depth] || event == 1) throw Error(ErrorCode::kIo, "the request failed");
      for (unsigned others = 0; event < 5 && depth < 3 && others < event; ++others) run_writer();
    };
    for (int round = 0; round < 4; ++round, now_ += std::chrono::hours(random() % 30)) run_writer();

    store_.before_request = [](const std::string&) {};
    now_ += std::chrono::hours(25);
    publish(writers);
    EXPECT_EQ(current_writer(), writers);
    remove_tree(std::filesystem::path("s3://b/model") / kClaimsFolder);
    EXPECT_LE(list("s3://b/model").size(), 3U) << "the pointer, the current prefix and the previous one";
  }
}

TEST_F(RemoteDirectory, AnUploadThatOthersMayHaveRemovedIsNotPublished) {
  publish(0);
  int requests = 0;
  store_.before_request = [&](const std::string&) {
    if (++requests != 5) return;
    now_ += std::chrono::hours(25);
    publish(2);
  };
  EXPECT_THROW(publish(1), Error);
  EXPECT_EQ(current_writer(), 2);
}

TEST_F(RemoteDirectory, ACopyOfFilesThatAreBeingRemovedIsNotPublished) {
  publish(0);
  store_.before_request = [&](const std::string& address) {
    if (address.ends_with("/a")) store_.objects.erase("s3://b/source1/b");
  };
  EXPECT_THROW(publish(1), Error);
  EXPECT_EQ(current_writer(), 0);
}

TEST_F(RemoteDirectory, APointerCannotLeadFarOutside) {
  for (const char* text : {"", "data", "\n\n", "/etc\n\n", "../../other\n\n", "../\n\n", "a/../../b\n\n"}) {
    store_.objects["s3://b/model/concerto.pointer"] = text;
    EXPECT_THROW((void)resolve_contents("s3://b/model"), Error) << text;
  }
}

TEST(RemotePaths, KeepTheirScheme) {
  EXPECT_EQ(normalize_path("s3://bucket//a/./b/../c/").native(), "s3://bucket/a/c");
  EXPECT_EQ(normalize_path("s3a://bucket/a").native(), "s3://bucket/a");
  EXPECT_EQ(normalize_path("a//b/").native(), "a/b");
  EXPECT_FALSE(is_remote("./s3://bucket"));
}

}  // namespace
}  // namespace concerto::storage
