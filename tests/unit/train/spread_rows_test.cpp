// Rows reach the members that ask for them, and a team's regression on features is that of one process.
#include "train/spread_rows.hpp"

#include <cmath>

#include <gtest/gtest.h>

#include "data/partition.hpp"
#include "small_data.hpp"
#include "support/thread_team.hpp"
#include "train/features/ridge.hpp"

namespace concerto::test {
namespace {

FactorTable wavy_table(const TableShape& shape) {
  FactorTable table(shape);
  for (RowIndex row = 0; row < shape.rows; ++row) {
    for (std::uint32_t c = 0; c < shape.rank; ++c) table.row(row)[c] = std::sin(static_cast<float>(row % 1009 + 7 * c));
    if (shape.biases) table.biases()[row] = static_cast<float>(row % 13);
  }
  return table;
}

FactorTable part_of_table(const FactorTable& all, std::span<const RowRange> rows) {
  return with_read_rows(FactorTable::partial(all.shape()), rows, std::bind_front(copy_held_rows, std::cref(all)));
}

bool has_rows_of(const FactorTable& table, RowIndex place, const FactorTable& all, RowIndex row) {
  return std::ranges::equal(table.row(place), all.row(row)) && table.bias(place) == all.bias(row);
}

/// The second member owns nothing.
std::vector<RowRange> scattered_share(const data::Team& team) {
  return std::vector<std::vector<RowRange>>{{{0, 64}, {200, 300}}, {}, {{64, 200}}}.at(team.index());
}

TEST(SpreadRows, EachMemberGetsTheRowsThatItAsksFor) {
  const FactorTable all = wavy_table({300, 5, true});
  run_as_team(3, [&](const data::Team& team) {
    const FactorTable own = part_of_table(all, scattered_share(team));
    const auto is_wanted = [&team](RowIndex row) { return team.index() > 0 && row % (team.index() + 2) == 0; };
    const std::vector<RowIndex> wanted = rows_where(all.held(), is_wanted);
    const FactorTable fetched = fetch_rows(team, own, wanted);
    for (RowIndex k = 0; k < wanted.size(); ++k) EXPECT_TRUE(has_rows_of(fetched, k, all, wanted[k]));

    const auto first = static_cast<RowIndex>(50 * team.index());
    const std::vector<RowRange> others{{first, first + 40}, {first + 150, first + 200}};
    const FactorTable moved = redistribute_rows(team, own, others);
    EXPECT_EQ(moved.held(), others);
    for (const RowIndex row : list_rows(others)) EXPECT_TRUE(has_rows_of(moved, row, all, row));
  });
}

TEST(SpreadRows, MembersTakeTurnsIfAllAskOneOwner) {
  constexpr std::size_t kMembers = 6;
  const FactorTable all = wavy_table({4096, 1024});
  const TeamTraffic traffic = run_as_team(kMembers, [&](const data::Team& team) {
    const RowRange own{0, team.index() == 0 ? all.rows() : 0};
    const FactorTable fetched = fetch_rows(team, part_of_table(all, {&own, 1}), list_rows(all.held()));
    for (RowIndex row = 0; row < all.rows(); ++row) ASSERT_TRUE(has_rows_of(fetched, row, all, row));
  });
  EXPECT_LE(std::ranges::max(traffic.most_sent),
            2 * FactorTable::bytes({rows_of_fetch(all.shape(), kMembers), all.rank()}));
}

TEST(SpreadRows, ATeamFitsTheMapOfOneProcess) {
  constexpr std::uint32_t kSteps = 3;
  const FactorTable all = wavy_table({300, 20, true});
  std::vector<Entry> values;
  for (RowIndex row = 0; row < all.rows(); ++row)
    values.append_range(std::array{Entry{row, row % 7, 1.0F}, Entry{row, 7 + row / 50, 0.5F}});
  const auto features = std::make_shared<const RowFeatures>(matrix_of(all.rows(), 13, values));
  const auto regression = [&](const std::vector<RowRange>& own, const data::Team& team) {
    std::vector<float> weights;
    for (const RowIndex row : list_rows(own)) weights.push_back(static_cast<float>(row % 4));
    return std::make_unique<Ridge>(features, own, std::move(weights), all.shape(), 0.5, 1, team);
  };
  const auto alone = regression(all.held(), {});
  alone->fit(all, kSteps);
  const FactorTable expected = std::move(*alone).take_coefficients();

  run_as_team(3, [&](const data::Team& team) {
    const FactorTable own = part_of_table(all, scattered_share(team));
    const std::array ridges{regression(own.held(), team), regression(own.held(), team), regression(own.held(), team)};
    ridges[0]->fit(own, kSteps);
    ridges[1]->fit(std::bind_front(copy_held_rows, std::cref(own)), kSteps);
    std::uint32_t sums = 0;
    ridges[2]->fit(own, kSteps, [&](std::span<float> floats) {
      ++sums;
      team.reduce(floats);
    });
    EXPECT_EQ(sums, kSteps + 1);
    for (const std::unique_ptr<Ridge>& ridge : ridges) {
      const FactorTable map = std::move(*ridge).take_coefficients();
      for (RowIndex feature = 0; feature < map.rows(); ++feature) {
        for (std::uint32_t c = 0; c < map.rank(); ++c) EXPECT_NEAR(map.row(feature)[c], expected.row(feature)[c], 1e-4);
        EXPECT_NEAR(map.bias(feature), expected.bias(feature), 1e-3);
      }
    }
  });
}

}  // namespace
}  // namespace concerto::test
