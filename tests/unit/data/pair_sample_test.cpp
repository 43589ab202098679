// Samples of pairs: what they say of overlaps, whatever file, order, parts and kinds of ids they come from.
#include "data/pair_sample.hpp"

#include <algorithm>

#include <gtest/gtest.h>

#include "base/random/rng.hpp"
#include "data/dataset.hpp"
#include "support/built_data.hpp"
#include "unit/data/raw_ratings.hpp"

namespace concerto {
namespace {

using test::raw_ratings;
using test::ReadEntry;

std::vector<ReadEntry> drawn(std::uint64_t seed, std::size_t count, std::uint32_t users = 2000,
                             std::uint32_t items = 500) {
  Random random(seed);
  std::vector<ReadEntry> entries;
  for (std::size_t k = 0; k < count; ++k) {
    entries.push_back(
        {static_cast<std::uint32_t>(random.below(users)), static_cast<std::uint32_t>(random.below(items))});
  }
  return entries;
}

Dataset built(const std::vector<ReadEntry>& entries, ThreadPool& pool) {
  return std::move(build_dataset(raw_ratings(entries), {}, {}, {}, pool).train);
}

PairSample sample(const Dataset& data, ThreadPool& pool) {
  return sample_pairs(data.by_user(), data.users(), data.items(), pool);
}

TEST(PairSample, DependsOnPairsAlone) {
  ThreadPool one(1);
  ThreadPool three(3);
  std::vector<ReadEntry> entries = drawn(1, 30000);
  const PairSample first = sample(built(entries, one), one);
  EXPECT_EQ(first.lowest.size(), PairSample::kMost);
  EXPECT_TRUE(std::ranges::is_sorted(first.lowest));
  std::ranges::reverse(entries);
  EXPECT_EQ(sample(built(entries, three), three).lowest, first.lowest);
}

TEST(PairSample, OfPartsIsThatOfTheWhole) {
  ThreadPool pool(2);
  const std::vector<ReadEntry> entries = drawn(2, 30000);
  std::vector<PairSample> parts;
  for (std::uint32_t part = 0; part < 3; ++part) {
    std::vector<ReadEntry> own;
    std::ranges::copy_if(entries, std::back_inserter(own), [&](const ReadEntry& one) { return one.user % 3 == part; });
    parts.push_back(sample(built(own, pool), pool));
  }
  EXPECT_EQ(sample_of_all(parts).lowest, sample(built(entries, pool), pool).lowest);
}

TEST(PairSample, SaysHowMuchTwoFilesShare) {
  ThreadPool pool(2);
  const std::vector<ReadEntry> trained = drawn(3, 40000);
  const PairSample known = sample(built(trained, pool), pool);
  const auto shared = [&](const std::vector<ReadEntry>& entries) {
    const Dataset data = built(entries, pool);
    return overlap(known, data.by_user(), data.users(), data.items(), pool);
  };
  const Overlap same = shared(trained);
  EXPECT_EQ(same.of_entries(), 1.0);
  EXPECT_EQ(same.of_sample(), 1.0);
  const Overlap part = shared({trained.begin(), trained.begin() + 10000});
  EXPECT_EQ(part.of_entries(), 1.0);
  EXPECT_NEAR(part.of_sample(), 0.25, 0.06);
  std::vector<ReadEntry> mixed = drawn(4, 20000, 2000, 500);
  for (ReadEntry& entry : mixed) entry.item += 1000;  // of other items
  mixed.insert(mixed.end(), trained.begin(), trained.begin() + 20000);
  EXPECT_NEAR(shared(mixed).of_entries(), 0.5, 0.08);
  for (ReadEntry& entry : mixed) entry.user += 5000;
  EXPECT_EQ(shared(mixed).common, 0U);
}

TEST(PairSample, OfFewPairsHasAll) {
  ThreadPool pool(1);
  const PairSample few = sample(built({{1, 2}, {1, 3}, {4, 2}}, pool), pool);
  EXPECT_EQ(few.lowest.size(), 3U);
  const Dataset other = built({{1, 2}, {1, 9}}, pool);
  const Overlap shared = overlap(few, other.by_user(), other.users(), other.items(), pool);
  EXPECT_EQ(shared.compared, 2U);
  EXPECT_EQ(shared.common, 1U);
}

/// Texts of all entries, "user item value".
std::vector<std::string> texts(const Dataset& data) {
  std::vector<std::string> found;
  const CompressedRows rows = data.by_user();
  for (RowIndex user = 0; user < rows.rows; ++user) {
    for (EntryIndex e = rows.offsets[user]; e < rows.offsets[user + 1]; ++e) {
      found.push_back(data.users().text(user) + " " + data.items().text(rows.columns[e]) + " " +
                      std::to_string(static_cast<int>(rows.value(e))));
    }
  }
  std::ranges::sort(found);
  return found;
}

RawRatings with_labels(RawRatings raw, std::vector<std::string> labels) {
  raw.items.is_label = true;
  raw.items.labels = std::move(labels);
  return raw;
}

TEST(Append, IsAsIfOneFileHadAll) {
  ThreadPool pool(2);
  const std::vector<ReadEntry> first = drawn(5, 500, 40, 30);
  const std::vector<ReadEntry> second = drawn(6, 300, 60, 20);
  std::vector<ReadEntry> both = first;
  both.insert(both.end(), second.begin(), second.end());
  RawRatings joined = raw_ratings(first);
  append(joined, raw_ratings(second));
  EXPECT_EQ(joined.lines, both.size());
  EXPECT_EQ(texts(build_dataset(std::move(joined), {}, {}, {}, pool).train),
            texts(build_dataset(raw_ratings(both), {}, {}, {}, pool).train));
}

TEST(Append, IdsAreTheSameWhoseTextsAre) {
  ThreadPool pool(1);
  RawRatings joined = with_labels(raw_ratings({{1, 0, 4.0F}, {1, 1, 5.0F}}), {"7", "tea"});
  append(joined, raw_ratings({{2, 7, 3.0F}, {2, 8, 2.0F}}));  // numbers behind texts
  append(joined, with_labels(raw_ratings({{3, 0, 1.0F}, {3, 1, 1.0F}}), {"sugar", "tea"}));
  EXPECT_EQ(texts(build_dataset(std::move(joined), {}, {}, {}, pool).train),
            (std::vector<std::string>{"1 7 4", "1 tea 5", "2 7 3", "2 8 2", "3 sugar 1", "3 tea 1"}));
}

TEST(Append, WhatIsAddedIsNeverHeldOut) {
  ThreadPool pool(1);
  const std::vector<ReadEntry> first = drawn(7, 3000, 100, 300);
  std::vector<ReadEntry> second = drawn(8, 500, 100, 300);
  for (ReadEntry& entry : second) entry.item += 1000;
  for (const SplitBy by : {SplitBy::kRandom, SplitBy::kUser, SplitBy::kLast}) {
    const SplitOptions split{0.3, by, 1};
    RawRatings joined = raw_ratings(first, true, true);
    append(joined, raw_ratings(second, true, true));
    const BuiltDataset alone = build_dataset(raw_ratings(first, true, true), {}, split, {}, pool);
    const BuiltDataset both = build_dataset(std::move(joined), {}, split, {}, pool);
    EXPECT_EQ(both.test->entries(), alone.test->entries());
    std::vector<std::string> all = texts(alone.train);
    std::ranges::copy(texts(build_dataset(raw_ratings(second), {}, {}, {}, pool).train), std::back_inserter(all));
    std::ranges::sort(all);
    EXPECT_EQ(texts(both.train), all);
  }
}

TEST(Append, ValuesAreGoneWhereOneFileHasNone) {
  RawRatings joined = raw_ratings({{1, 2, 4.0F}}, true, true);
  append(joined, raw_ratings({{2, 2}}, false));
  EXPECT_TRUE(joined.values.empty());
  EXPECT_TRUE(joined.times.empty());
}

}  // namespace
}  // namespace concerto
