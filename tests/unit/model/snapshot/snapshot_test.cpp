// Snapshots: what is written comes back whoever wrote it, damage is never believed, and the folder keeps its promises.
#include "model/snapshot/snapshot.hpp"

#include <algorithm>
#include <future>
#include <limits>
#include <numeric>

#include <gmock/gmock.h>

#include "base/checksum.hpp"
#include "base/codec/little_endian.hpp"
#include "base/random/rng.hpp"
#include "model/snapshot/snapshot_writer.hpp"
#include "unit/model/model_support.hpp"

namespace concerto::test::of_snapshots {
namespace {

namespace fs = std::filesystem;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

const SnapshotTable users_table{"users", 6, 2};

std::vector<float> values_of(std::uint32_t epoch) {
  std::vector<float> values(16);  // two rows more than the table has
  std::iota(values.begin(), values.end(), float(100 * epoch));
  return values;
}

SnapshotPart part_of(std::uint32_t epoch, RowRange rows) {
  SnapshotPart part;
  part.add({"users", rows, 1, epoch, epoch}, 2, values_of(epoch).data() + 2 * std::size_t{rows.begin}, 2);
  return part;
}

SnapshotHead head_of(std::uint32_t epoch) {
  return {epoch, 2, "data", "{}", std::string("a\0\xff", 3), {users_table}};
}

/// With a checksum that fits again.
std::string resealed(std::string manifest) {
  manifest.resize(manifest.size() - sizeof(std::uint64_t));
  append_numbers(manifest, checksum(std::as_bytes(std::span(manifest))));
  return manifest;
}

/// In place: a file that is truncated and written again is flushed to the disk by some file systems.
void overwrite(const fs::path& file, const std::string& content) {
  PlacedFile(file).write_at(0, std::as_bytes(std::span(content)));
  fs::resize_file(file, content.size());
}

class Snapshots : public testing::Test {
 protected:
  void write(std::uint32_t epoch, Rank writer, RowRange rows) {
    write_snapshot_part(path, folder->run(), epoch, writer, part_of(epoch, rows));
  }
  fs::path take(std::uint32_t epoch) {
    write(epoch, 0, {0, 4});
    write(epoch, 1, {4, 6});
    return folder->finish(epoch, head_of(epoch), 2).value().path;
  }
  /// The epoch that is restored, whose values it must have; 0 for none.
  std::uint32_t restored() {
    std::vector<float> values(12);
    const auto targets = [&](const Snapshot&) { return std::vector<SnapshotTarget>{{users_table, values.data(), 2}}; };
    const std::optional<Snapshot> snapshot = restore_snapshot(path, targets, pool, log);
    if (!snapshot) return 0;
    EXPECT_TRUE(std::equal(values.begin(), values.end(), values_of(snapshot->head.epoch).begin()));
    return snapshot->head.epoch;
  }
  [[nodiscard]] std::string names() const {
    std::string text;
    for (const SnapshotEntry& entry : list_snapshots(path)) {
      text += (text.empty() ? "" : " ") + entry.path.filename().string();
    }
    return text;
  }
  [[nodiscard]] fs::path unfinished() const { return path / (".run-" + checksum_text(folder->run())); }

