// The builder gives the same data in memory and in small batches on disk, alone and as a team.
#include "data/build/builder.hpp"

#include <map>
#include <numeric>

#include <fmt/format.h>
#include <gmock/gmock.h>

#include "base/checksum.hpp"
#include "base/random/rng.hpp"
#include "data/pair_sample.hpp"
#include "data/prepared/prepared_directory.hpp"
#include "support/built_data.hpp"
#include "support/thread_team.hpp"
#include "unit/data/reader_support.hpp"

namespace concerto::test {
namespace {

class BuilderTest : public ReaderTest {
 protected:
  enum class Ids { kIndices, kSparse, kLabels, kDecimals };

  /// Pairs and times repeat; user 0 and item 0 have more than a batch, and many others one entry.
  static std::string drawn(Ids ids, std::uint64_t seed) {
    Random random(seed, 0);
    const auto id = [&](double count) {
      const auto number = static_cast<unsigned>(count * std::pow(random.uniform(), 3.0));
      if (ids == Ids::kLabels) return fmt::format("n{}", number);
      if (ids == Ids::kDecimals)
        return number == 9 ? "nine" : fmt::format("{}{}", number, random.below(2) == 0 ? ".0" : "");
      return std::to_string(ids == Ids::kSparse ? number * 1'000'003 + 5 : number);
    };
    std::string text = "user,item,rating,timestamp\n";
    for (int line = 0; line < 2000; ++line) {
      text += id(400) + ',';
      text += id(300) + ',';
      text += fmt::format("{:.1f},", 5.0 * random.uniform());
      text += fmt::format("{:02}/03/2021\n", line == 1999 ? 13 : 1 + random.below(9));  // the last says what a day is
    }
    return text;
  }

  [[nodiscard]] std::map<std::string, std::uint64_t> files_of(const std::filesystem::path& name) const {
    std::map<std::string, std::uint64_t> files;
    for (const auto& entry : std::filesystem::directory_iterator(directory_ / name)) {
      files[entry.path().filename()] = checksum(MappedFile(entry.path()).bytes());
    }
    return files;
  }

  /// Prepares "train.txt", and perhaps "test.txt", into the directory `to`.
  std::optional<builder::Built> prepare(builder::Workspace& space, const builder::Destination& to, bool has_test,
                                        bool stops = false) {
    std::optional<builder::Inputs> inputs;
    DataSpec spec = options_;
    space.team().run_together([&] { inputs = {builder::read_lines(directory_ / "train.txt", reading_, space)}; });
    if (has_test) inputs->test = builder::read_lines(directory_ / "test.txt", reading_, space, &inputs->training);
    spec.splits.test = split_;
    return builder::build(*std::move(inputs), spec, space, &to, stops);
  }

  std::optional<builder::Built> spill(const std::string& text, const std::string& test = "", bool stops = false) {
    (void)write("train.txt", text);
    if (!test.empty()) (void)write("test.txt", test);
    builder::Workspace space(pool_, room_);
    auto built = prepare(space, {directory_ / "spilled"}, !test.empty(), stops);
    has_spilled_ = space.is_spilling();
    return built;
  }

  /// Workers prepare the files of the last spill(), each into the directory of its home. Returns how many bytes each
  /// has received.
  std::vector<std::size_t> spill_as_team(const prepared::PartHomes& homes, bool has_test, bool in_memory = false) {
    const std::size_t count = homes.homes.size();
    std::filesystem::remove_all(directory_ / "team");
    for (const std::uint64_t home : homes.homes) std::filesystem::create_directories(directory_of(home).parent_path());
    error_of_team_.clear();
    const TeamTraffic traffic = run_as_team(count, [&](const data::Team& team) {
      const std::size_t own = team.index();
      builder::Budget room = room_;
      room.spills_at_once = room.spills_at_once && !in_memory;
      room.memory_bytes += std::uint64_t{4} << 20U;  // for the messages
      ThreadPool pool(own == 0 ? 2 : 1);
      try {
        team.run_together([&] {
          builder::Workspace space(pool, room, team);
          const builder::Built built = prepare(space, {directory_of(homes.homes[own]), {}, homes}, has_test).value();
          if (own + 1 == count) results_of_team_ = static_cast<const prepared::BuildResults&>(built);
          if (own + 1 == count) has_spilled_ = space.is_spilling();
        });
      } catch (const Error& error) {
        if (own + 1 == count) error_of_team_ = error.what();
      }
    });
    return traffic.received;
  }

