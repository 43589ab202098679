// A seeded simulation of programs that change one model on S3 at the same time. Each runs the real code on a thread of
// its own, and the seed decides whose request the store takes next.
#include <condition_variable>
#include <functional>
#include <mutex>
#include <random>
#include <set>
#include <thread>
#include <vector>

#include <gtest/gtest.h>

#include "concerto/model/versions.hpp"

#include "io/storage/write_claim.hpp"
#include "model/lineage.hpp"
#include "model/version_files.hpp"
#include "model_support.hpp"
#include "support/memory_store.hpp"

namespace concerto::test {
namespace {

constexpr const char* kRemoteModel = "s3://b/model";
constexpr unsigned kWriterSeeds = 40;

enum class Conditions : std::uint8_t {
  kEnforced,
  kEnforcedIfTheObjectExists,
  kOnlyIfMatch,
  kIfMatchIsRefused,
  kIgnored
};

class WriterSimulation : public testing::Test {
 protected:
  /// Returns which of the programs ended without an error.
  std::vector<bool> interleave(unsigned seed, const std::vector<std::function<void()>>& programs) {
    std::mt19937 random(seed);
    std::mutex mutex;
    std::condition_variable_any changed;
    std::vector<std::size_t> running;
    std::size_t turn = 0;
    const auto pass_turn = [&] {
      if (!running.empty()) turn = running[random() % running.size()];
      changed.notify_all();
    };
    store_.before_request = [&](const std::string& address) {
      const std::size_t own = turn;
      if (address.ends_with("/.claims/")) store_.time += std::chrono::seconds(2);  // Time passes while writers wait.
      if (!address.ends_with(".bin") && random() % (1 + seed % 8) == 0) pass_turn();
      changed.wait(mutex, [&] { return turn == own; });
    };
    store_.after_put = [&] {
      if (loses_answers_ && random() % 4 == 0) throw storage::TemporaryError(ErrorCode::kIo, "the answer was lost");
    };
    std::vector<bool> succeeded(programs.size());
    for (std::size_t k = 0; k < programs.size(); ++k) running.push_back(k);
    std::vector<std::jthread> threads;
    threads.reserve(programs.size());
    for (std::size_t k = 0; k < programs.size(); ++k) {
      threads.emplace_back([&, k] {
        const std::scoped_lock lock(mutex);
        changed.wait(mutex, [&] { return turn == k; });
        succeeded[k] = succeeds(programs[k]);
        std::erase(running, k);
        pass_turn();
      });
    }
    threads.clear();
    store_.before_request = [](const std::string&) {};
    store_.after_put = [] {};
    return succeeded;
  }

  bool succeeds(const std::function<void()>& program) {
    try {
      program();
      return true;
    } catch (const Error& error) {
      last_error_ = error.what();
      const std::string_view words = "is kept in ";
      if (const std::size_t at = last_error_.find(words); at != std::string::npos)
        std::filesystem::remove_all(last_error_.substr(at + words.size()));
      return false;
    }
  }

  static std::function<void()> publish(int mark, const std::string& tag) {
    return [=] {
      Model model = small_model();
      model.users.row(0)[0] = static_cast<float>(mark);
      save_model(model, ModelTarget(kRemoteModel, tag, true));
    };
  }

  /// Adds to the mark of the current model, and starts again if another writer came first.
  static std::function<void()> update(int amount, bool is_tagged) {
    return [=] {
      for (;;) {
        Model model = load_model(kRemoteModel);
        model.users.row(0)[0] += static_cast<float>(amount);
        model.lineage = Lineage::derived_from(model.lineage);
        try {
          return save_model(model, ModelTarget(kRemoteModel, is_tagged ? std::to_string(amount) : "", true));
        } catch (const Error& error) {
          if (error.reason() != ErrorReason::kSuperseded) throw;
        }
      }
    };
  }

  static int mark_of(const std::string& version = "") {
    return static_cast<int>(load_model(kRemoteModel + (version.empty() ? "" : "@" + version)).users.row(0)[0]);
  }

  /// Whether each confirmed update took effect exactly once, and each other one at most once.
  bool keeps_updates(unsigned seed, bool starts_tagged, bool is_tagged) {
    store_.objects.clear();
    publish(0, starts_tagged ? "first" : "")();
    const auto succeeded = interleave(seed, {update(1, is_tagged), update(10, is_tagged), update(100, is_tagged)});
    int mark = mark_of();
    return std::ranges::all_of(succeeded, [&](bool is_confirmed) {
      EXPECT_TRUE(is_confirmed || loses_answers_) << seed << ' ' << last_error_;
      const int times = std::exchange(mark, mark / 10) % 10;
      return times == 1 || (times == 0 && !is_confirmed);
    });
  }

