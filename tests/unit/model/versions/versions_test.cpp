// Directories of versions: what a path means, what is never lost, and what kills, damage and other writers leave.
#include "concerto/model/versions.hpp"

#include <atomic>
#include <csignal>
#include <filesystem>
#include <functional>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/ptrace.h>
#include <sys/wait.h>
#include <unistd.h>

#include "model/model_writer.hpp"
#include "unit/model/model_support.hpp"

namespace concerto::test {
namespace {

namespace fs = std::filesystem;
using testing::ElementsAre;
using testing::HasSubstr;

/// A model that is known again by a number.
Model marked_model(int mark) {
  Model model = small_model();
  model.users.row(0)[0] = static_cast<float>(mark);
  return model;
}

int mark_at(const fs::path& path) {
  return static_cast<int>(load_model(path).users.row(0)[0]);
}

void add_marked(const fs::path& directory, int mark, bool becomes_current = true) {
  save_model(marked_model(mark), ModelTarget(directory, "v" + std::to_string(mark), becomes_current));
}

TEST(Versions, NamesAreSafeInPathsAndShells) {
  for (const char* name : {"1", "2026-01-31", "v1.2_b", "untagged"}) EXPECT_TRUE(is_version_name(name)) << name;
  const TemporaryFolder folder;
  for (const char* name : {".", "..", "../x", "a/b", "a@b", "-a", ".a", "a.", "a b", "a\nb", "\xc3\xa4", "current"}) {
    EXPECT_THAT(message_of([&] { save_model(small_model(), ModelTarget(folder / "m", name, true)); }),
                HasSubstr("invalid version name"));
  }
  EXPECT_TRUE(fs::is_empty(folder.path()));
  EXPECT_FALSE(is_version_name(std::string(65, 'a')));
  EXPECT_TRUE(is_version_name(free_version_name(folder / "m", std::string(63, 'a') + ".partial")));
}

TEST(Versions, WhatAPathMeans) {
  const TemporaryFolder folder;
  save_model(marked_model(9), folder / "a@b@v3");
  add_marked(folder / "a@b", 1, false);
  EXPECT_FALSE(is_model(folder / "a@b"));
  EXPECT_THAT(message_of([&] { mark_at(folder / "a@b"); }), HasSubstr("has no current version (available: v1)"));
  add_marked(folder / "a@b/", 2);
  add_marked(folder / "a@b", 3, false);
  for (const char* path : {"a@b", "a@b/", "a@b@current"}) EXPECT_EQ(mark_at(folder / path), 2) << path;
  for (const char* path : {"a@b@v1", "a@b/@v1", "a@b@v1/"}) EXPECT_EQ(mark_at(folder / path), 1) << path;
  EXPECT_EQ(mark_at(folder / "a@b@v3"), 9);
  for (const char* path : {"a@b@v4", "a@b@..", "a@b@", "a"}) EXPECT_FALSE(is_model(folder / path)) << path;
}

TEST(Versions, APlainModelNeverReplacesThem) {
  const TemporaryFolder folder;
  const Model late = small_model();
  StagedModel begun_before(folder / "m");
  add_marked(folder / "m", 1);
  EXPECT_THAT(message_of([&] { begun_before.commit(late, {}); }), HasSubstr("contains model versions"));
  for (const char* path : {"m", "m/", "m@v1", "m@v2", "m/versions/v1", "m/versions/v2"}) {
    EXPECT_THAT(message_of([&] { save_model(late, folder / path); }), HasSubstr("set output.tag")) << path;
  }
  EXPECT_THAT(message_of([&] { check_model_target(ModelTarget(folder / "m", "V1", true)); }),
              HasSubstr("version v1 already exists"));
  EXPECT_EQ(mark_at(folder / "m"), 1);
}

TEST(Versions, GoingBackSkipsWhatWasNeverCurrent) {
  const TemporaryFolder folder;
  const fs::path model = folder / "m";
  for (const int mark : {1, 2, 3, 4, 5}) add_marked(model, mark, mark != 4);
  EXPECT_THAT(message_of([&] {
                remove_versions(model, {"v1", "v5"});
              }),
              HasSubstr("because it is the current version"));
  remove_versions(model, {"v2", "v2"});
  add_marked(model, 2, false);
  EXPECT_EQ(use_earlier_version(model), "v3");
  EXPECT_EQ(use_earlier_version(model), "v1");
  EXPECT_THAT(message_of([&] { use_earlier_version(model); }), HasSubstr("no previous version"));
  put_file(model / "versions/v4/item_factors.bin", "cut");
  EXPECT_THAT(message_of([&] { use_version(model, "v4"); }), HasSubstr("item_factors.bin"));
  put_file(model / "versions/v4/notes.txt", "mine");
  EXPECT_THAT(message_of([&] { remove_versions(model, {"v4"}); }),
              HasSubstr("notes.txt: file is not part of the model"));
  EXPECT_EQ(mark_at(model), 1);
}

TEST(Versions, EveryFlippedBitAndEveryCutIsAnError) {
  const TemporaryFolder folder;
  const fs::path model = folder / "m";
  Model whole = marked_model(3);
  whole.item_counts = {1, 2, 3};
  whole.trained_pairs.lowest = {5, 8};
  add_marked(model, 2);
  save_model(whole, ModelTarget(model, "v3", true));
  std::vector<fs::path> files(fs::directory_iterator(model / "versions/v3"), fs::directory_iterator{});
  files.push_back(model / "current_version");
  int tries = 0;
  for (const fs::path& file : files) {
    const std::string bytes = read_file(file);
    for (std::size_t k = 0; k < bytes.size() * 9; ++k, ++tries) {  // eight bits and a cut
      std::string damaged = bytes;
      damaged[k / 9] = static_cast<char>(damaged[k / 9] ^ (1 << (k % 9)));
      fs::remove(file);  // truncating would wait for the disk
      put_file(file, k % 9 == 8 ? bytes.substr(0, k / 9) : damaged);
      // Of a manifest even the reader that takes the least care.
      const auto read = [&] { file.extension() == ".json" ? (void)read_manifest(model) : (void)load_model(model); };
      ASSERT_THAT(message_of(read), HasSubstr(file.string())) << k;
    }
    put_file(file, bytes);
  }
  RecordProperty("tries", tries);
  EXPECT_GT(tries, 10'000);
  EXPECT_EQ(mark_at(model), 3);
}

TEST(Versions, WritersAtOnceLoseNothing) {
  const TemporaryFolder folder;
  const fs::path model = folder / "m";
  save_model(marked_model(0), model);
  std::atomic<int> late = 0;
  std::vector<std::jthread> writers;
  for (int mark = 1; mark <= 4; ++mark) {
    writers.emplace_back([&, mark] {
      const std::string said =
          message_of([&] { save_model(marked_model(mark), ModelTarget(model, mark % 2 == 0 ? "a" : "b", true)); });
      if (said.contains("-2 and is not the current version")) ++late;
    });
  }
  writers.clear();
  EXPECT_EQ(late, 2);
  EXPECT_THAT(version_names(model), ElementsAre("a", "a-2", "b", "b-2", "untagged"));
  std::set<int> marks;
  for (const std::string& name : version_names(model)) marks.insert(mark_at(version_folder(model, name)));
  EXPECT_THAT(marks, ElementsAre(0, 1, 2, 3, 4));
  use_earlier_version(model);
  EXPECT_EQ(use_earlier_version(model), "untagged");
}

TEST(Versions, AreReadWhileCurrentMovesAndOldOnesGo) {
  const TemporaryFolder folder;
  const fs::path model = folder / "m";
  save_model(marked_model(0), model);
  constexpr int kLast = 20;
  const std::jthread writer([&] {
    for (int mark = 1; mark <= kLast; ++mark) {
      add_marked(model, mark);
      remove_versions(model, {mark == 1 ? "untagged" : "v" + std::to_string(mark - 1)});
    }
  });
  for (int seen = 0; seen < kLast;) {
    const int now = mark_at(model);
    ASSERT_GE(now, seen);
    seen = now;
  }
}

/// Runs `work` in a process that stands still around each call of the system, and copies `watched` whenever names or
/// sizes in it have changed: all that a kill could leave. None where processes cannot be traced.
std::vector<fs::path> states_during(const fs::path& watched, const std::function<void()>& work) {
  const pid_t child = ::fork();
  if (child == 0) {
    if (::ptrace(PTRACE_TRACEME, 0, nullptr, nullptr) == 0 && std::raise(SIGSTOP) == 0) (void)message_of(work);
    ::_exit(0);
  }
  std::vector<fs::path> copies;
  std::string last;
  for (int status = 0; ::waitpid(child, &status, 0) == child && WIFSTOPPED(status);) {
    if (WSTOPSIG(status) != SIGSTOP && WSTOPSIG(status) != SIGTRAP) ::kill(child, SIGKILL);
    std::string state;
    for (const fs::directory_entry& entry : fs::recursive_directory_iterator(watched)) {
      state += entry.path().string() + std::to_string(entry.is_regular_file() ? entry.file_size() : 0);
    }
    if (state != last) {
      copies.emplace_back(watched.string() + std::to_string(copies.size()));
      fs::copy(watched, copies.back(), fs::copy_options::recursive);
    }
    last = state;
    ::ptrace(PTRACE_SYSCALL, child, nullptr, nullptr);
  }
  return copies;
}

TEST(Versions, AKillAtAnyStepLeavesTheOneBeforeOrTheOneAfter) {
  const TemporaryFolder folder;
  fs::create_directory(folder / "work");
  save_model(marked_model(0), folder / "work/m");
  const std::vector<fs::path> states = states_during(folder / "work", [&] {
    add_marked(folder / "work/m", 1);
    use_earlier_version(folder / "work/m");
    remove_versions(folder / "work/m", {"v1"});
  });
  if (states.empty()) GTEST_SKIP() << "SKIPPED: processes cannot be traced here";
  RecordProperty("states", static_cast<int>(states.size()));
  std::vector<int> currents;
  for (const fs::path& state : states) {
    const fs::path model = state / "m";
    if (!fs::exists(model)) GTEST_SKIP() << "SKIPPED: this file system cannot exchange two directories";
    if (currents.empty() || currents.back() != mark_at(model)) currents.push_back(mark_at(model));
    for (const std::string& name : version_names(model))
      EXPECT_EQ(mark_at(version_folder(model, name)), name == "v1" ? 1 : 0);
    // The next run needs no help, and leaves nothing of the killed one.
    add_marked(model, 2);
    remove_abandoned(model);
    remove_abandoned_versions(model);
    EXPECT_EQ(mark_at(model), 2);
    EXPECT_EQ(mark_at(state / "m@untagged"), 0);
    for (const fs::directory_entry& entry : fs::recursive_directory_iterator(state)) {
      EXPECT_FALSE(entry.path().filename().string().starts_with('.')) << entry.path();
    }
  }
  EXPECT_THAT(currents, ElementsAre(0, 1, 0));
  EXPECT_THAT(version_names(folder / "work/m"), ElementsAre("untagged"));
}

}  // namespace
}  // namespace concerto::test
