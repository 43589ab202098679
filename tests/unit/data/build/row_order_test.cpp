// Rows of every length are sorted, whatever the number of columns, and equal pairs keep their order.
#include <algorithm>

#include <gtest/gtest.h>

#include "base/random/rng.hpp"
#include "data/dataset.hpp"
#include "support/built_data.hpp"

namespace concerto {
namespace {

TEST(RowOrder, IsByColumnAndThenAsRead) {
  for (const unsigned threads : {1U, 3U}) {
    for (const std::uint32_t items : {1U, 50U, 5000U, 70000U}) {
      RawRatings raw;
      Random random(items, 0);
      for (std::uint32_t user = 0; user < 80; ++user) {
        for (std::uint32_t k = 0; k < (user == 0 ? 3000 : user); ++k) {
          raw.values.push_back(static_cast<float>(raw.size()));
          raw.users.values.push_back(user);
          raw.items.values.push_back(static_cast<std::uint32_t>(random.below(items)));
        }
      }
      ThreadPool pool(threads);
      DataSpec options;
      options.duplicates = Duplicates::kKeep;
      options.declared_items = items;
      const Dataset data = build_dataset(raw, options, std::nullopt, std::nullopt, pool).train;
      const auto check = [](const CompressedRows& rows, const IdMap& map, const IdColumn& ids) {
        ASSERT_EQ(rows.entries(), ids.values.size());
        for (RowIndex row = 0; row < rows.rows; ++row) {
          std::pair<RowIndex, float> last{0, -1.0F};
          for (EntryIndex e = rows.offsets[row]; e < rows.offsets[row + 1]; ++e) {
            ASSERT_EQ(map.number(rows.columns[e]), ids.values[static_cast<std::size_t>(rows.values[e])]);
            ASSERT_LT(last, std::pair(rows.columns[e], rows.values[e]));
            last = {rows.columns[e], rows.values[e]};
          }
        }
      };
      check(data.by_user(), data.items(), raw.items);
      check(data.by_item(), data.users(), raw.users);
    }
  }
}

}  // namespace
}  // namespace concerto
