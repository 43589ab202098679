// Gives the workers of a team access to the previous model, which a run may replace. Only the first worker is sure to
// see the model's directory, so it reads the model and answers the others' requests. All workers must make the same
// calls.
#pragma once

#include <filesystem>
#include <span>
#include <vector>

#include "concerto/model/model.hpp"

#include "data/own_users.hpp"

namespace concerto {

class SharedPreviousModel {
 public:
  /// Loads the model at `path`, and matches its ids with those of the new `model`. Throws the errors of `load_model`.
  SharedPreviousModel(const std::filesystem::path& path, const Model& model, const data::OwnUsers& own);

  /// Returns the previous model, with its items, objective and sample of training pairs. Only the first worker also has
  /// its users.
  [[nodiscard]] const Model& model() const noexcept { return old_; }
  [[nodiscard]] bool was_updated() const noexcept { return facts_.was_updated; }
  [[nodiscard]] bool has_seen() const noexcept { return facts_.has_seen; }
  /// Returns whether the two models use indices as ids with different bases, such as 0 and 1.
  [[nodiscard]] bool id_bases_differ() const noexcept { return facts_.id_bases_differ; }

  /// These map each of this worker's users, and each item, to its row in the previous model. The row is `kNoRow` if
  /// that model has no factors for it.
  [[nodiscard]] std::span<const RowIndex> user_rows() const noexcept { return user_rows_; }
  [[nodiscard]] std::span<const RowIndex> item_rows() const noexcept { return item_rows_; }

  /// Returns the user factors for `rows` of the previous model.
  [[nodiscard]] FactorTable users(const std::vector<RowIndex>& rows) const;
  /// Returns the users' own item counts for `rows` of the previous model, or an empty matrix if it does not use counts.
  [[nodiscard]] CompressedMatrix own_counts(const std::vector<RowIndex>& rows) const;
  /// Removes from `pairs` those that the previous model was trained or updated with, and returns them. The rows of
  /// `pairs` are this worker's users in the new model. Requires `has_seen()`.
  [[nodiscard]] CompressedMatrix take_trained_pairs(CompressedMatrix& pairs) const;

 private:
  struct ModelFlags {
    bool was_updated = false;
    bool has_seen = false;
    bool id_bases_differ = false;
  };
  void share_items();

  data::Team team_;
  Model old_;
  ModelFlags facts_;
  std::vector<RowIndex> user_rows_;
  std::vector<RowIndex> item_rows_;
};

}  // namespace concerto
