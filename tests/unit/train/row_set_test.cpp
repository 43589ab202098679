// A set of rows lists its members in ascending order, and knows the place of each.
#include "train/row_set.hpp"

#include <set>

#include <gmock/gmock.h>

#include "base/random/rng.hpp"

namespace concerto::test {
namespace {

TEST(RowSet, NumbersItsMembersInAscendingOrderAfterEveryAddition) {
  Random random(1);
  for (const RowIndex rows : {1U, 63U, 64U, 65U, 1000U}) {
    RowSet set(rows);
    EXPECT_THAT(set.number(), ::testing::IsEmpty());
    std::set<RowIndex> expected;
    for (std::vector<RowIndex> added{rows - 1, 0, rows - 1}; expected.size() < rows;) {
      set.add(added);
      expected.insert_range(added);
      const std::vector<RowIndex> members = set.number();
      ASSERT_THAT(members, ::testing::ElementsAreArray(expected));
      for (RowIndex row = 0; row < rows; ++row) ASSERT_EQ(set.contains(row), expected.contains(row)) << row;
      for (RowIndex k = 0; k < members.size(); ++k) ASSERT_EQ(set.index(members[k]), k);
      added.resize(2 * added.size());
      for (RowIndex& row : added) row = static_cast<RowIndex>(random.below(rows));
    }
  }
}

}  // namespace
}  // namespace concerto::test
