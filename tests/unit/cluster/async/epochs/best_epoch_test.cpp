// Early stopping from records that come late.
#include "cluster/async/epochs/best_epoch.hpp"

#include <cstdint>

#include <gtest/gtest.h>

namespace concerto {
namespace {

EpochRecord validated_epoch(std::uint32_t epoch, double rmse) {
  return {epoch, 0.0, 0.0, {}, {}, {{"rmse", rmse}}};
}

TEST(BestEpoch, KeepsTheCopyOfTheBestThoughTrainingHasGoneOn) {
  BestEpoch best(parse_metric("rmse"), 2);
  for (std::uint32_t epoch = 1; epoch <= 5; ++epoch)
    best.add_candidate(epoch, {{}, {{0, {static_cast<float>(epoch)}}}});
  std::uint32_t epoch = 0;
  for (const double rmse : {0.9, 0.7, 0.8, 0.75}) {
    EXPECT_FALSE(best.should_stop_early());
    best.update_best(validated_epoch(++epoch, rmse));
  }
  EXPECT_TRUE(best.should_stop_early());
  AdoptedCourse course;
  best.copy_best_to(course);
  EXPECT_EQ(course.best_epoch, 2U);
  EXPECT_EQ(course.best.items.at(0).at(0), 2.0F);
}

TEST(BestEpoch, TheSameSumsTwiceAreNoReasonToStopButTheSameScoreIs) {
  BestEpoch best(parse_metric("rmse"), 1);
  best.update_best(validated_epoch(1, 0.9));
  best.update_best(validated_epoch(2, 0.9));
  EXPECT_FALSE(best.should_stop_early());
  EpochRecord measured_anew = validated_epoch(3, 0.9);
  measured_anew.eval_seconds = 0.1;
  best.update_best(measured_anew);
  EXPECT_TRUE(best.should_stop_early());
}

}  // namespace
}  // namespace concerto
