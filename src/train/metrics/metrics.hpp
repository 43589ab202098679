// Quality measures on held-out entries.
//
// Rating metrics: rmse, mae; an unknown user or item falls back to the mean and the known bias, and is counted.
// Ranking metrics at K, per user with at least one held-out item (others are skipped and counted), training items
// masked, ties to the lower item row, mean over users:
//   recall@K = hits / |held out|          recall_capped@K = hits / min(K, |held out|)      precision@K = hits / K
//   ndcg@K: binary gain 1 / log2(position + 1), ideal over min(|held out|, K)    hr@K = at least one hit
//   map@K = sum of the precision at each hit / min(K, |held out|)    mrr@K = 1 / position of the first hit, or 0
//   coverage@K = share of items in any list
// Held-out items that the model does not know count as misses.
// A held-out item that is masked for its user is a repeat, and is not evaluated.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <stop_token>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/train/results.hpp"

#include "base/thread_pool.hpp"
#include "compute/backend.hpp"
#include "data/dataset.hpp"

namespace concerto {

enum class MetricKind : std::uint8_t {
  kRmse,
  kMae,
  kRecall,
  kRecallCapped,
  kPrecision,
  kNdcg,
  kHitRate,
  kCoverage,
  kAveragePrecision,
  kReciprocalRank
};

struct Metric {
  MetricKind kind = MetricKind::kRmse;
  std::uint32_t k = 0;  ///< 0 for rating metrics
  std::string name;     ///< as configured: "recall@20"
  /// Whether training items stay in the lists and can be hits. This and the next must agree within a list of metrics.
  bool includes_seen = false;
  bool keeps_users = false;         ///< Whether to fill MetricValues::users and by_user.
  std::uint32_t sampled_users = 0;  ///< If positive, only about this many users are ranked. See MetricSums.
  /// Whether training items stay in the lists if their values have the mark of EventWeights::is_shown.
  bool includes_shown = false;
  [[nodiscard]] bool is_ranking() const noexcept { return k > 0; }
  /// Is a larger value better?
  [[nodiscard]] bool higher_is_better() const noexcept { return is_ranking(); }
};

/// Error{kBadInput} naming the word and the known ones.
[[nodiscard]] Metric parse_metric(std::string_view name);

inline constexpr std::string_view kNewUsersPart = "new_users";

/// The baselines of a part, by their names in reports.
inline constexpr std::array kPartBaselines{std::pair("without_features", &PartMetrics::without_features),
                                           std::pair("content_only", &PartMetrics::content_only),
                                           std::pair("popularity", &PartMetrics::popularity),
                                           std::pair("recent_popularity", &PartMetrics::recent_popularity)};

class ResidentTestSet;

/// What to score with: tables in a backend.
struct Scorer {
  Backend* backend = nullptr;
  const Buffer* users = nullptr;
  const Buffer* items = nullptr;
  const FactorTable* host_users = nullptr;  ///< optional; gives the known biases of entries half unknown
  const FactorTable* host_items = nullptr;
  double mean = 0.0;
  float low = -3.4e38F;  ///< clip range
  float high = 3.4e38F;
  std::span<const RowIndex> item_order =
      {};  ///< each item's place in the order of ids, which breaks ties; empty: its row
  /// The numbers of the rows of `users` and of the matrices that are measured. `host_users` has global numbers.
  LocalRows user_numbers = {};
  std::function<TopKResult(const TopKQuery&)> top_k{};  ///< If it is set, it ranks instead of the backend.
  /// Whether `top_k` is called exactly once, with all users, even if there are none. Workers can then rank together.
  bool ranks_at_once = false;
  ResidentTestSet* resident = nullptr;  ///< Training on a GPU sets this, to evaluate there.
};

/// Error{kBadInput} when a metric has nothing to measure on: no entries, or no user that can be ranked. `where` names
/// the part, for what measures to say so before work.
void require_measurable(const HeldOutFacts& held_out, const std::vector<Metric>& metrics,
                        const std::string& where = "held-out data");

/// Items as the popularity baseline sees them. Rankings: by their number of training entries, ties by `item_order` as
/// in Scorer. Ratings: mean + item mean offset, damped by 5 entries.
class ItemPopularity {
 public:
  /// `value_sums`: of each item's training values; needed where ratings are predicted.
  ItemPopularity(const RowLengths& train_by_item, std::span<const double> value_sums,
                 std::span<const RowIndex> item_order);
  /// Ranks the items by any scores, and predicts no ratings.
  ItemPopularity(std::span<const float> scores, std::span<const RowIndex> item_order);

