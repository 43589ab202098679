// What decides which items a list may contain: a model's ids, the listed items, and what users have seen.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/base/file.hpp"
#include "concerto/base/log.hpp"
#include "concerto/config/config.hpp"
#include "concerto/data/dataset.hpp"
#include "concerto/model/model.hpp"

#include "data/timeline/timeline.hpp"
#include "recommend/item_choice.hpp"
#include "recommend/popular_items.hpp"
#include "recommend/table/item_table.hpp"
#include "setup/data/overlaps.hpp"

namespace concerto {

/// The options of `recommend` and `serve` that apply to every list.
struct ListRules {
  ItemChoice items{};
  std::string exclude{};       ///< a file of interactions that are never recommended; empty: none
  DataConfig layout{};         ///< of that file and of the lists of items
  unsigned threads = 1;        ///< that load a model
  bool include_seen = false;   ///< whether the seen items that a model stores are ignored
  bool is_strict = false;      ///< whether a file that does not fit the model is an error
  bool has_histories = false;  ///< whether the lists are for the users of a history file instead of the model's
  std::string catalog{};       ///< the file of an ItemTable, or empty
  ItemFilter where{};          ///< Only the items that pass are listed.
  std::vector<ItemCap> caps{};
  double overlap = 1.0;  ///< with exact lists. Below 1, the search is approximate.
                         /// Copies share it, so that a server says only once that nothing is excluded.
  std::shared_ptr<std::atomic<bool>> has_warned = std::make_shared<std::atomic<bool>>(false);

  [[nodiscard]] SeenPart seen_part() const noexcept {
    return include_seen || has_histories ? SeenPart::kNone : SeenPart::kPairs;
  }
};

/// The const functions are thread-safe.
class Catalog {
 public:
  /// Lists every item that has training interactions. `model` need not have its factors.
  Catalog(Model model, std::uint32_t rank);
  /// The same, followed by `apply`.
  Catalog(Model model, std::uint32_t rank, const ListRules& rules, const Log& log, const Catalog* before = nullptr);

  /// Reads the files of the rules. Throws the errors of choose_items and load_into_rows.
  /// If `before` is of the same model and rules, large files that have not changed since are not read again.
  void apply(const ListRules& rules, IdFiles& files, const Log& log, const Catalog* before = nullptr);
  /// `table` may be null.
  void set_table(std::shared_ptr<const ItemTable> table);

  [[nodiscard]] const Model& model() const noexcept { return model_; }
  [[nodiscard]] const IdMap& ids(Side side) const noexcept {
    return side == Side::kUsers ? model_.user_ids : model_.item_ids;
  }
  /// Of a table of so many rows.
  [[nodiscard]] TableShape shape(std::size_t rows) const noexcept {
    return {static_cast<RowIndex>(rows), rank_, model_.objective.biases};
  }
  /// Returns nothing for an id without training interactions.
  [[nodiscard]] std::optional<RowIndex> find(Side side, std::string_view id) const;
  [[nodiscard]] std::span<const std::uint8_t> is_listed() const noexcept { return is_listed_; }
  [[nodiscard]] RowIndex listed_count() const noexcept { return listed_count_; }
  /// Returns the ascending rows of the listed items, among `allow` unless that is null.
  [[nodiscard]] std::vector<RowIndex> listed(const std::vector<RowIndex>* allow = nullptr) const;
  /// Calls `hide` with each ascending set of items that a user must not get. If `row` is kNoRow, `id` identifies the
  /// user.
  void for_each_hidden(RowIndex row, std::string_view id, bool include_seen,
                       const std::function<void(std::span<const RowIndex>)>& hide) const;
  /// About how many items that visits for an average user.
  [[nodiscard]] std::uint64_t hidden_per_user() const noexcept;
  /// How the interactions of a history count.
  [[nodiscard]] const DatasetOptions& entry_rules() const noexcept { return entry_rules_; }
  /// How a request's interactions add to the own counts. It is missing unless the lists have such counts.
  [[nodiscard]] const std::optional<data::DayCounting>& days() const noexcept { return days_; }
  /// The listed items by popularity, which the first call sorts.
  [[nodiscard]] const PopularItems& popular() const;

  [[nodiscard]] const std::shared_ptr<const ItemTable>& table() const noexcept { return table_; }
  /// Throws Error{kBadInput} if there is none.
  [[nodiscard]] const ItemTable& required_table() const;
  [[nodiscard]] RowIndex table_row(RowIndex item) const noexcept { return table_rows_[item]; }
  [[nodiscard]] std::string_view title(RowIndex item) const noexcept {
    return table_ ? table_->title(table_rows_[item]) : "";
  }
  /// Adds warnings about the values of a filter. Throws Error{kBadInput} if it cannot be applied.
  void check(const ItemFilter& filter, std::vector<std::string>& warnings) const;
  /// Warns if the table lacks some of these items.
  void warn_of_missing_items(std::span<const RowIndex> items, const Log& log) const;
  /// Removes the items that do not pass the filter.
  void keep_passing(const ItemFilter& filter, std::vector<RowIndex>& items) const;
  [[nodiscard]] bool includes_seen() const noexcept { return includes_seen_; }
  /// The caps of all lists.
  [[nodiscard]] std::span<const ItemCap> caps() const noexcept { return caps_; }

 private:
  void read_excluded(const ListRules& rules, IdFiles& files, const Log& log);

  Model model_;
  std::uint32_t rank_;
  DatasetOptions entry_rules_;
  bool hides_trained_ = !entry_rules_.keeps_repeats && !entry_rules_.shows_events();
  std::optional<data::DayCounting> days_;
  std::vector<std::uint8_t> is_listed_;
  RowIndex listed_count_ = model_.item_ids.used();
  std::shared_ptr<const UserItems> excluded_ = std::make_shared<UserItems>();
  std::shared_ptr<const ItemTable> table_;
  std::vector<RowIndex> table_rows_;
  std::vector<ItemCap> caps_;
  bool includes_seen_ = false;
  FileIdentity excluded_file_;
  FileIdentity table_file_;
  mutable std::once_flag ranking_popular_;
  mutable std::optional<PopularItems> popular_;
};

/// Says how the excluded pairs, called `name`, match the model. If they must stand in for the seen items, warns
/// unless they are the training data.
void check_excluded(const std::string& name, const HeldOut& pairs, const Model& model, bool include_seen,
                    ThreadPool& pool, const FitLog& log);

}  // namespace concerto
