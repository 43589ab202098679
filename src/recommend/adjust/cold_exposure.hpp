// Measures what fraction of the top-N lists new items would fill if their cold factors, which are predicted from their
// features, were multiplied by a given scale.
#pragma once

#include <functional>
#include <vector>

#include "concerto/model/model.hpp"

#include "data/own_users.hpp"

namespace concerto {

/// An item whose score comes from its features, wholly or in part.
struct RareItem {
  RowIndex row;
  float coldness;         ///< Falls from 1 to 0 as the item gets interactions.
  bool is_cold;           ///< Whether the item has no trained factors. False if `is_fixed` is set.
  bool is_counted;        ///< Whether its appearances in lists count toward the share of new items.
  bool is_fixed = false;  ///< Whether it is a cold item that keeps its current factors.
};

/// The cold factors of rare items, and the weights for blending them with the trained factors.
class ColdBlend {
 public:
  /// Takes those of the `rare` items that are in the rows `own`.
  ColdBlend(const Model& model, std::vector<RareItem> rare, std::span<const RowRange> own);

  /// Returns the weight of each item's cold (feature-based) factors when they are multiplied by `scale`. Blending must
  /// not lower an item's scores, so the weight is 0 if its trained factors reach equally high scores.
  [[nodiscard]] std::vector<float> weights_at(float scale) const;

  std::vector<RareItem> items;
  FactorTable cold;
  float popularity;  ///< The popularity term of a cold score, which is not scaled.

 private:
  std::vector<float> cold_lengths_;
  std::vector<float> trained_reaches_;
};

class ColdExposure {
 public:
  /// Scores all items for a sample of the users that `is_trained` accepts. `seen` may have no rows. All workers of a
  /// team make all calls together, and each scores a part of the items.
  ColdExposure(const Model& model, std::vector<RareItem> rare, const std::function<bool(RowIndex)>& is_trained,
               const CompressedRows& seen, const data::OwnUsers& own = {});

  /// Returns whether the model has so few items that a top-N list holds most of them. The fraction of list positions
  /// that new items fill then means little.
  [[nodiscard]] static bool lists_have_most_items(const Model& model);

  /// Returns the fraction of all list positions that the items with `RareItem::is_counted` gain through their cold
  /// factors, if these factors are multiplied by `scale`.
  [[nodiscard]] double list_share_at(float scale) const;
  /// Returns the largest scale up to `limit` at which `list_share_at` is at most `share`. The result is at least
  /// `limit` / 1000.
  [[nodiscard]] float largest_scale(double share, float limit) const;

 private:
  struct RareScore {
    RowIndex place;  ///< An index into `ColdBlend::items`.
    float trained;
    float cold;
  };
  struct SampledUser {
    std::vector<float> best_others;  ///< The best scores of the items that are not rare, in descending order.
    std::vector<RareScore> rare;
  };

  std::vector<RowRange> own_items_;
  ColdBlend blend_;
  std::size_t top_;
  data::Team team_;
  std::vector<SampledUser> users_;
};

}  // namespace concerto
