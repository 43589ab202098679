// Claims on a store in memory that ignores conditional writes. Simultaneous writers are in remote_writers_test.cpp.
#include "io/storage/write_claim.hpp"

#include <chrono>
#include <optional>
#include <string>
#include <utility>

#include <gtest/gtest.h>

#include "io/storage/object_writing.hpp"
#include "support/memory_store.hpp"

namespace concerto::storage {
namespace {

constexpr const char* kClaimedObject = "s3://b/model/pointer";

class WriteClaims : public testing::Test {
 protected:
  WriteClaims() {
    store_.checks_conditions = [](const std::string&, const std::string&) { return false; };
  }

  static void change() {
    update_file_atomically(kClaimedObject, [] { return "new"; });
  }

  MemoryStore store_;
};

TEST_F(WriteClaims, AStoreWithConditionsNeedsNoClaim) {
  store_.checks_conditions = [](const std::string&, const std::string&) { return true; };
  for (const char* tag : {"", "tag"}) {
    WriteClaim claim(kClaimedObject, tag);
    EXPECT_TRUE(claim.permits_write(store_));
    EXPECT_TRUE(store_.objects.empty());
  }
}

TEST_F(WriteClaims, ALostAnswerDoesNotMakeAWriterDropItsCondition) {
  store_.checks_conditions = [](const std::string&, const std::string&) { return true; };
  for (const char* tag : {"", "tag"}) {
    int puts = 0;
    store_.after_put = [&] {
      for (auto& [address, content] : store_.objects) content = std::to_string(++puts);  // as with the tags of SSE-KMS
      throw TemporaryError(ErrorCode::kIo, "no answer");
    };
    const WriteClaim claim(kClaimedObject, tag);
    EXPECT_EQ(claim.condition(), tag);
    EXPECT_TRUE(store_.objects.empty());
  }
}

TEST_F(WriteClaims, AStoreThatRefusesAMatchingConditionGetsClaimsInstead) {
  store_.checks_conditions = [](const std::string&, const std::string&) { return true; };
  for (const bool throws : {false, true}) {
    for (const bool refuses_creation : {false, true}) {
      store_.refuses_condition = [&](const std::string& tag) {
        if (tag.empty() != refuses_creation) return false;
        return throws ? throw Error(ErrorCode::kUnsupported, "NotImplemented") : true;
      };
      store_.objects.clear();
      for (const char* content : {"first", "second"}) {
        update_file_atomically(kClaimedObject, [&] { return content; });
        EXPECT_EQ(store_.objects, (decltype(store_.objects){{kClaimedObject, content}}));
      }
      const WriteClaim other(kClaimedObject, "");
      EXPECT_THROW(change(), Error);
    }
  }
}

TEST_F(WriteClaims, ADeniedConditionIsFoundByTheTestOfPermission) {
  store_.refuses_condition = [](const std::string& tag) {
    return tag.empty() ? false : throw Error(ErrorCode::kBadInput, "access denied");
  };
  EXPECT_THROW(require_writable("s3://b/model", Kind::kDirectory), Error);
  EXPECT_TRUE(store_.objects.empty());
}

TEST_F(WriteClaims, TheClaimOfAKilledWriterBlocksOthersUntilItExpires) {
  store_.put("s3://b/model/.claims/killed", "", std::nullopt);
  store_.before_request = [&](const std::string&) { ++store_.time; };
  change();
  EXPECT_GT(store_.time, std::chrono::minutes(2));
  EXPECT_EQ(store_.objects, (decltype(store_.objects){{kClaimedObject, "new"}}));
}

TEST_F(WriteClaims, NobodyWritesWhileAnUnansweredWriteMayArrive) {
  int requests_for_object = 0;
  store_.before_request = [&](const std::string& address) {
    ++store_.time;
    // The first two requests read the tag, and the third is the write.
    if (address == kClaimedObject && ++requests_for_object == 3) throw TemporaryError(ErrorCode::kIo, "no answer");
  };
  change();
  EXPECT_GT(store_.time, std::chrono::minutes(2));
  EXPECT_EQ(store_.objects, (decltype(store_.objects){{kClaimedObject, "new"}}));
}

TEST_F(WriteClaims, AWriterThatNeverGetsItsTurnChangesNothing) {
  {
    WriteClaim other(kClaimedObject, "");
    ASSERT_TRUE(other.permits_write(store_));
    EXPECT_THROW(change(), Error);
  }
  EXPECT_TRUE(store_.objects.empty());
}

TEST_F(WriteClaims, AStoreMayRefuseEveryOtherWriteToTheSameObject) {
  store_.checks_conditions = [](const std::string&, const std::string&) { return true; };
  std::string last;
  store_.before_request = [&](const std::string& address) {
    if (std::exchange(last, last == address ? "" : address) == address)
      throw TemporaryRejection(ErrorCode::kIo, "SlowDown");
  };
  change();
  EXPECT_EQ(store_.objects, (decltype(store_.objects){{kClaimedObject, "new"}}));
}

TEST_F(WriteClaims, AMarkerOfTheFolderIsNoClaim) {
  store_.objects["s3://b/model/.claims/"] = "";
  change();
  EXPECT_EQ(store_.objects.at(kClaimedObject), "new");
}

TEST_F(WriteClaims, AWriterWhoseClaimMayHaveExpiredDoesNotWrite) {
  WriteClaim claim(kClaimedObject, "", [&] { return std::chrono::system_clock::time_point(store_.time); });
  store_.before_request = [&](const std::string& address) {
    if (address == kClaimedObject) store_.time += std::chrono::minutes(1);
  };
  EXPECT_THROW((void)claim.permits_write(store_), TemporaryRejection);
  store_.before_request = [](const std::string&) {};
  EXPECT_TRUE(claim.permits_write(store_));
  store_.objects[kClaimedObject] = "changed";
  EXPECT_FALSE(claim.permits_write(store_));
}

}  // namespace
}  // namespace concerto::storage
