// What people read of metrics.
#include "cli/output/summary.hpp"

#include <sstream>

#include <gmock/gmock.h>

namespace concerto {
namespace {

using testing::HasSubstr;
using testing::Not;

MetricValues values_of(std::vector<std::pair<std::string, double>> values) {
  MetricValues metrics;
  metrics.values = std::move(values);
  return metrics;
}

std::string printed(const MetricValues& model, const std::vector<Baseline>& baselines) {
  std::ostringstream out;
  print_metrics(out, model, baselines);
  return out.str();
}

TEST(PrintMetrics, SaysWhichSimpleModelIsBetter) {
  const MetricValues model = values_of({{"rmse", 0.9}, {"recall@20", 0.2}});
  const MetricValues popularity = values_of({{"rmse", 0.95}, {"recall@20", 0.3}});
  const MetricValues items = values_of({{"recall@20", 0.25}});
  const std::string text = printed(model, {{"popularity", popularity}, {"item-to-item", items}});
  EXPECT_THAT(text, HasSubstr("the item-to-item baseline beats this model on recall@20"));
  EXPECT_THAT(text, Not(HasSubstr("popularity baseline beats"))) << "the first metric counts";
  EXPECT_THAT(text, HasSubstr("rmse                      0.9000        0.9500             -\n"));
}

TEST(PrintMetrics, LeavesOutWhatWasNotMeasured) {
  const MetricValues model = values_of({{"rmse", 0.9}});
  const MetricValues worse = values_of({{"rmse", 0.8}});
  EXPECT_THAT(printed(model, {{"popularity", std::nullopt}}), Not(HasSubstr("popularity")));
  EXPECT_THAT(printed(model, {{"popularity", worse}}), HasSubstr("popularity baseline beats this model on rmse"));
}

TEST(PrintRow, SeparatesALongLabelFromItsValue) {
  std::ostringstream out;
  print_row(out, "rank", "8");
  print_row(out, "test precision@100000", "0.5");
  EXPECT_EQ(out.str(), "rank                8\ntest precision@100000  0.5\n");
}

TEST(PrintSetting, SeparatesALongKeyFromItsValue) {
  std::ostringstream out;
  print_setting(out, "model.rank", "8");
  print_setting(out, "a_key_that_is_wider_than_its_column", "0.05");
  EXPECT_EQ(out.str(), "  model.rank                      8\n  a_key_that_is_wider_than_its_column  0.05\n");
}

}  // namespace
}  // namespace concerto
