// What is said of files that are not what their options ask for, and when it ends a command.
#include "load/overlaps.hpp"

#include <gmock/gmock.h>

#include "concerto/base/error.hpp"

#include "data/pair_sample.hpp"

namespace concerto {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

/// A model that was trained on pairs (u, 0) .. (u, 3) of each of 100 users; there are 10 items.
class OverlapsTest : public testing::Test {
 protected:
  OverlapsTest() {
    model_.user_ids = IdMap::indices(kUsers, kRowOrderSeed, 0);
    model_.item_ids = IdMap::indices(kItems, kRowOrderSeed, 0);
    trained_ = pairs(0, 4);
    model_.trained_pairs = sample_pairs(trained_.view(), model_.user_ids, model_.item_ids, pool_);
  }

  static CompressedMatrix pairs(RowIndex first, RowIndex end) {
    CompressedMatrix matrix{kUsers, kItems, {0}, {}, {}};
    for (RowIndex user = 0; user < kUsers; ++user) {
      for (RowIndex item = first; item < end; ++item) matrix.columns.push_back(item);
      matrix.offsets.push_back(matrix.columns.size());
    }
    return matrix;
  }

  void check_exclude(const CompressedMatrix& seen, bool needs_all, bool is_strict = false) {
    warnings_.clear();
    check_covers_training_data("seen.csv", seen.view(), model_, needs_all, pool_, MismatchReporter(log_, is_strict));
  }

  static constexpr RowIndex kUsers = 100;
  static constexpr RowIndex kItems = 10;
  ThreadPool pool_{1};
  Model model_;
  CompressedMatrix trained_;
  std::vector<std::string> warnings_;
  Log log_{[this](LogLevel level, const std::string& line) {
    if (level == LogLevel::kWarning) warnings_.push_back(line);
  }};
};

TEST_F(OverlapsTest, CommonEntriesAreCounted) {
  EXPECT_EQ(count_common(pairs(2, 6).view(), trained_.view()), 2U * kUsers);
  EXPECT_EQ(count_common(pairs(4, 6).view(), trained_.view()), 0U);
}

TEST_F(OverlapsTest, WhatWasTrainedOnMayBeExcludedWholeAndInPart) {
  check_exclude(trained_, true);
  EXPECT_THAT(warnings_, IsEmpty());
  check_exclude(pairs(0, 10), true);
  EXPECT_THAT(warnings_, IsEmpty()) << "held-out entries may be among them";
  check_exclude(pairs(0, 1), false);
  EXPECT_THAT(warnings_, IsEmpty()) << "such as those of last week";
  check_exclude(pairs(0, 1), true);
  EXPECT_THAT(warnings_,
              ElementsAre(HasSubstr("seen.csv contains about 25% of the interactions that the model was trained on")));
}

TEST_F(OverlapsTest, AnotherFileIsAnError) {
  EXPECT_THROW(check_exclude(pairs(5, 8), false), Error);
  check_exclude(pairs(0, 1), true, true);
  EXPECT_EQ(warnings_.size(), 1U) << "a part of the right file is no other file";
}

TEST_F(OverlapsTest, HeldOutEntriesThatWereTrainedOnAreNamed) {
  const auto check = [&](const CompressedMatrix& part, bool is_strict) {
    warnings_.clear();
    warn_of_trained_entries("test.csv", part.view(), model_.user_ids, model_.item_ids, model_.trained_pairs,
                            "the model", pool_, MismatchReporter(log_, is_strict));
  };
  check(pairs(4, 10), true);
  EXPECT_THAT(warnings_, IsEmpty());
  check(pairs(3, 10), true);
  EXPECT_THAT(warnings_, ElementsAre(HasSubstr("was trained on about 14% of the interactions in test.csv")));
  EXPECT_THROW(check(trained_, true), Error);
}

}  // namespace
}  // namespace concerto
