// Times as files have them, held against the moments that they name; and what cannot be one time is refused.
#include <random>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include <fmt/chrono.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "table/reader.hpp"
#include "unit/data/reader_support.hpp"

namespace concerto::test {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

class TimesReader : public ReaderTest {
 protected:
  /// A table with these times, one a line.
  static std::string table(const std::vector<std::string_view>& times) {
    std::string text = "user\titem\trating\ttimestamp\n";
    for (std::size_t line = 0; line < times.size(); ++line) {
      text += "7\t" + std::to_string(line + 1) + "\t3\t" + std::string(times[line]) + "\n";
    }
    return text;
  }
  [[nodiscard]] std::vector<std::int64_t> times_of(const std::vector<std::string_view>& times) const {
    return read_text(table(times), with_times()).times;
  }
  [[nodiscard]] Error error_of_times(const std::vector<std::string_view>& times) const {
    return error_of_text(table(times), with_times());
  }
  static ReadOptions with_times() {
    ReadOptions options;
    options.keep_times = true;
    return options;
  }
};

TEST_F(TimesReader, TheEndOfTheLogDecidesTheDatesOfOneDay) {
  constexpr std::int64_t kJune25 = 1'719'273'600;  // of 2024
  ReadOptions options = with_times();
  for (const double days : {1.0, 60.0}) {
    options.dates.end_of_log = kJune25 - days * 86'400.0;
    for (const char* date : {"24.06.25", "25.06.24", "24/06/25", "25/06/24", "06/25/24"})
      EXPECT_THAT(read_text(table({date}), options).times, ElementsAre(kJune25)) << date;
  }
}

TEST_F(TimesReader, RejectsDatesThatMayAlsoLieShortlyBeforeTheEndOfTheLog) {
  ReadOptions options = with_times();
  options.dates.end_of_log = 1'730'332'800;  // 2024-10-31
  EXPECT_THROW((void)read_text(table({"11/10/24"}), options), Error);
  EXPECT_EQ(read_text(table({"01/11/24"}), options).read_as.date_order, "day_first");
}

TEST_F(TimesReader, AnEarlierOrderYieldsToTheDatesButAGivenOneDoesNot) {
  constexpr std::int64_t kApril5 = 1'743'811'200;  // of 2025
  ReadOptions options = with_times();
  options.dates = {.earlier_order = "day_first", .end_of_log = kApril5 + 27 * 86'400.0};
  EXPECT_THAT(read_text(table({"05/04/2025"}), options).times, ElementsAre(kApril5));
  EXPECT_THAT(read_text(table({"04/05/2025", "04/25/2025"}), options).times,
              ElementsAre(kApril5, kApril5 + std::int64_t{20} * 86'400));
  options.dates.order = "month_first";
  EXPECT_THAT(read_text(table({"04/05/2025"}), options).times, ElementsAre(kApril5));
  EXPECT_THROW((void)read_text(table({"25/04/2025"}), options), Error);
}

TEST_F(TimesReader, SkipsUnreadableDatesOnlyIfTheyAreUnderOneInAThousand) {
  std::vector<std::string_view> dates(1000, "2025-02-28");
  dates.emplace_back("2025-02-30");
  const RawRatings read = read_text(table(dates), with_times());
  EXPECT_EQ(read.size(), 1000U);
  EXPECT_THAT(read.read_as.warning, HasSubstr("skipped 1 of 1001 lines"));
  dates.erase(dates.begin());
  EXPECT_THROW((void)read_text(table(dates), with_times()), Error);
}

TEST_F(TimesReader, RejectsFewDaysThatMayFollowTheirYears) {
  for (const auto& days : std::vector<std::vector<int>>{{15}, {1, 15}, {25, 26, 27, 28}}) {
    std::vector<std::string> texts(72);
    for (std::size_t month = 0; month < texts.size(); ++month)
      texts[month] = fmt::format("{}/{:02}/{:02}", 19 + month / 12, month % 12 + 1, days[month % days.size()]);
    EXPECT_THAT(error_of_times({texts.begin(), texts.end()}).message(), HasSubstr("ambiguous")) << texts.back();
  }
  EXPECT_THAT(error_of_times({"24.03.01", "24.03.02", "24.03.05"}).message(), HasSubstr("YY.MM.DD"));
}

TEST_F(TimesReader, ReadsMonthlyDatesWithShortYears) {
  EXPECT_EQ(times_of({"01.03.21", "01.07.22", "01.01.23", "01.02.24"}),
            times_of({"2021-03-01", "2022-07-01", "2023-01-01", "2024-02-01"}));
  EXPECT_EQ(times_of({"31/01/24", "29/02/24", "30/04/24"}), times_of({"2024-01-31", "2024-02-29", "2024-04-30"}));
}

TEST_F(TimesReader, ReadsRandomLogsRightOrRejectsTheirShortYears) {
  std::mt19937 random(1);  // NOLINT: seeded on purpose
  for (int trial = 0; trial < 200; ++trial) {
    const std::int64_t first = 1'000'000'000 + static_cast<std::int64_t>(random() % 700'000'000);
    const std::uint64_t days = std::array{1, 3, 10, 90, 1500}[trial % 5];
    std::vector<std::int64_t> seconds(100);
    for (std::int64_t& one : seconds) one = first + static_cast<std::int64_t>(random() % (days * 86'400));
    for (const std::string date : {"%Y-%m-%d", "%y/%m/%d", "%d/%m/%y", "%m/%d/%y", "%y-%m-%d", "%d-%m-%y"}) {
      std::vector<std::string> texts;
      texts.reserve(seconds.size());
      for (const std::time_t one : seconds)
        texts.push_back(fmt::format(fmt::runtime("{:" + date + " %H:%M:%S}"), fmt::gmtime(one)));
      try {
        EXPECT_EQ(times_of({texts.begin(), texts.end()}), seconds) << date << ": " << texts.front();
      } catch (const Error& error) {
        EXPECT_TRUE(days < 90 && date != "%Y-%m-%d") << error.what();
      }
    }
  }
}

TEST_F(TimesReader, ReadsDatesInTheirUsualForms) {
  constexpr std::int64_t kNewYear = 1'609'459'200;  // 2021-01-01
  const std::vector<std::pair<std::string_view, std::int64_t>> forms = {
      {"2021-01-31", 30 * 86400},
      {"2021/1/31", 30 * 86400},
      {"2021-01-31 10:20", 30 * 86400 + 37200},
      {"2021-01-31T10:20:30", 30 * 86400 + 37230},
      {"2021-01-31T10:20:30Z", 30 * 86400 + 37230},
      {"2021-01-31 10:20:30 UTC", 30 * 86400 + 37230},
      {"2021-01-31T10:20:30+02:00", 30 * 86400 + 30030},
      {"2021-01-31T00:30:00+0200", 29 * 86400 + 81000},
      {"2021-01-31T23:30:00-05", 31 * 86400 + 16200},
      {"31.01.2021", 30 * 86400},
      {"31.1.2021 7:05", 30 * 86400 + 25500},
      {"31/01/2021", 30 * 86400},
      {"1/31/2021 8:26 PM", 30 * 86400 + 73560},
      {"1/31/21 12:05 AM", 30 * 86400 + 300},
      {"31-Jan-21", 30 * 86400},
      {"31 January 2021 10:20", 30 * 86400 + 37200},
      {"Jan 31, 2021", 30 * 86400},
      {"01 31, 2021", 30 * 86400},
      {"1 3, 2021", 2 * 86400},
      {"Sun, 31 Jan 2021 10:20:30 +0200", 30 * 86400 + 30030},
      {"JANUARY 31 2021", 30 * 86400}};
  for (const auto& [text, after] : forms) EXPECT_THAT(times_of({text}), ElementsAre(kNewYear + after)) << text;
}

TEST_F(TimesReader, KeepsFractionsAsFineAsTheyAre) {
  EXPECT_THAT(times_of({"1970-01-01 00:00:01.5", "1970-01-02"}), ElementsAre(1500, 86'400'000));
  EXPECT_THAT(times_of({"1970-01-01 00:00:01.000007", "1970-01-01 00:00:02"}), ElementsAre(1'000'007, 2'000'000));
  EXPECT_THAT(times_of({"1600000000.25", "1600000000.5"}), ElementsAre(1'600'000'000'250, 1'600'000'000'500));
}

TEST_F(TimesReader, TakesNumbersOfAnyUnitForTheSameMoment) {
  EXPECT_THAT(
      times_of({"1600000000", "1600000000000", "1600000000000000", "1600000000000000000", "2020-09-13T12:26:40Z"}),
      ElementsAre(1600000000, 1600000000, 1600000000, 1600000000, 1600000000));
  EXPECT_THAT(times_of({"1600000000123", "1600000000124"}), ElementsAre(1600000000123, 1600000000124));
  EXPECT_THAT(times_of({"3", "-12", "0"}), ElementsAre(3, -12, 0));
}

TEST_F(TimesReader, OneClearDateTellsWhereTheDayStandsInAll) {
  const std::int64_t third_of_april = 1'617'408'000;
  const std::int64_t fourth_of_march = 1'614'816'000;
  EXPECT_THAT(times_of({"03/04/2021", "13/04/2021"}), ElementsAre(third_of_april, third_of_april + 10L * 86400));
  EXPECT_THAT(times_of({"03/04/2021", "03/14/2021"}), ElementsAre(fourth_of_march, fourth_of_march + 10L * 86400));
  EXPECT_THAT(times_of({"04/04/2021"}), ElementsAre(third_of_april + 86400));

  const Error unclear = error_of_times({"04/04/2021", "03/04/2021"});
  EXPECT_EQ(unclear.code(), ErrorCode::kBadInput);
  EXPECT_THAT(unclear.message(), HasSubstr("03/04/2021"));
  EXPECT_THAT(unclear.message(), HasSubstr("YYYY-MM-DD"));
  const Error both = error_of_times({"13/04/2021", "04/13/2021"});
  EXPECT_THAT(both.message(), HasSubstr("13/04/2021"));
  EXPECT_THAT(both.message(), HasSubstr("04/13/2021"));
}

TEST_F(TimesReader, RefusesWhatNamesNoMoment) {
  for (const std::string_view text :
       {"noon", "2021-02-30", "2021-13-01", "2021-01-31 25:00", "2021-01-31 10:61", "2021-01-31T10:20+2", "13/13/2021",
        "31-Jam-2021", "31-Jan-121", "13 31, 2021", "31, 2021", "2021-01-31 13:05 PM", "12-10-1234", ""}) {
    const Error error = error_of_times({"1600000000", text});
    EXPECT_EQ(error.where(), "input.txt:3: field 4") << text;
  }
}

}  // namespace
}  // namespace concerto::test
