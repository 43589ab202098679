// Which ratings are marks for "not rated".
#include "load/value_meaning.hpp"

#include <algorithm>
#include <tuple>
#include <vector>

#include <gmock/gmock.h>

namespace concerto {
namespace {

/// Returns the values that remain of `marks` and a scale from 1 to 5, on which 4 is the commonest rating.
std::vector<float> kept_with_marks(const ValueLevels& marks) {
  ValueLevels levels{{1.0F, 50}, {2.0F, 100}, {3.0F, 200}, {4.0F, 400}, {5.0F, 250}};
  levels.insert(levels.end(), marks.begin(), marks.end());
  std::ranges::sort(levels);
  DataSpec spec;
  std::tie(spec.min_value, spec.max_value) = limits_without_marks(levels);
  std::vector<float> kept;
  for (const auto& [value, count] : levels) {
    if (spec.accepts(value)) kept.push_back(value);
  }
  return kept;
}

TEST(ValueMeaning, AMarkIsDroppedIfItIsApartOrTheCommonestValue) {
  for (const ValueLevels& marks : std::vector<ValueLevels>{
           {}, {{0.0F, 401}}, {{-1.0F, 2}}, {{-99.0F, 2}}, {{99.0F, 1}}, {{999.0F, 300}}, {{-1.0F, 5}, {0.0F, 900}}})
    EXPECT_THAT(kept_with_marks(marks), testing::ElementsAre(1, 2, 3, 4, 5));
}

TEST(ValueMeaning, OtherwiseItIsARating) {
  for (const ValueLevels& marks : std::vector<ValueLevels>{{{0.0F, 399}},
                                                           {{-1.0F, 5}, {0.0F, 9}},
                                                           {{-2.0F, 5}, {-1.0F, 5}, {0.0F, 900}},
                                                           {{-2.0F, 5}, {-1.0F, 900}, {0.0F, 5}},
                                                           {{10.0F, 900}},
                                                           {{5000.0F, 1}}})
    EXPECT_EQ(kept_with_marks(marks).size(), 5 + marks.size());
}

}  // namespace
}  // namespace concerto
