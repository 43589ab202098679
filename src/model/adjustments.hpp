// The extra data of a model whose factors were adjusted after training (see recommend/adjust/adjust.hpp).
//
// Scoring uses the adjusted factors in `Model::users` and `Model::items`. Fold-in, similarity, warm starts and updates
// use the unadjusted factors, which are stored here.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "concerto/model/model.hpp"

namespace concerto {

/// An optional array of timestamps in seconds, in memory or in a mapped file. It is used like a shared pointer.
class SharedTimestamps {
 public:
  SharedTimestamps() = default;
  SharedTimestamps(std::span<const double> view, std::shared_ptr<const void> owner)
      : view_(view), owner_(std::move(owner)) {}
  SharedTimestamps(const std::shared_ptr<const std::vector<double>>& all)  // NOLINT: implicit by design
      : SharedTimestamps(all ? *all : std::span<const double>(), all) {}

  [[nodiscard]] explicit operator bool() const noexcept { return owner_ != nullptr; }
  [[nodiscard]] std::span<const double> operator*() const noexcept { return view_; }

 private:
  std::span<const double> view_;
  std::shared_ptr<const void> owner_;
};

/// The values of `model.repeat_weight`, `model.repeat_half_life` (in seconds, or 0) and `model.bestseller_weight`.
struct RepeatSettings {
  double weight = 0.0;
  double half_life = 0.0;
  double bestseller_weight = 0.0;
};

struct Adjustments {
  double trend_half_life = 0.0;  ///< `model.trend` in seconds, or 0 if it is unset.
  double recency = 0.0;          ///< The value of `model.recency`.
  /// The fraction of top-N list positions that new items are calibrated to fill. Empty if there is no calibration.
  std::optional<double> cold_share{};

  std::vector<float> trend{};  ///< The time-decayed interaction count of each item, or empty. See `data::trend_counts`.
  std::vector<float> recent{};  ///< The recent interaction count of each item, or empty. See `data::recent_counts`.
  /// The items that were cold or had only just got interactions, in ascending order.
  std::vector<RowIndex> new_items{};
  /// The sorted ids of items that a filter removed. They must not be added back as cold items.
  std::vector<std::string> filtered_items{};

  /// The item factors before adjustment, or null if they were not adjusted.
  std::shared_ptr<const FactorTable> trained_items{};
  // `trained_users` and `seconds` are loaded only with `SeenPart::kPairsAndValues`.
  RowReader trained_users{};   ///< Reads the user factors before adjustment. Empty if they were not adjusted.
  SharedTimestamps seconds{};  ///< The time of each interaction in `SeenItems::trained`, or null.

  RepeatSettings repeats{};
  /// For each pair of `SeenItems::trained`, the number of days on which the user interacted with the item (see
  /// `data::RepeatCountRule`). Present only with `model.repeats` and timestamps, and may lack the rows of the last
  /// users. If `repeats.weight` is positive, it is loaded with any `SeenPart`.
  SharedRows own_counts{};

  [[nodiscard]] bool uses_times() const noexcept {
    return trend_half_life > 0.0 || recency > 0.0 || repeats.weight > 0.0;
  }
  /// Returns true if a user's scores include their repeat counts, as described in recommend/own_counts.hpp.
  [[nodiscard]] bool scores_repeats() const noexcept { return repeats.weight > 0.0 && own_counts.owner != nullptr; }
  /// Sets `own_counts`. `counts` has one value for each interaction in `pairs`.
  void set_repeat_counts(const SharedRows& pairs, std::vector<float> counts);
};

/// Returns the model's adjustments, or empty ones if it has none.
[[nodiscard]] const Adjustments& adjustments_of(const Model& model);

/// Replaces the model's adjustments, which other models may share, with a copy that can be changed.
[[nodiscard]] Adjustments& mutable_adjustments(Model& model);

[[nodiscard]] const FactorTable& trained_items(const Model& model);
/// Returns a copy of all user factors as they were before any adjustment.
[[nodiscard]] FactorTable trained_users(const Model& model);
/// Returns the factors of the users in `rows` as they were before any adjustment. `rows` must consist of whole chunks.
[[nodiscard]] FactorTable trained_users(const Model& model, RowRange rows);

[[nodiscard]] RowReader make_row_reader(FactorTable table);

namespace model {

using WriteBytes = std::function<void(std::span<const std::byte>)>;

/// Returns the beginning of the adjustments' file, which `trained_items` follow as packed rows. `trained_users`,
/// `seconds` and `own_counts` have their own files.
[[nodiscard]] std::vector<std::byte> encode_adjustments(const Adjustments& adjustments);
/// Parses the beginning of the adjustments' file, and leaves the packed rows of `trained_items` in `image`, if there
/// are any. Throws Error{kCorrupt} if the file does not match `items`, the shape of the model's item matrix. `where` is
/// the error's location.
[[nodiscard]] Adjustments decode_adjustments(std::span<const std::byte>& image, const TableShape& items,
                                             const std::string& where);

/// These two functions convert between a factor matrix without biases and its rows as unpadded bytes.
void write_packed_rows(const FactorTable& table, const WriteBytes& write);
[[nodiscard]] FactorTable read_packed_rows(std::span<const std::byte> bytes, std::uint32_t rank,
                                           const std::string& where);

}  // namespace model
}  // namespace concerto