  TemporaryFolder scratch;
  fs::path path = scratch / "below" / "snapshots";
  ThreadPool pool{2};
  std::vector<std::string> warnings;
  Log log{[this](LogLevel level, const std::string& line) {
    if (level == LogLevel::kWarning) warnings.push_back(line);
  }};
  std::optional<SnapshotFolder> folder{std::in_place, path, 2, log};
};

TEST_F(Snapshots, ALaterTermFencesOffAHolderThatLives) {
  take(1);
  write(2, 0, {0, 6});
  SnapshotFolder next(path, 2, log, run_in_term(folder->run(), 5));
  EXPECT_THAT(message_of([&] { folder->finish(2, head_of(2), 1); }), HasSubstr("removed or taken over by another run"));
  EXPECT_THAT(message_of([&] { folder->roll_back(find_snapshot(path, "1")); }),
              HasSubstr("another worker of this run has taken over"));
  folder.reset();
  const auto refusal = [&](std::uint64_t run) { return message_of([&] { folder.emplace(path, 2, log, run); }); };
  EXPECT_THAT(refusal(run_in_term(next.run(), 4)), HasSubstr("another worker of this run has taken over"));
  EXPECT_THAT(refusal(run_in_term(~next.run(), 6)), HasSubstr("another run is writing checkpoints to this directory"));
  EXPECT_THAT(message_of([&] { roll_back_snapshots(path, "1", pool); }), HasSubstr("concerto job rollback"));
  write_snapshot_part(path, next.run(), 2, 3, part_of(2, {0, 6}));
  next.finish(2, head_of(2), 1);
  EXPECT_EQ(restored(), 2);
}

TEST_F(Snapshots, OneThatIsSparedStaysForItsRollback) {
  folder->spare(take(1).filename());
  for (const std::uint32_t epoch : {2U, 3U, 4U}) take(epoch);
  folder->roll_back(find_snapshot(path, "1"));
  EXPECT_EQ(names(), "000004-epoch-4.set-aside 000003-epoch-3.set-aside 000001-epoch-1");
}

TEST_F(Snapshots, ComeBackHoweverTheyWereCutAndWhoeverWroteThem) {
  for (std::uint32_t seed = 1; seed <= 12; ++seed) {
    Random random(seed);
    SnapshotHead head = head_of(seed);
    // Some are large enough to pass the page cache, at offsets within sectors.
    head.tables = {{"wide", seed % 6 == 0 ? 90U : 3U, 65'537}, {"empty", 0, 4}, {"biases", 900, 1}};
    head.tables.push_back({"factors", RowIndex(1 + random.below(4000)), std::uint32_t(1 + random.below(70))});
    std::vector<SnapshotPart> parts(1 + random.below(4));
    std::vector<std::vector<float>> written, read;
    std::vector<SnapshotTarget> targets;
    for (const SnapshotTable& table : head.tables) {
      const std::size_t stride = table.width + random.below(2) * 3;
      float* const values = written.emplace_back(table.rows * stride, -1.0F).data();
      targets.push_back({table, read.emplace_back(written.back()).data(), stride});
      for (RowIndex row = 0; row < table.rows; ++row) {
        std::iota(values + row * stride, values + row * stride + table.width, float(random.below(1'000'000)));
      }
      for (RowIndex end = table.rows; end > 0;) {
        const auto begin = RowIndex(random.below(end + 1));
        parts[random.below(parts.size())].add({table.name, {begin, end}}, table.width, values + begin * stride, stride);
        end = begin;
      }
    }
    for (Rank writer = 0; writer < parts.size(); ++writer) {
      EXPECT_FALSE(folder->finish(seed, head, Rank(parts.size())));
      write_snapshot_part(path, folder->run(), seed, 5 * writer, parts[writer]);
    }
    const Snapshot finished = folder->finish(seed, head, Rank(parts.size())).value();
    const Snapshot snapshot = read_snapshot(finished.path);
    EXPECT_TRUE(snapshot == finished && snapshot.head == head) << seed;
    load_snapshot(snapshot, targets, pool);
    EXPECT_TRUE(read == written) << seed;
  }
}

TEST_F(Snapshots, KeepVersionsAndClocksAndRefuseOtherShapes) {
  const Snapshot snapshot = read_snapshot(take(7));
  EXPECT_TRUE(snapshot.parts.at(1).blocks.at(0).block == (SnapshotBlock{"users", {4, 6}, 1, 7, 7}));
  const std::vector<SnapshotTarget> targets{{{"users", 5, 2}, nullptr, 2}};
  EXPECT_THAT(message_of([&] { load_snapshot(snapshot, targets, pool); }), HasSubstr("no matrix users with 5 rows"));
}

TEST_F(Snapshots, EveryFlippedByteAndEveryOtherLengthLeadsToTheOneBefore) {
  EXPECT_EQ(restored(), 0U);
  const fs::path older = take(1);
  const fs::path newer = take(2);
  for (const char* name : {"manifest.bin", "part-0.bin", "part-1.bin"}) {
    const std::string whole = read_file(newer / name);
    for (std::size_t place = 0; place < whole.size(); ++place) {
      std::string flipped = whole;
      flipped[place] = char(whole[place] ^ (1 << place % 8));
      for (const std::string& content : {flipped, whole.substr(0, place), whole + whole[place]}) {
        overwrite(newer / name, content);
        ASSERT_EQ(restored(), 1U) << name << place;
        ASSERT_THAT(std::exchange(warnings, {}), ElementsAre(HasSubstr((newer / name).string())));
      }
    }
    overwrite(newer / name, whole);
    EXPECT_EQ(restored(), 2U);
  }
  fs::rename(older / "part-1.bin", newer / "part-1.bin");
  EXPECT_THAT(message_of([&] { restored(); }), HasSubstr("part-1.bin: cannot open"));
  EXPECT_THAT(warnings, ElementsAre(HasSubstr("rows 4 to 5 of users"), HasSubstr("cannot be read")));
  fs::remove_all(older);
  EXPECT_THAT(message_of([&] { restored(); }), HasSubstr("every checkpoint is corrupt"));
}

TEST_F(Snapshots, AManifestAlteredBehindItsChecksumGivesAnErrorOrTheSameRows) {
  const fs::path directory = take(1);
  const std::string whole = read_file(directory / "manifest.bin");
  Random random(1);
  int accepted = 0;
  for (int round = 0; round < 2000; ++round) {
    std::string altered = whole;
    for (int k = 0; k <= round % 2; ++k)
      altered[random.below(whole.size())] = char(random.below(round % 3 != 0 ? 8 : 256));
    overwrite(directory / "manifest.bin", resealed(altered));
    std::vector<float> values(12);
    const std::vector<SnapshotTarget> targets{{users_table, values.data(), 2}};
    if (message_of([&] { load_snapshot(read_snapshot(directory), targets, pool); }) != "no error") continue;
    ++accepted;
    ASSERT_TRUE(std::equal(values.begin(), values.end(), values_of(1).begin())) << round;
  }
  EXPECT_GT(accepted, 100);
  EXPECT_LT(accepted, 1500);
}

TEST_F(Snapshots, ALaterFormatIsNotPassedOver) {
  take(1);
  const fs::path manifest = take(2) / "manifest.bin";
  std::string bytes = read_file(manifest);
  bytes[bytes.find('\n') + 1] = 2;
  overwrite(manifest, resealed(bytes));
  EXPECT_THAT(message_of([&] { restored(); }), HasSubstr("has format 2"));
}

TEST_F(Snapshots, AreNotFinishedUnlessEachRowIsThereOnce) {
  const auto with = [&](RowRange second) {
    write(1, 0, {0, 3});
    write(1, 1, second);
    return message_of([&] { folder->finish(1, head_of(1), 2); });
  };
  EXPECT_THAT(with({4, 6}), HasSubstr("is missing rows 3 to 3 of users"));
  EXPECT_THAT(with({3, 3}), HasSubstr("is missing rows 3 to 5 of users"));
  EXPECT_THAT(with({2, 6}), HasSubstr("contains row 2 of users twice"));
  EXPECT_THAT(with({3, 7}), HasSubstr("has rows beyond the 6 rows of users"));
  EXPECT_EQ(names(), "");
  EXPECT_TRUE(fs::is_empty(unfinished()));
}

TEST_F(Snapshots, TheNewestStayAndWhatIsNotOnlyASnapshot) {
  put_file(take(1) / "notes.txt", "mine");
  fs::rename(take(2), path / "best");
  fs::create_directory_symlink("best", path / "000002-epoch-2");
  fs::create_directory(path / ".run-mine");
  take(3);
  take(4);
  overwrite(take(5) / "part-1.bin", std::string(16, 'x'));
  folder.emplace(path, 2, log);
  take(5);  // the damaged one does not count
  EXPECT_EQ(names(), "000006-epoch-5 000005-epoch-5 000004-epoch-4 000002-epoch-2 000001-epoch-1");
  take(6);
  EXPECT_EQ(names(), "000007-epoch-6 000006-epoch-5 000002-epoch-2 000001-epoch-1");
  EXPECT_EQ(read_snapshot(path / "best").head.epoch, 2U);
  EXPECT_TRUE(fs::exists(path / ".run-mine"));
  EXPECT_TRUE(fs::is_empty(unfinished()));
  EXPECT_THAT(warnings, IsEmpty());
}

TEST_F(Snapshots, ASecondRunIsRefusedOrWithoutLocksFencesTheFirstOff) {
  EXPECT_THAT(message_of([&] { SnapshotFolder second(path, 2, log); }),
              HasSubstr("another run is writing checkpoints"));
  EXPECT_TRUE(sees_snapshot_folder(path, folder->run()));
  EXPECT_FALSE(sees_snapshot_folder(scratch.path(), folder->run()));
  write(1, 0, {0, 6});
  fs::remove(path / ".lock");
  const SnapshotFolder second(path, 2, log);
  EXPECT_THAT(message_of([&] { folder->finish(1, head_of(1), 1); }), HasSubstr("taken over by another run"));
  EXPECT_THAT(message_of([&] { write(2, 1, {0, 6}); }), HasSubstr("taken over by another run"));
  EXPECT_FALSE(fs::exists(unfinished()));
}

TEST_F(Snapshots, ARollbackDestroysNothingAndCanBeUndone) {
  take(1);
  take(2);
  EXPECT_THAT(message_of([&] { roll_back_snapshots(path, "1", pool); }), HasSubstr("a running job"));
  folder.reset();
  EXPECT_THAT(roll_back_snapshots(path, "1", pool), ElementsAre("000002-epoch-2"));
  EXPECT_EQ(restored(), 1U);
  folder.emplace(path, 1, log);
  take(3);
  folder.reset();
  EXPECT_EQ(names(), "000003-epoch-3 000002-epoch-2.set-aside");
  EXPECT_THAT(roll_back_snapshots(path, "000002-epoch-2", pool), ElementsAre("000003-epoch-3"));
  overwrite(path / "000003-epoch-3.set-aside/part-1.bin", std::string(16, 'x'));
  EXPECT_THAT(message_of([&] { roll_back_snapshots(path, "3", pool); }), HasSubstr("do not match their checksum"));
  EXPECT_EQ(restored(), 2U);
}

TEST_F(Snapshots, TheWriterFinishesByItselfWhenALatePartComes) {
  std::promise<std::string> said;
  SnapshotWriter holder(*folder, 0, Log([&](LogLevel, const std::string& line) { said.set_value(line); }));
  holder.write(1, part_of(1, {0, 4}));
  holder.finish(1, head_of(1), 2);
  holder.wait();
  EXPECT_FALSE(holder.is_busy());
  EXPECT_EQ(names(), "");
  SnapshotWriter(path, folder->run(), 1, log).write(1, part_of(1, {4, 6}));
  EXPECT_THAT(said.get_future().get(), HasSubstr("checkpoint 000001-epoch-1 is written"));
  holder.wait();
  EXPECT_EQ(holder.counts().newest, "000001-epoch-1");
  EXPECT_EQ(holder.counts().bytes, 32U);
  EXPECT_EQ(restored(), 1U);
}

TEST_F(Snapshots, AWriterFarBehindNeitherFillsTheDiskNorPreventsAll) {
  SnapshotWriter holder(*folder, 0, log);
  for (std::uint32_t epoch = 1; epoch <= 11; ++epoch) {
    holder.write(epoch, part_of(epoch, {0, 4}));
    holder.finish(epoch, head_of(epoch), 2);
  }
  holder.wait();
  EXPECT_EQ(std::distance(fs::directory_iterator(unfinished()), {}), 8);
  for (const std::uint32_t epoch : {1, 2, 11}) {
    write(epoch, 1, {4, 6});
    holder.wait();
  }
  EXPECT_EQ(names(), "000002-epoch-11 000001-epoch-1");
  EXPECT_EQ(holder.counts().failed, 9U);
  EXPECT_TRUE(fs::is_empty(unfinished()));
}

TEST_F(Snapshots, APartThatFailsCostsOneSnapshotAndOneWarning) {
  const std::vector<float> diverged{1.0F, std::numeric_limits<float>::infinity()};
  SnapshotPart bad;
  bad.add({"users", {0, 1}}, 2, diverged.data(), 2);
  SnapshotWriter holder(*folder, 0, log);
  holder.write(1, bad);
  holder.finish(1, head_of(1), 2);
  EXPECT_THROW(write_snapshot_part(path, folder->run(), 2, 1, bad), Error);
  holder.finish(2, head_of(2), 2);
  holder.write(3, part_of(3, {0, 6}));
  holder.finish(3, head_of(3), 1);
  holder.wait();
  EXPECT_THAT(warnings, ElementsAre(HasSubstr("not finite"), HasSubstr("rank 1 could not write its part")));
  EXPECT_EQ(holder.counts().failed, 2U);
  EXPECT_EQ(names(), "000001-epoch-3");
  EXPECT_TRUE(fs::is_empty(unfinished()));
}

}  // namespace
}  // namespace concerto::test::of_snapshots
