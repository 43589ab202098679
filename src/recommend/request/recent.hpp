// Blends a user's factors with interactions that are newer than the model.
#pragma once

#include <limits>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "recommend/lists.hpp"
#include "recommend/one_history.hpp"

namespace concerto {

struct RecentEntry {
  static constexpr double kNow = std::numeric_limits<double>::infinity();

  RowIndex item = kNoRow;  ///< `kNoRow` for an unknown item, which is ignored.
  std::optional<float> value{};
  double seconds = kNow;  ///< Interactions without a timestamp are the newest, in their given order.
  bool may_hide = true;
  bool is_learned = false;  ///< Whether the model has already learned this interaction, so that it is only folded in.
  bool is_folded = true;    ///< Whether it is folded in. Otherwise it only counts as seen.
};

struct BlendedUser {
  FoldedUser user;  ///< Its `items` include the request's history, and its `row` holds the recent interactions.
  /// The weights in the blend of the earlier factors and of the factors folded in from the recent interactions.
  float earlier_weight = 1.0F;
  float recent_weight = 0.0F;
  std::vector<RowIndex> unhidden_items{};  ///< The sorted items whose earlier dislikes are canceled.
};

/// Blends a user's `earlier` factors with the recent `entries`. `earlier` has one row, which is zero for an unknown
/// user. Throws Error{kBadInput} for values that the model cannot use.
[[nodiscard]] BlendedUser blend_recent(const Catalog& catalog, FactorTable earlier, std::span<const RowIndex> history,
                                       std::vector<RecentEntry> entries, const FoldIn& solve, Backend& backend);

/// The recent interactions of a file or a table, by user.
class RecentByUser {
 public:
  /// The catalog's model must have its factors. Messages refer to the interactions as `name`.
  RecentByUser(const Catalog& catalog, const RawRatings& recent, const std::string& name, const Log& log);

  [[nodiscard]] const IdMap& ids() const noexcept { return ids_; }
  /// Returns the row in `ids()` of a user, who is identified by a model `row`, or by `id` if `row` is `kNoRow`.
  [[nodiscard]] std::optional<RowIndex> find(RowIndex row, std::string_view id) const;
  [[nodiscard]] const std::vector<RecentEntry>& entries(RowIndex user) const { return entries_[user]; }
  /// Returns a user's factors in the model, or zeros if the model has none.
  [[nodiscard]] FactorTable stored_factors(RowIndex user) const { return gather_factors(stored_, {&user, 1}); }

 private:
  const Catalog& catalog_;
  IdMap ids_;
  std::map<RowIndex, RowIndex> known_;  // Maps the model's rows to rows of `ids_`.
  FactorTable stored_;                  // Indexed by row of `ids_`, as is `entries_`.
  std::vector<std::vector<RecentEntry>> entries_;
};

/// Calls `prepare_fold_in` for a source whose model has its item factors in memory.
[[nodiscard]] FoldIn prepare_model_fold_in(const FactorSource& source, Backend& backend);

}  // namespace concerto
