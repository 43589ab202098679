// The predicted mirrors and traffic, against the rows and bytes that are counted in a job.
#include "cluster/run/sizing/traffic.hpp"

#include <bit>
#include <set>

#include <gtest/gtest.h>

#include "unit/cluster/sync/ranks.hpp"

namespace concerto::test {
namespace {

/// Returns interactions between rows that are drawn independently. A few items are far more popular than the others.
Dataset independent_clicks(RowIndex users, RowIndex items, std::size_t count) {
  Random random(4);
  const std::vector<RowIndex> order = random_permutation(items, 1, 2);
  std::set<std::pair<RowIndex, RowIndex>> pairs;
  while (pairs.size() < count)
    pairs.emplace(random.below(users), order[static_cast<std::size_t>(items * std::pow(random.uniform(), 3.0))]);
  std::vector<Entry> entries;
  entries.reserve(pairs.size());
  for (const auto& [user, item] : pairs) entries.push_back({user, item, 1.0F});
  return dataset_of(users, items, entries, false);
}

TEST(JobShape, KeepsTheRowsAndInteractionsAndNoBinCrossesAPowerOfTwo) {
  const Dataset data = independent_clicks(3000, 2000, 20'000);
  const JobShape shape(data);
  for (const Side side : {Side::kUsers, Side::kItems}) {
    const RowLengths lengths = data.lengths(side);
    for (const EntryIndex threshold : {0U, 1U, 2U, 4U, 8U, 16U, 32U, 64U, 128U}) {
      double rows = 0.0;
      double entries = 0.0;
      for (const Degrees::Bin& bin : shape.of(side).bins) {
        if (bin.degree <= static_cast<double>(threshold)) continue;
        rows += bin.rows;
        entries += bin.rows * bin.degree;
      }
      for (RowIndex row = 0; row < lengths.rows; ++row) {
        if (lengths.count(row) <= threshold) continue;
        rows -= 1.0;
        entries -= static_cast<double>(lengths.count(row));
      }
      EXPECT_NEAR(rows, 0.0, 1e-6) << side_name(side) << " above " << threshold;
      EXPECT_NEAR(entries, 0.0, 1e-6) << side_name(side) << " above " << threshold;
    }
  }
}

TEST(Traffic, IsWithinATenthOfWhatAJobHoldsAndSends) {
  constexpr Rank kWorkers = 4;
  const Dataset data = independent_clicks(3072, 2048, 16'000);
  for (const char* name : {"Clicks", "Softmax"}) {
    Case c{&data, nullptr, nullptr, case_of_solver(name).options};
    c.options.epochs = 1;
    c.options.rank = 16;
    std::vector<ShardedOptions> layouts = partitioned_layouts(c.options);
    std::erase_if(layouts, [](const ShardedOptions& layout) { return layout.home == Side::kItems; });
    layouts.insert(layouts.end(), {ShardedOptions(), {.is_partitioned = true, .sends_changes = true}});
    for (const ShardedOptions& layout : layouts) {
      SCOPED_TRACE(name + (", " + describe(c.layout = layout)));
      Ranks run(c, kWorkers);
      run.run();
      const Traffic traffic = predict_traffic(JobShape(data), c.options, layout, kWorkers);
      double sent = 0.0;
      for (const auto& [kind, bytes] : run.bytes_of_rounds) sent += static_cast<double>(bytes) / kWorkers;
      EXPECT_NEAR(traffic.sent_bytes / sent, 1.0, 0.1);
      if (run.member(0).trainer->result_mirrors().rows == nullptr) continue;
      double held = 0.0;
      for (Rank r = 0; r < kWorkers; ++r)
        held += static_cast<double>(run.member(r).trainer->result_mirrors().rows->size()) / kWorkers;
      EXPECT_NEAR((layout.fetch_rounds > 0 ? traffic.wide_rows : traffic.other_mirrors) / held, 1.0, 0.1);
    }
  }
}

}  // namespace
}  // namespace concerto::test
