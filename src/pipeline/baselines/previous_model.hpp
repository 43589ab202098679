// The model that a run may replace, for the members of a team. Only the first member is sure to see its directory, so
// it reads the model and answers the others. All members make the same calls.
#pragma once

#include <filesystem>
#include <span>
#include <vector>

#include "concerto/model/model.hpp"

#include "data/owners/own_users.hpp"

namespace concerto {

class StoredPrevious {
 public:
  /// Matches the ids with those of `model`. Throws the errors of load_model.
  StoredPrevious(const std::filesystem::path& path, const Model& model, const data::OwnUsers& own);

  /// Has the items, the objective and the sample of pairs. Only on the first member does it have the users.
  [[nodiscard]] const Model& model() const noexcept { return old_; }
  [[nodiscard]] bool was_updated() const noexcept { return facts_.was_updated; }
  [[nodiscard]] bool has_seen() const noexcept { return facts_.has_seen; }
  /// Whether the two models count indices from different numbers.
  [[nodiscard]] bool counts_otherwise() const noexcept { return facts_.counts_otherwise; }

  /// These two return the previous row of each own user and of each item, or kNoRow if it had no interactions.
  [[nodiscard]] std::span<const RowIndex> user_rows() const noexcept { return user_rows_; }
  [[nodiscard]] std::span<const RowIndex> item_rows() const noexcept { return item_rows_; }

  /// Reads the factors of previous rows.
  [[nodiscard]] FactorTable users(const std::vector<RowIndex>& rows) const;
  /// Returns the own counts of previous rows, or no rows if the model's lists have none.
  [[nodiscard]] CompressedMatrix own_counts(const std::vector<RowIndex>& rows) const;
  /// Takes the pairs that the model was trained or updated with out of `pairs`, which has the own users of the new
  /// model, and returns them. It needs `has_seen`.
  [[nodiscard]] CompressedMatrix take_trained_pairs(CompressedMatrix& pairs) const;

 private:
  struct Facts {
    bool was_updated = false;
    bool has_seen = false;
    bool counts_otherwise = false;
  };
  void share_items();

  data::Team team_;
  Model old_;
  Facts facts_;
  std::vector<RowIndex> user_rows_;
  std::vector<RowIndex> item_rows_;
};

}  // namespace concerto
