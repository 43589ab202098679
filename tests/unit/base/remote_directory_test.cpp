// A seeded simulation of writers that replace one remote directory, interrupt each other and die.
#include "base/storage/remote_directory.hpp"

#include <cstring>
#include <functional>
#include <map>
#include <random>
#include <string>
#include <vector>

#include <gtest/gtest.h>

#include "concerto/base/error.hpp"

#include "base/storage/storage.hpp"

namespace concerto::storage {
namespace {

/// Calls `before_request` before each request takes effect.
class MemoryStore final : public ObjectStore {
 public:
  MemoryStore() { substitute_object_store(this); }
  ~MemoryStore() override { substitute_object_store(nullptr); }
  MemoryStore(const MemoryStore&) = delete;
  MemoryStore& operator=(const MemoryStore&) = delete;

  Entry status(const std::string& address) override {
    if (objects.contains(address)) return {"", Kind::kFile, objects[address].size()};
    return {"", list(address, false).empty() ? Kind::kNone : Kind::kDirectory};
  }
  std::vector<Entry> list(const std::string& address, bool /*is_recursive*/) override {
    before_request();
    std::vector<Entry> entries;
    for (const auto& [key, content] : objects) {
      if (!key.starts_with(address + "/")) continue;
      const std::string rest = key.substr(address.size() + 1);
      const std::string name = rest.substr(0, rest.find('/'));
      if (entries.empty() || entries.back().name != name)
        entries.push_back({name, name == rest ? Kind::kFile : Kind::kDirectory, content.size()});
    }
    return entries;
  }
  std::shared_ptr<const Readable> open(const std::string& address) override {
    before_request();
    return objects.contains(address) ? std::make_shared<Object>(objects[address]) : nullptr;
  }
  std::shared_ptr<Upload> create(const std::string& address) override { return std::make_shared<Put>(*this, address); }
  void remove(const std::string& address) override {
    std::vector<std::string> keys;
    for (const auto& [key, content] : objects) {
      if (key == address || key.starts_with(address + "/")) keys.push_back(key);
    }
    for (const std::string& key : keys) {
      before_request();
      objects.erase(key);
    }
  }

  std::map<std::string, std::string> objects;
  std::function<void()> before_request = [] {};

 private:
  struct Object final : Readable {
    explicit Object(std::string text) : content(std::move(text)) {}
    [[nodiscard]] std::uint64_t size() const override { return content.size(); }
    void read_at(std::uint64_t offset, std::span<std::byte> bytes) const override {
      std::memcpy(bytes.data(), content.data() + offset, bytes.size());
    }
    std::string content;
  };
  struct Put final : Upload {
    Put(MemoryStore& to, std::string key) : store(&to), address(std::move(key)) {}
    void write(std::span<const std::byte> bytes) override {
      content.append(reinterpret_cast<const char*>(bytes.data()), bytes.size());
    }
    void finish() override {
      store->before_request();
      store->objects[address] = content;
    }
    MemoryStore* store;
    std::string address;
    std::string content;
  };
};

class RemoteDirectory : public testing::Test {
 protected:
  struct Killed {};

  void publish(int writer) {
    const std::string source = "s3://b/source" + std::to_string(writer);
    for (const char* name : {"/a", "/b", "/c"}) store_.objects[source + name] = std::to_string(writer);
    publish_directory(source, "s3://b/model", [this] { return now_; });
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
    const auto run_writer = [&] {
      ++depth;
      try {
        publish(writers++);
      } catch (const Killed&) {
        (void)current_writer();
      } catch (const Error& error) {
        EXPECT_EQ(error.code(), ErrorCode::kIo);
      }
      --depth;
    };
    store_.before_request = [&] {
      (void)current_writer();
      const auto event = random() % 40;
      if (event == 0) throw Killed{};
      if (event == 1) throw Error(ErrorCode::kIo, "the request failed");
      for (unsigned others = 0; event < 5 && depth < 3 && others < event; ++others) run_writer();
    };
    for (int round = 0; round < 4; ++round, now_ += std::chrono::hours(random() % 30)) run_writer();

    store_.before_request = [] {};
    now_ += std::chrono::hours(25);
    publish(writers);
    EXPECT_EQ(current_writer(), writers);
    EXPECT_LE(list("s3://b/model").size(), 3U) << "the pointer, the current prefix and the previous one";
  }
}

TEST_F(RemoteDirectory, AnUploadThatOthersMayHaveRemovedIsNotPublished) {
  publish(0);
  int requests = 0;
  store_.before_request = [&] {
    if (++requests != 5) return;
    now_ += std::chrono::hours(25);
    publish(2);
  };
  EXPECT_THROW(publish(1), Error);
  EXPECT_EQ(current_writer(), 2);
}

TEST_F(RemoteDirectory, ACopyOfFilesThatAreBeingRemovedIsNotPublished) {
  publish(0);
  const std::vector<Entry> files = list("s3://b/source0");
  store_.objects.erase("s3://b/source0/b");
  EXPECT_THROW(publish_files("s3://b/source0", files, "s3://b/model"), Error);
  EXPECT_EQ(current_writer(), 0);
}

TEST_F(RemoteDirectory, APointerCannotLeadFarOutside) {
  for (const char* text : {"", "data", "\n\n", "/etc\n\n", "../../other\n\n", "../\n\n", "a/../../b\n\n"}) {
    store_.objects["s3://b/model/concerto.pointer"] = text;
    EXPECT_THROW((void)contents_of("s3://b/model"), Error) << text;
  }
}

TEST(RemotePaths, KeepTheirScheme) {
  EXPECT_EQ(normal("s3://bucket//a/./b/../c/").native(), "s3://bucket/a/c");
  EXPECT_EQ(normal("s3a://bucket/a").native(), "s3://bucket/a");
  EXPECT_EQ(normal("a//b/").native(), "a/b");
  EXPECT_FALSE(is_remote("./s3://bucket"));
}

}  // namespace
}  // namespace concerto::storage
