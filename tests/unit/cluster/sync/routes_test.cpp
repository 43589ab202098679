// Routes list which rows a round sends to each worker, and where the received ones go.
#include "cluster/sync/routes.hpp"

#include <gmock/gmock.h>

#include "compute/backends.hpp"
#include "support/thread_team.hpp"

namespace concerto::test {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

/// Three blocks of ten rows, of which worker 1 owns the first and the last, and worker 2 none.
class Routes : public ::testing::Test {
 protected:
  ThreadPool pool{1};
  std::unique_ptr<Backend> backend = make_cpu_backend(pool);
  RowStore source = RowStore::zeros(*backend, {30, 4, true});
  RowStore destination = RowStore::zeros(*backend, {5, 4, true});
  TableShards shards{30, {{0, 10}, {10, 20}, {20, 30}}, {1, 0, 1}, {}, {}};
  std::vector<RowIndex> wanted{2, 9, 10, 25};
};

TEST_F(Routes, SendAListOnlyOnceIfNeighborsAskForTheSameRows) {
  const RowRoute route = make_route(source, {{1, 2}, {1, 2}, {}, {2, 7}}, destination, {{4}, {}, {0, 1}, {3}});
  EXPECT_THAT(route.sent.rows(), ElementsAre(1, 2, 2, 7));
  EXPECT_EQ(route.shape.to, (std::vector<RowRange>{{0, 2}, {0, 2}, {2, 2}, {2, 4}}));
  EXPECT_THAT(route.received.rows(), ElementsAre(4, 0, 1, 3));
  EXPECT_EQ(route.shape.from, (std::vector<RowRange>{{0, 1}, {1, 1}, {1, 3}, {3, 4}}));
  EXPECT_EQ(route.shape.width, 5U);
}

TEST_F(Routes, MergeTheirRowsForEachWorker) {
  std::vector<RowRoute> routes;
  routes.push_back(make_route(source, {{1, 2}, {1, 2}, {}}, destination, {{4}, {}, {0}}));
  routes.push_back(make_route(source, {{21}, {21}, {25}}, destination, {{3}, {2}, {1}}));
  const RowRoute route = merge_routes(*backend, routes);
  EXPECT_THAT(route.sent.rows(), ElementsAre(1, 2, 21, 25));
  EXPECT_EQ(route.shape.to, (std::vector<RowRange>{{0, 3}, {0, 3}, {3, 4}}));
  EXPECT_THAT(route.received.rows(), ElementsAre(4, 3, 2, 0, 1));
  EXPECT_EQ(route.shape.from, (std::vector<RowRange>{{0, 2}, {2, 3}, {3, 5}}));
  EXPECT_EQ(route.shape.width, 5U);
}

TEST_F(Routes, ToAllFillAnotherTableFromItsFirstRowOnAlsoWithTheOwnRows) {
  const RowRoute route = route_to_all(source, shards, {.rank = 1, .ranks = 3}, wanted, destination);
  EXPECT_THAT(route.sent.rows(), ElementsAre(2, 9, 25));
  EXPECT_EQ(route.shape.to, std::vector(3, RowRange{0, 3}));
  EXPECT_THAT(route.received.rows(), ElementsAre(2, 0, 1, 3));
  EXPECT_EQ(route.shape.from, (std::vector<RowRange>{{0, 1}, {1, 4}, {4, 4}}));
}

TEST_F(Routes, ToReplicasKeepTheNumbersAndLeaveOutTheOwnRows) {
  const RowRoute route = route_to_all(source, shards, {.rank = 1, .ranks = 3}, wanted, source);
  EXPECT_THAT(route.sent.rows(), ElementsAre(2, 9, 25));
  EXPECT_EQ(route.shape.to, (std::vector<RowRange>{{0, 3}, {0, 0}, {0, 3}}));
  EXPECT_THAT(route.received.rows(), ElementsAre(10));
  shards.owners = {0, 0, 0};
  const RowRoute alone = route_to_all(source, shards, {}, wanted, source);
  EXPECT_THAT(alone.sent.rows(), IsEmpty());
  EXPECT_THAT(alone.received.rows(), IsEmpty());
}

TEST_F(Routes, ListsReachTheWorkersThatTheyAreFor) {
  const auto list = [](std::size_t from, std::size_t to) {
    return std::vector(from * to, static_cast<RowIndex>(10 * from + to));
  };
  run_as_team(3, [&](const data::Team& team) {
    const std::size_t own = team.index();
    EXPECT_THAT(exchange_lists(team, {list(own, 0), list(own, 1), list(own, 2)}),
                ElementsAre(list(0, own), list(1, own), list(2, own)));
  });
}

}  // namespace
}  // namespace concerto::test