  storage::MemoryStore store_;
  bool loses_answers_ = false;
  std::string last_error_;
};

TEST_F(WriterSimulation, NoticesWritersWithNeitherConditionsNorClaims) {
  store_.checks_conditions = [](const std::string& address, const std::string&) {
    return address.contains(storage::kClaimsFolder);
  };
  for (const bool is_tagged : {false, true}) {
    unsigned seed = 0;
    while (seed < kWriterSeeds && keeps_updates(seed, is_tagged, is_tagged)) ++seed;
    EXPECT_LT(seed, kWriterSeeds);
  }
}

class RemoteWriters : public WriterSimulation, public testing::WithParamInterface<Conditions> {
 protected:
  RemoteWriters() {
    store_.checks_conditions = [this](const std::string& address, const std::string& expected_tag) {
      if (GetParam() == Conditions::kEnforcedIfTheObjectExists) return store_.objects.contains(address);
      if (GetParam() == Conditions::kOnlyIfMatch) return !expected_tag.empty();
      return GetParam() != Conditions::kIgnored;
    };
    store_.refuses_condition = [](const std::string& expected_tag) {
      return GetParam() == Conditions::kIfMatchIsRefused && !expected_tag.empty();
    };
  }
};

INSTANTIATE_TEST_SUITE_P(Stores, RemoteWriters,
                         testing::Values(Conditions::kEnforced, Conditions::kEnforcedIfTheObjectExists,
                                         Conditions::kOnlyIfMatch, Conditions::kIfMatchIsRefused,
                                         Conditions::kIgnored));

TEST_P(RemoteWriters, NoUpdateIsLostOrRepeated) {
  for (unsigned seed = 0; seed < 2 * kWriterSeeds; ++seed) {
    loses_answers_ = seed >= kWriterSeeds;
    EXPECT_TRUE(keeps_updates(seed, seed % 3 == 2, seed % 3 > 0)) << seed;
  }
}

TEST_P(RemoteWriters, OneWriterGetsATagAndTheOthersKeepTheirModels) {
  for (unsigned seed = 0; seed < kWriterSeeds; ++seed) {
    SCOPED_TRACE(seed);
    store_.objects.clear();
    const auto succeeded = interleave(seed, {publish(1, "same"), publish(2, "same"), publish(3, "other")});
    ASSERT_TRUE(succeeded[0] != succeeded[1] && succeeded[2]) << last_error_;
    EXPECT_EQ(mark_of("same"), succeeded[0] ? 1 : 2);
    EXPECT_EQ(mark_of("same-2"), succeeded[0] ? 2 : 1);
    const model::History history = model::read_history(kRemoteModel);
    EXPECT_EQ(std::set(history.begin(), history.end()), std::set<std::string>({"same", "other"}));
  }
}

TEST_P(RemoteWriters, TheFirstVersionsHideNoConfirmedPlainModel) {
  // Only a few schedules in a thousand let a slow copy of the old model arrive last.
  const unsigned seeds = GetParam() == Conditions::kEnforced ? 5 * kWriterSeeds : kWriterSeeds;
  for (unsigned seed = 0; seed < seeds; ++seed) {
    SCOPED_TRACE(seed);
    store_.objects.clear();
    publish(0, "")();
    const auto succeeded = interleave(seed, {publish(1, ""), publish(2, "a"), publish(3, "b")});
    ASSERT_TRUE(succeeded[1] && succeeded[2]) << last_error_;
    EXPECT_TRUE(mark_of("untagged") == 1 || !succeeded[0]);
    EXPECT_GE(mark_of(), 2);
  }
}

TEST_P(RemoteWriters, TheCurrentVersionIsNeverRemoved) {
  publish(1, "a")();
  publish(2, "b")();
  const auto start = store_.objects;
  for (unsigned seed = 0; seed < 5 * kWriterSeeds; ++seed) {
    store_.objects = start;
    const auto succeeded =
        interleave(seed, {[] { use_version(kRemoteModel, "a"); }, [] { remove_versions(kRemoteModel, {"a"}); }});
    EXPECT_FALSE(succeeded[0] && succeeded[1]) << seed;
    EXPECT_EQ(mark_of(), succeeded[0] ? 1 : 2) << seed;
  }
}

}  // namespace
}  // namespace concerto::test
