// Limits the summed weight of a pair, so that a bot that loads one page all day does not move everybody's lists.
//
// A sum is extreme if it is more than ten times the largest sum of 99 % of the users, more than 50 times the smallest
// weight of a line, and larger than any single line. It is replaced with the largest sum that is not extreme. Each user
// counts once, so a bot cannot raise the limit with many pairs.
//
// A crawler spreads its events over many pairs instead. Among 100 users or more, up to three count as crawlers if each
// has more than 5 % of all weight, and four times as much as any other user. A crawler's pairs share the total of the
// heaviest other user, but no sum is lowered below the largest single line.
#pragma once

#include <array>
#include <functional>
#include <limits>
#include <span>
#include <string>

#include "data/outliers/capping.hpp"

namespace concerto::data {

/// Show it all lines, and then the sums of all users. If `finds_extremes`, pass these sums to `cap`, and call `report`.
/// The members of a team each show their own share.
class Saturation {
 public:
  explicit Saturation(const DatasetOptions& options, Team team = {});

  [[nodiscard]] static bool is_wanted(const DatasetOptions& options) noexcept {
    return !options.has_ratings && options.use_values && options.duplicates == Duplicates::kSum &&
           options.outliers != OutlierAction::kKeep;
  }
  /// Lines without values weigh 1.
  void survey_lines(std::span<const float> values);
  void survey_sums(const CompressedRows& by_user);
  /// In an update, no sum is lowered below its value in `earlier`, and none up to `highest` is extreme.
  void continue_from(const CompressedRows& earlier, float highest);
  [[nodiscard]] bool finds_extremes();

  /// The number of sums that were capped, and the largest of them.
  struct Capped {
    EntryIndex count = 0;
    float sum = 0.0F;
    RowIndex user = 0;
    RowIndex item = 0;
    float replacement = 0.0F;

    void add(const Capped& more) noexcept;
  };
  /// Caps `sums`, which are the values of `by_user`. Its row 0 is the user `first`. Threads may call this together.
  [[nodiscard]] Capped cap(const CompressedRows& by_user, std::span<float> sums, RowIndex first = 0) const;
  /// All members call `id_text`, with the same row.
  void report(const Capped& own, const IdText& id_text, BuildCounts& counts) const;

 private:
  static constexpr unsigned kBinShift = 20;  // A bin has the floats with one exponent and three leading digits.

  static constexpr std::size_t kBins = 1U << (31U - kBinShift);

  /// Counts users by a positive number.
  struct Histogram {
    std::array<std::uint64_t, kBins> users{};
    std::array<float, kBins> largest{};

    void add(float number) noexcept;
    void combine(const Team& team);
  };

  void find_crawlers(std::uint64_t users);

  OutlierAction action_;
  bool keeps_marks_;
  Team team_;
  float smallest_line_ = std::numeric_limits<float>::max();
  float largest_line_ = 0.0F;
  CompressedRows earlier_;
  float highest_earlier_ = 0.0F;
  Histogram largest_sums_;
  Histogram totals_;
  float limit_ = std::numeric_limits<float>::infinity();
  float ordinary_ = 0.0F;
  float ordinary_total_ = std::numeric_limits<float>::infinity();
};

}  // namespace concerto::data
