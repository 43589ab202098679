// Measures how much of the lists new items would fill, if their cold factors were multiplied by some scale.
#pragma once

#include <functional>
#include <vector>

#include "concerto/model/model.hpp"

#include "data/owners/own_users.hpp"

namespace concerto {

/// An item whose score comes from its features, wholly or in part.
struct RareItem {
  RowIndex row;
  float coldness;         ///< Falls from 1 to 0 as the item gets interactions.
  bool is_cold;           ///< The item has no trained factors.
  bool is_counted;        ///< Its places in lists count towards the share of new items.
  bool is_fixed = false;  ///< It is a cold item that keeps its present factors.
};

/// The cold factors of rare items, and their weights against the trained ones.
class ColdBlend {
 public:
  ColdBlend(const Model& model, std::vector<RareItem> rare);

  /// Cold factors only raise an item: their weight is 0 if the trained ones reach equally high scores.
  [[nodiscard]] std::vector<float> weights_at(float scale) const;

  std::vector<RareItem> items;
  FactorTable cold;
  float popularity;  ///< The term of a cold score that is not scaled.

 private:
  std::vector<float> cold_lengths_;
  std::vector<float> trained_reaches_;
};

class ColdExposure {
 public:
  /// Scores all items for a sample of the users that `is_trained` accepts. `seen` may have no rows. The members of a
  /// team make all calls together, and each scores a part of the sample.
  ColdExposure(const Model& model, std::vector<RareItem> rare, const std::function<bool(RowIndex)>& is_trained,
               const CompressedRows& seen, const data::OwnUsers& own = {});

  /// Whether the model has so few items that a share of a list means little.
  [[nodiscard]] static bool lists_have_most_items(const Model& model);

  /// Returns the fraction of all places that the counted items owe to their cold factors.
  [[nodiscard]] double share_at(float scale) const;
  /// Returns the largest scale up to `limit` at which they get at most `share`.
  [[nodiscard]] float largest_scale(double share, float limit) const;

 private:
  struct RareScore {
    RowIndex place;  ///< in ColdBlend::items
    float trained;
    float cold;
  };
  struct SampledUser {
    std::vector<float> best_others;  ///< The best scores of the other items, in descending order.
    std::vector<RareScore> rare;
  };

  ColdBlend blend_;
  std::size_t top_;
  data::Team team_;
  std::size_t sampled_ = 0;  ///< The number of users of all members.
  std::vector<SampledUser> users_;
};

}  // namespace concerto