  /// Best first.
  [[nodiscard]] std::span<const RowIndex> ranking() const noexcept { return ranking_; }
  /// kNoRow: the mean.
  [[nodiscard]] double rating(RowIndex item) const noexcept { return mean_ + (item == kNoRow ? 0.0 : offsets_[item]); }

 private:
  std::vector<RowIndex> ranking_;
  std::vector<double> offsets_;
  double mean_ = 0.0;
};

/// Returns the pairs whose values lack the mark of EventWeights::is_shown, without their values.
[[nodiscard]] CompressedMatrix pairs_not_shown(const CompressedRows& pairs);

/// Sums over users and entries from which metrics are made: parts of the users can be measured apart, by different
/// processes, and added up.
class MetricSums {
 public:
  MetricSums(const std::vector<Metric>& metrics, RowIndex items);
  /// Also applies Metric::sampled_users. The sample depends only on `whole` and on the rows of the users, which are in
  /// a random order, so models and baselines are measured on the same users.
  MetricSums(const std::vector<Metric>& metrics, const HeldOutFacts& whole);
  ~MetricSums();
  MetricSums(MetricSums&&) noexcept;
  MetricSums& operator=(MetricSums&&) noexcept;

  /// Adds what `part` gives; `train_by_user` is masked in rankings. Users are ranked in batches: memory O(batch * K).
  /// Rankings look at one user in `one_in`, those whose rows it divides.
  void measure(const Scorer& scorer, const HeldOut& part, const CompressedRows& train_by_user, RowIndex one_in = 1);
  /// The two halves of that.
  void measure_rankings(const Scorer& scorer, const HeldOut& part, const CompressedRows& train_by_user,
                        RowIndex one_in);
  void measure_ratings(const Scorer& scorer, const HeldOut& part);
  [[nodiscard]] bool has_ratings() const;
  /// The same of the popularity baseline.
  void measure(const ItemPopularity& popularity, const HeldOut& part, const CompressedRows& train_by_user);
  /// The same of any scores, ranking metrics alone: `score` puts one for each item of a user's into its span, and is
  /// called from several threads. False where a stop was requested before the end.
  using ScoreItems = std::function<void(RowIndex user, std::span<float> scores)>;
  [[nodiscard]] bool measure(const ScoreItems& score, std::span<const RowIndex> item_order, const HeldOut& part,
                             const CompressedRows& train_by_user, ThreadPool& pool, const std::stop_token& stop);
  /// Says that row 0 of the next parts is this user, for MetricValues::users.
  void count_users_from(RowIndex first) noexcept;
  /// Says which users the rows of the next parts of a baseline are. A Scorer has its own numbers.
  void number_users(LocalRows numbers);

  /// The sums as bytes, of a size that depends on the metrics and the number of items alone; and added from there.
  [[nodiscard]] std::size_t bytes() const noexcept;
  void write(std::span<std::byte> out) const;
  void add(std::span<const std::byte> sums);
  /// The metrics, where what was added are the parts of `whole`.
  [[nodiscard]] MetricValues values(const HeldOutFacts& whole) const;

 private:
  struct Sums;
  std::unique_ptr<Sums> sums_;
};

/// Measures on `held_out`; `train_by_user` is masked in rankings.
[[nodiscard]] MetricValues evaluate(const Scorer& scorer, const HeldOut& held_out, const CompressedRows& train_by_user,
                                    const std::vector<Metric>& metrics);

}  // namespace concerto
