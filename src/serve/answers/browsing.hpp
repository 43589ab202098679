// The answers with which a person explores a model. Each function returns members of a JSON object.
#pragma once

#include "recommend/recent/recent.hpp"
#include "serve/views/query.hpp"
#include "serve/views/view.hpp"

namespace concerto::serve {

/// The size of the model, some of its ids, and the categories of the catalog.
[[nodiscard]] std::string model_members(const Reading& reading);
/// The item with this id, and the most popular ones whose titles have all words of `search`.
[[nodiscard]] std::string found_items(const Catalog& catalog, const std::string& search, std::uint32_t top);
/// The stored events of a user, newest first, followed by what the model has. Empty if nothing is known of the user.
[[nodiscard]] std::string history_members(const Reading& reading, const std::string& id, std::uint32_t top);

/// Explains the scores of one user.
class Reasons {
 public:
  /// `history` has no row unless it replaces the stored `user`.
  Reasons(const View& view, RowIndex user, const CompressedMatrix& history, const RecentUser& recent, Backend& backend);

  /// Returns the interactions that speak most for an item, after a comma.
  [[nodiscard]] std::string member_for(RowIndex item, std::uint32_t top, Deadline deadline) const;

 private:
  struct Part {
    CompressedMatrix row;
    float weight;
    FactorTable user;
  };

  const View& view_;
  Backend& backend_;
  std::vector<Part> parts_;
};

}  // namespace concerto::serve