  [[nodiscard]] std::filesystem::path directory_of(std::uint64_t home) const {
    return directory_ / "team" / std::to_string(home) / "prepared";
  }

  /// Asks for the users in two ranges, so that the second has to be searched for.
  static std::vector<std::pair<EntryIndex, std::int64_t>> merged_of(const PreparedDirectory& files) {
    const RowIndex users = files.header().users;
    std::vector<std::pair<EntryIndex, std::int64_t>> merged;
    files.for_each_merged(files.by_user().lengths, std::array{RowRange{0, users / 2}, RowRange{users / 2, users}},
                          [&](const MergedEntry& one) { merged.emplace_back(one.entry, one.time); });
    return merged;
  }

  /// A job's directory has the files of "whole" if its parts are put together, except for the places.
  void expect_whole_in(std::uint64_t home) {
    const PreparedDirectory files(directory_of(home), pool_);
    const prepared::PartFiles parts(directory_of(home), files.parts(), {}, {});
    for (const prepared::FileRecord& file : files.header().files) parts.assemble(file.name);
    auto joined = files_of(directory_of(home));
    auto whole = files_of("whole");
    for (const char* name : {"prepared.bin", "parts", "by_user.places"}) {
      joined.erase(name);
      whole.erase(name);
    }
    EXPECT_EQ(joined, whole);
    EXPECT_EQ(map_whole(directory_of(home), pool_).dataset.entries(), files.header().entries);  // It verifies them.
    const PreparedDirectory expected(directory_ / "whole", pool_);
    EXPECT_EQ(merged_of(files), merged_of(expected));
    EXPECT_EQ(files.header().test_unknown_users, expected.header().test_unknown_users);
  }

  void expect_same(const std::string& text, const std::string& test = "") {
    const builder::Built facts = spill(text, test).value();
    BuiltDataset built = build_dataset(read_text(text, reading_), options_, split_, std::nullopt, pool_);
    if (!test.empty())
      built.test = build_held_out(read_text(test, reading_), built.train.users(), built.train.items(), options_, pool_);
    write_prepared(built.train, directory_ / "whole", built.test ? &*built.test : nullptr,
                   {options_.duplicates, built.counts.merged_duplicates});
    EXPECT_EQ(files_of("spilled"), files_of("whole"));
    builder::Workspace unlimited(pool_);
    (void)prepare(unlimited, {directory_ / "unlimited"}, !test.empty());
    EXPECT_EQ(files_of("unlimited"), files_of("whole"));
    for (const bool in_memory : {true, false}) {
      spill_as_team({{0, 0, 2}}, !test.empty(), in_memory);
      ASSERT_EQ(error_of_team_, "");
      expect_whole_in(0);
      expect_whole_in(2);
    }
    EXPECT_EQ(results_of_team_.pairs.lowest,
              sample_pairs(built.train.by_user(), built.train.users(), built.train.items(), pool_).lowest);
    prepared::TrainingSummary summary;
    summary.add(0, built.train.by_user());
    const auto facts_of = [](const prepared::TrainingSummary& one) {
      return std::tie(one.users, one.entries, one.has_repeats, one.extremes, one.levels, one.largest_user_count,
                      one.second_largest_user_count, one.busiest_row);
    };
    EXPECT_EQ(facts_of(results_of_team_.summary), facts_of(summary));
    const auto fields = [](const BuildCounts& counts) {
      const auto& [read, below, merged, held_out, known, held_out_merged, not_positive, rare, above, capped, outliers,
                   only_seen, filtered, late, returned] = counts;
      return std::tuple(read, below, merged, held_out, known, held_out_merged, not_positive, rare, above, capped,
                        outliers, only_seen, filtered, late, returned);
    };
    EXPECT_EQ(fields(facts.counts), fields(built.counts));
    EXPECT_EQ(facts.summary.users, built.train.users().used());
    EXPECT_EQ(facts.test_facts.entries, built.test ? built.test->entries() : 0);
    if (test.empty()) return;
    EXPECT_EQ(facts.test_facts.user_ids.unknown, built.test->user_ids.unknown);
    EXPECT_EQ(facts.test_facts.item_ids.ids, built.test->item_ids.ids);
    EXPECT_EQ(results_of_team_.test_facts.user_ids.unknown, built.test->user_ids.unknown);
    EXPECT_EQ(results_of_team_.test_facts.user_ids.ids, built.test->user_ids.ids);
  }

