// Caps the summed weight of a user-item pair, so that a bot that reloads one page all day does not distort the
// recommendations of all users.
//
// A sum is extreme if it exceeds three limits: ten times a high percentile (usually the 99th) of the users' largest
// sums, 50 times the smallest positive weight of an input line, and the largest weight of an input line. It is replaced
// with about the largest sum of the users that have no extreme sum. Each user counts once, so a bot cannot raise the
// limit by having many pairs.
//
// A crawler spreads its events over many pairs instead. If there are at least 100 users, up to three count as crawlers
// if each has more than 5% of the total weight, and four times as much as any other user. A crawler's sums are capped
// so that together they do not exceed the total of the heaviest other user, but no sum is lowered below the largest
// weight of an input line.
#pragma once

#include <array>
#include <limits>
#include <span>
#include <string>
#include <vector>

#include "data/outliers/capping.hpp"

namespace concerto::data {

/// Finds and caps extreme sums. First pass the values of all input lines to `survey_lines`, and the sums of all users
/// to `survey_sums`. If `detect_extremes` returns true, pass the same sums to `cap` and then call `report`. Each worker
/// of a team passes only its own share.
class PairWeightCapping {
 public:
  explicit PairWeightCapping(const DataSpec& options, Team team = {});

  [[nodiscard]] static bool is_enabled(const DataSpec& options) noexcept {
    return options.is_implicit && options.use_values && options.duplicates == Duplicates::kSum &&
           options.outliers != OutlierAction::kKeep;
  }
  /// Records the weights of input lines. An empty `values` means that each line has the weight 1.
  void survey_lines(std::span<const float> values);
  void survey_sums(const CompressedRows& by_user);
  [[nodiscard]] bool detect_extremes();
  /// Returns the limits that `detect_extremes` has found.
  [[nodiscard]] std::vector<float> limits() const { return {limit_, ordinary_, crawler_total_, ordinary_total_}; }
  /// Takes the place of `survey_sums` and `detect_extremes` in an update, with the `limits` of the training. No sum is
  /// then lowered below its value in `earlier`.
  void reuse_limits(std::span<const float, 4> limits, const CompressedRows& earlier);

  /// The number of sums that were capped, and the largest of them.
  struct CappedSums {
    EntryIndex count = 0;
    float sum = 0.0F;
    RowIndex user = 0;
    RowIndex item = 0;
    float replacement = 0.0F;

    void add(const CappedSums& more) noexcept;
  };
  /// Caps `sums`, which are the values of `by_user`, in place. Row 0 of `by_user` is the user `first`. May be called
  /// from several threads at once.
  [[nodiscard]] CappedSums cap(const CompressedRows& by_user, std::span<float> sums, RowIndex first = 0) const;
  /// Adds the capped sums of all workers and a warning to `counts`, or throws Error{kBadInput} for
  /// `OutlierAction::kError`. All workers call `id_text` with the same rows, so it may be a collective.
  void report(const CappedSums& own, const IdFormatter& id_text, BuildCounts& counts) const;

 private:
  // A bin holds the floats with the same exponent and the same three leading mantissa bits.
  static constexpr unsigned kBinShift = 20;

  static constexpr std::size_t kBins = 1U << (31U - kBinShift);

  /// A histogram of one positive number per user. It keeps the count and the maximum of each bin.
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
  Histogram largest_sums_;
  Histogram totals_;
  float limit_ = std::numeric_limits<float>::max();
  float ordinary_ = 0.0F;
  float crawler_total_ = std::numeric_limits<float>::max();  ///< A user with more weight than this is a crawler.
  float ordinary_total_ = 0.0F;
};

}  // namespace concerto::data
