// All of a served model but its factors: ids, which items may be listed, and what users have seen.
#pragma once

#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/base/log.hpp"
#include "concerto/config/config.hpp"
#include "concerto/data/dataset.hpp"
#include "concerto/model/model.hpp"

#include "recommend/histories.hpp"
#include "recommend/item_choice.hpp"
#include "recommend/popular_items.hpp"

namespace concerto::serve {

/// What holds for every list, as the options of `recommend` say it. The files are read anew for each model.
struct ListRules {
  ItemChoice items{};
  std::string exclude{};  ///< entries whose items are not recommended again; empty: none
  DataConfig layout{};    ///< of that file and of the lists of items
  unsigned threads = 1;   ///< that load a model
};

/// Thread-safe.
class Catalog {
 public:
  /// `model` needs no tables. The errors of choose_items and load_into_rows.
  Catalog(Model model, std::uint32_t rank, const ListRules& rules, const Log& log);

  [[nodiscard]] const Model& model() const noexcept { return model_; }
  [[nodiscard]] const IdMap& ids(Side side) const noexcept {
    return side == Side::kUsers ? model_.user_ids : model_.item_ids;
  }
  /// Of a table of so many rows.
  [[nodiscard]] TableShape shape(std::size_t rows) const noexcept {
    return {static_cast<RowIndex>(rows), rank_, model_.objective.biases};
  }
  /// Nothing for an id without training entries, too.
  [[nodiscard]] std::optional<RowIndex> find(Side side, std::string_view id) const;
  [[nodiscard]] bool is_listed(RowIndex item) const noexcept { return is_listed_[item]; }
  /// Returns ascending item rows, also for a user whom the model does not know.
  [[nodiscard]] std::span<const RowIndex> seen_by(std::string_view user) const;
  /// How the entries of a history count.
  [[nodiscard]] const DatasetOptions& entry_rules() const noexcept { return entry_rules_; }
  /// Of all that are listed; made by the first call. Only where the model has item_counts.
  [[nodiscard]] const PopularItems& popular() const;

 private:
  Model model_;
  std::uint32_t rank_;
  DatasetOptions entry_rules_;
  std::vector<bool> is_listed_;
  CompressedMatrix seen_;
  SeenByUnknownUsers seen_by_unknown_;
  mutable std::once_flag ranking_popular_;
  mutable std::optional<PopularItems> popular_;
};

}  // namespace concerto::serve