  void expect_nothing_left() const {
    EXPECT_EQ(std::distance(std::filesystem::directory_iterator(directory_), {}), 1) << "the input alone";
  }

  void expect_refused(const std::string& text, const char* words) {
    EXPECT_THAT([&] { spill(text); }, testing::ThrowsMessage<Error>(testing::HasSubstr(words)));
    expect_nothing_left();
    for (const bool in_memory : {true, false}) {
      spill_as_team({{0, 0, 0}}, false, in_memory);
      EXPECT_THAT(error_of_team_, testing::HasSubstr(words));
    }
    std::filesystem::remove_all(directory_ / "team");
  }

  std::string error_of_team_;
  prepared::BuildResults results_of_team_;
  ThreadPool pool_{2};
  builder::Budget room_{
      .memory_bytes = std::uint64_t{1} << 30U, .spills_at_once = true, .folder = directory_ / "", .batch_entries = 150};
  bool has_spilled_ = false;
  ReadOptions reading_;
  DataSpec options_;
  std::optional<SplitOptions> split_;
};

TEST_F(BuilderTest, KeepsOptionalResultsOnlyIfTheyFitInMemory) {
  std::string text = "user,item,rating,timestamp\n";
  for (int k = 0; k < 100'000; ++k)  // Each time, a pair is repeated, and one of an unknown user is dropped.
    text += fmt::format("{0},{1},5,{2}\n{3},{1},1,{2}\n", k % 500, k % 7, 1'000'000'000 + k, 500 + k % 500);
  reading_.keep_times = options_.keep_times = options_.keeps_merged = options_.keep_left_out = true;
  options_.min_value = 2.0;
  options_.duplicates = Duplicates::kSum;
  room_.batch_entries = 0;
  for (const bool is_short : {false, true}) {
    room_.memory_bytes = std::uint64_t{is_short ? 18U : 256U} << 20U;
    const builder::Built built = spill(text).value();
    const PreparedDirectory files(directory_ / "spilled", pool_);
    EXPECT_EQ(merged_of(files).size(), 100'000U - 500 * 7);
    EXPECT_EQ(built.lacks_unknown_left_out, is_short);
    EXPECT_EQ(!files.has_file(prepared::kLeftOutLines), is_short);
  }
}

TEST_F(BuilderTest, LargeTeamsGiveTheSameBytes) {
  std::string text = "user,item,rating\n";
  for (int line = 0; line < 3000; ++line)  // Many ids differ only after a long prefix, or in their length.
    text += fmt::format("u{}-with-a-long-prefix-{},i{},{}\n", line % 3, line % 700, line % 91, line % 5);
  expect_same(text);
  for (const std::size_t workers : {9, 16, 19}) {
    spill_as_team({std::vector<std::uint64_t>(workers)}, false);
    ASSERT_EQ(error_of_team_, "");
    expect_whole_in(0);
  }
}

TEST_F(BuilderTest, AWorkerReceivesAndStoresNoMoreIfOneSideAndTheWorkersGrowTogether) {
  room_.batch_entries = 0;
  reading_.keep_times = options_.keep_times = true;
  split_ = SplitOptions{0.1, SplitBy::kLast, 1};
  const auto most_received_and_stored = [this](std::uint64_t workers, Side growing) {
    const std::uint64_t users = 4096 * workers;
    std::string text = "user,item,rating,timestamp\n";
    for (std::uint64_t line = 0; line < 20 * users; ++line) {
      text += growing == Side::kUsers ? fmt::format("{:u<40},{}", line * 7919 % users, line * 31 % 4001)
                                      : fmt::format("{},{:i<200}", line / 400, line / 20);
      text += fmt::format(",1,{}\n", 1'000'000'000 + line);
    }
    (void)write("train.txt", text);
    prepared::PartHomes homes{std::vector<std::uint64_t>(workers)};
    std::iota(homes.homes.begin(), homes.homes.end(), 0);
    const std::size_t received = std::ranges::max(spill_as_team(homes, false, growing == Side::kItems));
    EXPECT_EQ(error_of_team_, "");
    std::vector<std::uint64_t> stored(workers);
    for (const std::uint64_t home : homes.homes) {
      for (const auto& entry : std::filesystem::recursive_directory_iterator(directory_of(home).parent_path()))
        stored[home] += entry.is_regular_file() ? entry.file_size() : 0;
    }
    return std::pair<double, double>(received, std::ranges::max(stored));
  };
  for (const Side growing : {Side::kUsers, Side::kItems}) {
    const auto few = most_received_and_stored(4, growing);
    const auto many = most_received_and_stored(8, growing);
    // The share of its lines that a worker keeps falls from a quarter to an eighth, and it has all row lengths.
    EXPECT_LT(many.first, 1.25 * few.first);
    EXPECT_LT(many.second, 1.15 * few.second);
  }
}

TEST_F(BuilderTest, ATeamKeepsTheSameLinesBesideTheMatrices) {
  reading_.keep_times = options_.keep_times = true;
  options_.keep_left_out = options_.is_updatable = options_.names_unknown = true;
  options_.min_item_entries = 4;
  split_ = SplitOptions{0.3, SplitBy::kNewUsers, 1};
  for (const Ids ids : {Ids::kSparse, Ids::kLabels}) {
    const builder::Built alone = spill(drawn(ids, 1)).value();
    ASSERT_THAT(files_of("spilled"),
                testing::IsSupersetOf({testing::Key("left_out.lines"), testing::Key("test.names")}));
    std::filesystem::remove_all(directory_ / "whole");
    std::filesystem::rename(directory_ / "spilled", directory_ / "whole");
    for (const bool in_memory : {true, false}) {
      spill_as_team({{0, 0, 2}}, false, in_memory);
      ASSERT_EQ(error_of_team_, "");
      expect_whole_in(2);
      EXPECT_EQ(results_of_team_.counts.filtered_items, alone.counts.filtered_items);
    }
  }
}

TEST_F(BuilderTest, ATeamNamesARepeatedPairOfUnknownIds) {
  options_.duplicates = Duplicates::kError;
  const std::string test = "user,item,rating\nzoe,b,1\nann,b,1\nbo,a,1\nzoe,b,2\n";
  constexpr const char* kWords = "user zoe, item b occurs more than once";
  EXPECT_THAT([&] { spill("user,item,rating\nann,a,1\nbo,b,1\n", test); },
              testing::ThrowsMessage<Error>(testing::HasSubstr(kWords)));
  spill_as_team({{0, 0, 0}}, true, true);
  EXPECT_THAT(error_of_team_, testing::HasSubstr(kWords));
}

TEST_F(BuilderTest, ATeamSpillsIfOneWorkerHasNoRoomForTheInteractionsOfItsItems) {
  room_.batch_entries = 0;
  room_.memory_bytes = std::uint64_t{40} << 20U;
  for (const int items : {9973, 1}) {
    std::string text = "user,item,rating\n";
    for (int line = 0; line < 450'000; ++line) text += fmt::format("{},{},1\n", line / 3, line % items);
    options_.duplicates = Duplicates::kKeep;
    spill(text);
    std::filesystem::remove_all(directory_ / "whole");
    std::filesystem::rename(directory_ / "spilled", directory_ / "whole");
    spill_as_team({{0, 0, 0}}, false, true);
    ASSERT_EQ(error_of_team_, "");
    EXPECT_EQ(has_spilled_, items == 1);
    expect_whole_in(0);
  }
}

TEST_F(BuilderTest, GivesTheSameBytesUnderAllSettings) {
  Random random(1, 0);
  reading_.chunk_bytes = 4096;
  for (unsigned round = 0; round < 30; ++round) {
    SCOPED_TRACE(round);
    const auto ids = static_cast<Ids>(round % 4);
    options_.duplicates = static_cast<Duplicates>(round % 3);
    options_.use_values = random.below(4) != 0;
    options_.by_time = random.below(4) != 0;
    options_.keep_times = random.below(3) == 0;
    options_.min_value = random.below(3) == 0 ? std::optional(1.5) : std::nullopt;
    options_.names_unknown = options_.keeps_merged = round % 2 == 0;
    options_.min_item_entries = random.below(3) == 0 ? 3 : 1;
    reading_.keep_times = options_.keep_times || random.below(3) != 0;
    split_.reset();
    if (round % 5 < 3) split_ = SplitOptions{0.3, static_cast<SplitBy>(round % 5), round};
    expect_same(drawn(ids, round), round % 5 == 3 ? drawn(ids, round + 100) : "");
  }
}

TEST_F(BuilderTest, CapsOutliersAndSplitsByTimeAsInMemory) {
  options_.outliers = OutlierAction::kCap;
  reading_.keep_times = true;
  const std::string odd = "5,6,9999,01/03/2021\n7,8,-500,02/03/2021\n";
  for (unsigned round = 0; round < 8; ++round) {
    SCOPED_TRACE(round);
    options_.duplicates = static_cast<Duplicates>(round % 3);
    options_.max_value = round % 4 == 1 ? std::optional(4.5) : std::nullopt;
    options_.ids = round == 4 ? IdRule::kLabels : IdRule::kAuto;
    split_ = SplitOptions{0.1 * (round + 1), SplitBy::kTime};
    expect_same(drawn(static_cast<Ids>(round % 4), round) + odd);
  }
  EXPECT_EQ(spill(drawn(Ids::kIndices, 1) + odd)->counts.capped, 2U);
  expect_same(drawn(Ids::kSparse, 1) + "0,0,1,01/03/2021\n");
}

TEST_F(BuilderTest, MirrorsTrianglesAndKeepsEmptyRows) {
  room_.batch_entries = 2;
  const std::string head = "%%MatrixMarket matrix coordinate real symmetric\n70 70 4\n2 1 1\n3 3 2\n";
  expect_refused(head + "1 5 3\n2 5 4\n", "both sides of the diagonal");
  expect_same(head + "5 1 3\n2 1 4\n");
}

TEST_F(BuilderTest, ForgetsWhatWasReadBeforeIdsTurnedOutToBeText) {
  reading_.chunk_bytes = 512;
  expect_same(drawn(Ids::kIndices, 1) + "late,7,1.0,01/03/2021\n");
}

TEST_F(BuilderTest, ATestFileMayBeAllUnknown) {
  expect_same(drawn(Ids::kIndices, 1), drawn(Ids::kLabels, 2));
}

TEST_F(BuilderTest, MatchesTheIdsOfATestFileOfAnyKind) {
  reading_.chunk_bytes = 1024;
  options_.min_value = 2.0;  // Some labels get no row.
  for (unsigned pair = 0; pair < 16; ++pair) {
    SCOPED_TRACE(pair);
    expect_same(drawn(static_cast<Ids>(pair / 4), 1), drawn(static_cast<Ids>(pair % 4), 2));
  }
  expect_same("user,item,rating\n7.0,a,3\nann,8,3\n", "7 8 3\n9 8 3\n");
  expect_same("%%MatrixMarket matrix coordinate real general\n9 9 2\n1 1 3\n5 2 3\n", "0 1 3\n5 1 3\n10 2 3\n");
}

TEST_F(BuilderTest, FoldsWholeNumbersAcrossRunsOfLabels) {
  reading_.chunk_bytes = 512;
  std::string text = "user,item,rating\n";
  for (std::uint64_t line = 0; line < 3000; ++line) {
    text += fmt::format("{}{},{},1\n", 5'000'000'000 + line * 7 % 2000, line % 3 == 0 ? ".0" : "", line % 50);
  }
  expect_same(text + "1e+05,1,1\n100000,2,1\n");
  expect_same(text + "1e+05,1,1\nguest,2,1\n");
}

TEST_F(BuilderTest, SortsLabelsThatDoNotFitInMemory) {
  constexpr std::uint64_t kUsers = 100'000;
  std::string text = "user,item,rating\n";
  for (std::uint64_t line = 0; line < 2 * kUsers; ++line) {
    text += fmt::format("{:x<{}}{},{},1\n", 'u', line % kUsers % 200 + 1, line * 7919 % kUsers, line % 3 / 2);
  }
  room_.batch_entries = 0;
  room_.memory_bytes = std::uint64_t{15} << 20U;  // The text of the labels is 10 MB, and buffers take as much.
  split_ = SplitOptions{0.3, SplitBy::kRandom, 1};
  options_.duplicates = Duplicates::kKeep;  // Item 0 keeps more entries than 16 bits count.
  expect_same(text);
}

TEST_F(BuilderTest, CountsRepeatsWhereValuesAreUsedButMissing) {
  reading_.need_values = false;
  options_.outliers = OutlierAction::kCap;
  std::string text;
  for (int line = 0; line < 1000; ++line) text += fmt::format("{} {}\n", line / 5, line % 13);
  for (const Duplicates duplicates : {Duplicates::kSum, Duplicates::kLast}) {
    options_.duplicates = duplicates;
    expect_same(text, text + "7 9\n");
    expect_same(text + "7 9\n", text);
  }
}

TEST_F(BuilderTest, RefusesWhatIsRefusedInMemory) {
  expect_refused("1 2 3\n1 3 3\n1 4 x\n", "train.txt:3");
  expect_refused("user,item,rating\nNone,a,1\nNone,b,1\nann,a,1\n", "the most frequent user id is");
  expect_refused("user,item,rating\nann,None,1\nbo,a,1\ncy,None,1\n", "the most frequent item id is");
  expect_refused("user,item,rating\nann,a,1\nbo,9.78014E+12,1\n", "looks like a long id");
  options_.ids = IdRule::kIndices;
  expect_refused("0 1 1\n4000000000 1 1\n", "set data.ids = \"labels\"");
  options_.duplicates = Duplicates::kError;
  room_.batch_entries = 2;
  expect_refused("1 2 3\n7 8 1\n4 5 3\n7 8 2\n", "user 7, item 8 occurs more than once");
  options_.ids = IdRule::kAuto;
  expect_refused("user,item,rating\nann,a,1\nbo,b,1\ncy,a,1\nbo,b,2\n", "user bo, item b occurs more than once");
  options_.min_value = 9.0;
  expect_refused("1 2 3\n4 5 3\n", "all 2 interactions are below the minimum");
}

TEST_F(BuilderTest, SpillsOnlyOnceTheBudgetIsReached) {
  std::string text = "user,item,rating\n";
  for (int line = 0; line < 150'000; ++line) text += fmt::format("u{},{},{}\n", line % 3001, line % 211, line % 5);
  room_.spills_at_once = false;
  room_.batch_entries = 0;
  split_ = SplitOptions{0.2, SplitBy::kUser, 1};
  spill(text);
  EXPECT_FALSE(has_spilled_);
  const auto in_memory = files_of("spilled");
  spill_as_team({{0, 0, 0}}, false);
  EXPECT_FALSE(has_spilled_);
  room_.memory_bytes = std::uint64_t{16} << 20U;  // It is reached in the middle of the file.
  spill(text);
  EXPECT_TRUE(has_spilled_);
  EXPECT_EQ(files_of("spilled"), in_memory);
}

TEST_F(BuilderTest, AShownEventOfARareItemIsNotSeen) {
  options_.events = "view=1:show,buy=5";
  reading_.events = EventWeights(options_.events);
  options_.duplicates = Duplicates::kSum;
  options_.min_item_entries = 2;
  options_.keep_left_out = true;
  spill("user,item,event\nann,tea,buy\nbo,tea,buy\nann,jam,view\n");
  EXPECT_FALSE(PreparedDirectory(directory_ / "spilled", pool_).has_file(prepared::kLeftOutLines));
}

TEST_F(BuilderTest, StopsAtARepeatedPairAndWhenAsked) {
  EXPECT_FALSE(spill(drawn(Ids::kIndices, 1), "", true));
  expect_nothing_left();
  std::stop_source stop;
  room_.stop = stop.get_token();
  builder::Workspace space(pool_, room_);
  builder::Destination to{directory_ / "spilled"};
  to.complete = [&](const prepared::BuildResults&, prepared::Writer&) {
    stop.request_stop();
  };  // All is written by now.
  EXPECT_THAT([&] { (void)prepare(space, to, false); },
              testing::Throws<Error>(testing::Property(&Error::code, ErrorCode::kCancelled)));
  expect_nothing_left();
}

TEST_F(BuilderTest, NamesTheMemoryThatWouldDo) {
  std::string text = drawn(Ids::kLabels, 1);
  for (int line = 0; line < 40000; ++line) text += "robot,n1,1.0,01/03/2021\n";
  room_.memory_bytes = room_.batch_entries = 0;
  for (const char* words : {"users and items", "40000 interactions of one user"}) {
    try {
      spill(text);
      FAIL() << "no error";
    } catch (const builder::MemoryShortage& shortage) {
      EXPECT_THAT(shortage.message(), testing::HasSubstr(words));
      room_.memory_bytes = shortage.needed_bytes();
    }
    expect_nothing_left();
  }
  expect_same(text);
}

}  // namespace
}  // namespace concerto::test
