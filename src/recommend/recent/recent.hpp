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

  RowIndex item = kNoRow;  ///< An unknown item is ignored.
  std::optional<float> value{};
  double seconds = kNow;  ///< Entries without a time are the newest, and their order counts.
  bool may_hide = true;
  bool is_learned = false;  ///< The model has counted it already, so it is only folded in.
  bool is_folded = true;    ///< Otherwise it only counts as seen.
};

struct RecentUser {
  FoldedUser user;  ///< Its items include those of the request's history, and its row has the recent entries.
  /// The weights of the earlier factors and of the folded recent entries in the result.
  float of_earlier = 1.0F;
  float of_recent = 0.0F;
  std::vector<RowIndex> brought_back{};  ///< The ascending items that no earlier dislike hides any more.
};

/// `earlier` has one row, which is zero for an unknown user. Throws Error{kBadInput} for values that the model cannot
/// use.
[[nodiscard]] RecentUser blend_recent(const Catalog& catalog, FactorTable earlier, std::span<const RowIndex> history,
                                      std::vector<RecentEntry> entries, const FoldIn& solve, Backend& backend);

/// The recent interactions of a file or a table, by user.
class RecentByUser {
 public:
  /// The catalog's model has its factors. Messages call the interactions `name`.
  RecentByUser(const Catalog& catalog, const RawRatings& recent, const std::string& name, const Log& log);

  [[nodiscard]] const IdMap& ids() const noexcept { return ids_; }
  /// Returns the row in `ids` of a row of the model, or of `id` if that is kNoRow.
  [[nodiscard]] std::optional<RowIndex> find(RowIndex row, std::string_view id) const;
  [[nodiscard]] const std::vector<RecentEntry>& entries(RowIndex user) const { return entries_[user]; }
  /// Returns the model's factors of a user, which are zero if it has none.
  [[nodiscard]] FactorTable stored_factors(RowIndex user) const { return gather_factors(stored_, {&user, 1}); }

 private:
  const Catalog& catalog_;
  IdMap ids_;
  std::map<RowIndex, RowIndex> known_;  // the row in `ids_`, by the model's row
  FactorTable stored_;                  // by row of `ids_`, like the next
  std::vector<std::vector<RecentEntry>> entries_;
};

/// prepare_fold_in for a source whose model has its item factors.
[[nodiscard]] FoldIn fold_in_of_model(const FactorSource& source, Backend& backend);

}  // namespace concerto
