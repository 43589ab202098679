// What a model keeps if its factors were adjusted after training (see recommend/adjust/adjust.hpp).
//
// Model::users and Model::items always give the scores. Fold-in, similarity, warm starts and updates use the trained
// rows, which are here.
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

/// Times in memory or in a mapped file, which are used like a pointer to an array. Copies share them.
class SharedSeconds {
 public:
  SharedSeconds() = default;
  SharedSeconds(std::span<const double> view, std::shared_ptr<const void> owner)
      : view_(view), owner_(std::move(owner)) {}
  SharedSeconds(const std::shared_ptr<const std::vector<double>>& all)  // NOLINT: implicit by design
      : SharedSeconds(all ? *all : std::span<const double>(), all) {}

  [[nodiscard]] explicit operator bool() const noexcept { return owner_ != nullptr; }
  [[nodiscard]] std::span<const double> operator*() const noexcept { return view_; }

 private:
  std::span<const double> view_;
  std::shared_ptr<const void> owner_;
};

/// model.repeat_weight, model.repeat_half_life in seconds or 0, and model.bestseller_weight.
struct RepeatSettings {
  double weight = 0.0;
  double half_life = 0.0;
  double bestseller_weight = 0.0;
};

struct Adjustments {
  double trend_half_life = 0.0;  ///< model.trend in seconds, or 0
  double recency = 0.0;          ///< model.recency
  /// The fraction of the lists that new items are calibrated to fill. It is missing without calibration.
  std::optional<double> cold_share{};

  std::vector<float> trend{};                 ///< By item, or empty. See data::trend_counts.
  std::vector<float> recent{};                ///< By item, or empty. See data::recent_counts.
  std::vector<RowIndex> new_items{};          ///< The ascending items that were cold, or had just begun to sell.
  std::vector<std::string> filtered_items{};  ///< Sorted ids that a filter removed, and that must not return as cold.

  std::shared_ptr<const FactorTable> trained_items{};  ///< Null if the items were not adjusted.
  // The next two are loaded only with SeenPart::kPairsAndValues.
  RowReader trained_users{};  ///< Empty if the users were not adjusted.
  SharedSeconds seconds{};    ///< The time of each entry of SeenItems::trained, or null.

  RepeatSettings repeats{};
  /// With model.repeats and timestamps, the pairs of SeenItems::trained with the values of data::DayCounting. It may
  /// lack the last users. If the counts have a weight, they are loaded with any SeenPart.
  SharedRows own_counts{};

  [[nodiscard]] bool uses_times() const noexcept {
    return trend_half_life > 0.0 || recency > 0.0 || repeats.weight > 0.0;
  }
  /// Whether the scores of a user's list are those of recommend/repeats/own_counts.hpp.
  [[nodiscard]] bool merges_counts() const noexcept { return repeats.weight > 0.0 && own_counts.owner != nullptr; }
  /// `counts` has one for each of the `pairs`.
  void set_own_counts(const SharedRows& pairs, std::vector<float> counts);
};

/// Returns empty adjustments for a model that has none.
[[nodiscard]] const Adjustments& adjustments_of(const Model& model);

/// Replaces the model's adjustments, which other models may share, with a copy that can be changed.
[[nodiscard]] Adjustments& change_adjustments(Model& model);

[[nodiscard]] const FactorTable& trained_items(const Model& model);
/// Returns a copy of all users as they were trained.
[[nodiscard]] FactorTable trained_users(const Model& model);
/// The same for whole chunks of users.
[[nodiscard]] FactorTable trained_users(const Model& model, RowRange rows);

[[nodiscard]] RowReader reader_of(FactorTable table);

namespace model {

using WriteBytes = std::function<void(std::span<const std::byte>)>;

/// Writes everything but the users, the times and the own counts, which have files of their own.
void write_adjustments(const Adjustments& adjustments, const WriteBytes& write);
/// Throws Error{kCorrupt} naming `where` if the content does not fit the model's `items`.
[[nodiscard]] Adjustments read_adjustments(std::span<const std::byte> image, const TableShape& items,
                                           const std::string& where);

/// These two convert between a table without biases and its rows without padding.
void write_packed_rows(const FactorTable& table, const WriteBytes& write);
[[nodiscard]] FactorTable read_packed_rows(std::span<const std::byte> bytes, std::uint32_t rank,
                                           const std::string& where);

}  // namespace model
}  // namespace concerto
