// Builds the responses for exploring a model: /model, /items, /history and /explain. Each function returns members of a
// JSON object, without the braces.
#pragma once

#include "recommend/request/recent.hpp"
#include "serve/views/query.hpp"
#include "serve/views/view.hpp"

namespace concerto::serve {

/// Returns JSON members with the size of the model, some example ids, and the categories of the catalog.
[[nodiscard]] std::string model_members(const Reading& reading);
/// Returns up to `top` items: first the one whose id is `search`, then the most popular ones whose titles contain all
/// words of `search`. An item without a title is matched by its id.
[[nodiscard]] std::string item_search_members(const Catalog& catalog, const std::string& search, std::uint32_t top);
/// Returns up to `top` interactions of a user: first the events that the model has not learned yet, newest first, and
/// then the interactions stored in the model. Returns an empty string if the user is unknown.
[[nodiscard]] std::string history_members(const Reading& reading, const std::string& id, std::uint32_t top);

/// Explains the scores of one user.
class ScoreExplainer {
 public:
  /// If `history` has a row, that row replaces the stored interactions of `user`.
  ScoreExplainer(const View& view, RowIndex user, const CompressedMatrix& history, const BlendedUser& recent,
                 Backend& backend);

  /// Returns the JSON member "because", preceded by a comma. It lists the `top` interactions that contribute most to
  /// the score of `item` or, if the loss has no additive explanations, that are most similar to `item`.
  [[nodiscard]] std::string explanation_member(RowIndex item, std::uint32_t top, Deadline deadline) const;

 private:
  struct WeightedHistory {
    CompressedMatrix row;
    float weight;
    FactorTable user;
  };

  const View& view_;
  Backend& backend_;
  std::vector<WeightedHistory> parts_;
};

}  // namespace concerto::serve
