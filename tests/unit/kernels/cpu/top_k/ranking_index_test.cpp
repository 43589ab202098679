// A RankingIndex, with its screen and without, gives the lists and scores of the cpu backend to the bit.
#include "compute/ranking_index.hpp"

#include <numeric>

#include <gtest/gtest.h>

#include "base/random/rng.hpp"
#include "compute/backends.hpp"
#include "support/same_bytes.hpp"

namespace concerto::test::of_ranking_indexes {
namespace {

/// Few `levels` make ties. Every seventh row is zero, the others differ in length.
FactorTable drawn_table(const TableShape& shape, std::uint32_t levels, Random& random) {
  FactorTable table(shape);
  const auto draw = [&] { return 2.0F * float(random.below(levels)) / float(levels - 1) - 1.0F; };
  for (RowIndex row = 0; row < shape.rows; ++row) {
    for (float& value : table.row(row)) value = draw() * float((row + 1) % 7);
    if (shape.biases) table.biases()[row] = draw();
  }
  return table;
}

TEST(RankingIndex, ClustersGiveExactListsAtTheWidestMarginAndFullListsAtAny) {
  ThreadPool pool(2);
  for (std::uint32_t seed = 0; seed < 16; ++seed) {
    SCOPED_TRACE(seed);
    Random random(seed);
    const std::uint32_t rank = (seed & 1) != 0 ? 3 : 70, levels = (seed & 2) != 0 ? 3 : 1000,
                        k = (seed & 4) != 0 ? 5 : 90;
    const FactorTable items = drawn_table({1500, rank, (seed & 8) != 0}, levels, random);
    const FactorTable users = drawn_table({40, rank, false}, levels, random);
    std::vector<std::uint8_t> is_listed(items.rows());
    for (std::uint8_t& one : is_listed) one = random.below(2) == 0 ? 1 : 0;
    const RankingIndex index({&items, {}, is_listed, false, 37}, &pool);
    EXPECT_EQ(index.search(users, {nullptr, k}).candidates,
              RankingIndex({&items, {}, is_listed}, nullptr).search(users, {nullptr, k}).candidates);
    const TopKResult rough = index.search(users, {.k = k, .margin = -0.2F});
    for (const RowIndex item : rough.candidates) ASSERT_TRUE(item != kNoRow && is_listed[item] != 0);
    EXPECT_EQ(rough.candidates, index.search(users, {.k = k, .margin = -0.2F, .pool = &pool}).candidates);
  }
}

TEST(RankingIndex, EqualsTheBackendToTheBit) {
  ThreadPool pool(2);
  const auto backend = make_cpu_backend(pool);
  const auto on_backend = [&](const FactorTable& table) {
    auto buffer = backend->create_table(table.shape());
    backend->write_rows(*buffer, {0, table.rows()}, table);
    return buffer;
  };
  for (std::uint32_t seed = 0; seed < 192; ++seed) {  // each choice of the six, three times
    SCOPED_TRACE(seed);
    const bool cosine = (seed & 1) != 0, biases = (seed & 2) != 0, ties = (seed & 4) != 0, ordered = (seed & 8) != 0,
               excludes = (seed & 16) != 0, lists = (seed & 32) != 0;
    Random random(seed);
    const auto one_of = [&](std::array<std::uint32_t, 4> values) { return values[random.below(4)]; };
    const std::uint32_t rank = one_of({1, 5, 17, 64}), k = one_of({1, 10, 10, 100});
    const FactorTable items = drawn_table({one_of({3, 70, 1000, 3001}), rank, biases}, ties ? 3 : 100'000, random);
    const FactorTable users = drawn_table({one_of({1, 7, 64, 530}), rank, biases}, ties ? 3 : 100'000, random);
    std::vector<RowIndex> rows(users.rows()), order(ordered ? items.rows() : 0);
    std::iota(rows.begin(), rows.end(), 0);
    std::iota(order.rbegin(), order.rend(), 0);
    std::vector<std::uint8_t> is_listed(lists ? items.rows() : 0);
    for (std::uint8_t& one : is_listed) one = random.below(3) == 0 ? 1 : 0;
    // The backend is told of what is not listed by exclusions.
    CompressedMatrix own{users.rows(), items.rows(), {0}, {}, {}}, all = own;
    for (RowIndex user = 0; user < users.rows(); ++user) {
      for (RowIndex item = 0; item < items.rows(); ++item) {
        const bool is_excluded = excludes && (item + user) % 5 == 0;
        if (is_excluded) own.columns.push_back(item);
        if (is_excluded || (lists && is_listed[item] == 0)) all.columns.push_back(item);
      }
      for (CompressedMatrix* matrix : {&own, &all}) matrix->offsets.push_back(matrix->columns.size());
    }
    const CompressedRows own_rows = own.view(), all_rows = all.view();
    const TopKResult expected =
        backend->top_k({on_backend(users).get(), rows, on_backend(items).get(), &all_rows, k, cosine, order});
    for (ThreadPool* screening : {&pool, static_cast<ThreadPool*>(nullptr)}) {
      const TopKResult found = RankingIndex({&items, order, is_listed, cosine}, screening)
                                   .search(users, {excludes ? &own_rows : nullptr, k});
      ASSERT_EQ(found.candidates, expected.candidates) << "screened: " << (screening != nullptr);
      ASSERT_TRUE(same_bytes<float>(found.scores, expected.scores));
    }
  }
}

TEST(RankArray, EqualsAnIndexOfThePaddedRowsToTheBit) {
  ThreadPool pool(3);
  for (std::uint32_t seed = 0; seed < 48; ++seed) {
    SCOPED_TRACE(seed);
    Random random(seed);
    const auto one_of = [&](std::array<std::uint32_t, 4> values) { return values[random.below(4)]; };
    const std::uint32_t rank = one_of({1, 5, 17, 64}), k = one_of({1, 10, 10, 100}),
                        levels = (seed & 2) != 0 ? 3 : 100'000;
    const FactorTable items = drawn_table({one_of({3, 70, 3001, 9000}), rank, false}, levels, random);
    const FactorTable users = drawn_table({one_of({1, 7, 100, 130}), rank, false}, levels, random);
    std::vector<float> packed(1);  // The rows are not aligned.
    for (RowIndex row = 0; row < items.rows(); ++row)
      packed.insert(packed.end(), items.row(row).begin(), items.row(row).end());
    packed.shrink_to_fit();
    std::vector<std::uint8_t> is_listed((seed & 4) != 0 ? items.rows() : 0);
    for (std::uint8_t& one : is_listed) one = random.below(3) == 0 ? 1 : 0;
    const bool cosine = (seed & 1) != 0;
    const TopKResult expected = RankingIndex({&items, {}, is_listed, cosine}, nullptr).search(users, {nullptr, k});
    const TopKResult actual = rank_array(users, {std::span(packed).subspan(1), is_listed, nullptr, k, cosine}, pool);
    EXPECT_EQ(actual.candidates, expected.candidates);
    EXPECT_EQ(actual.scores, expected.scores);
  }
}

TEST(RankArray, ARowThatIsNotFiniteDoesNotAffectItsNeighbor) {
  ThreadPool pool(1);
  FactorTable query({1, 3, false});
  query.row(0)[0] = 1.0F;
  const std::vector<float> rows{2, 0, 0, NAN, INFINITY, 0, 1, 0, 0};
  EXPECT_EQ(rank_array(query, {rows, {}, nullptr, 3}, pool).candidates, (std::vector<RowIndex>{0, 2, kNoRow}));
}

}  // namespace
}  // namespace concerto::test::of_ranking_indexes
