// Determines which items a top-N list may contain. It holds a model's ids, the listed items (those that are eligible
// for lists), and the items that each user has seen.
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
#include "concerto/model/model.hpp"

#include "data/dataset.hpp"
#include "data/times/timeline.hpp"
#include "load/overlaps.hpp"
#include "recommend/items/id_files.hpp"
#include "recommend/items/item_table.hpp"
#include "recommend/items/popular_items.hpp"

namespace concerto {

/// The options that select which items may be listed.
struct ItemChoice {
  std::string items_file;          ///< A file of the allowed items. If empty, all items with factors are allowed.
  std::string exclude_items_file;  ///< A file of items to leave out, or empty.
  std::uint32_t min_count = 1;     ///< The minimum number of training interactions of an item.
};

/// The options that apply to every list of a command or server. Copies share `has_warned`, so that a server warns only
/// once that no seen items are excluded.
struct ListRules {
  ItemChoice items{};
  std::string exclude{};       ///< A file of user-item pairs that are never recommended, or empty.
  DataConfig layout{};         ///< The format options for `exclude` and the item files.
  unsigned threads = 1;        ///< The number of threads for reading `exclude` and for preparing a server's model.
  bool include_seen = false;   ///< Whether the seen items that a model stores may be recommended.
  bool is_strict = false;      ///< Whether it is an error if the `exclude` file does not match the model.
  bool has_histories = false;  ///< Whether the users come from a history file instead of the model.
  std::string catalog{};       ///< The path of the `ItemTable`, or empty.
  ItemFilter where{};          ///< Only the items that pass this filter are listed.
  std::vector<ItemCap> caps{};
  double overlap = 1.0;  ///< The target overlap with the exact lists. Below 1, the search is approximate.
  std::shared_ptr<std::atomic<bool>> has_warned = std::make_shared<std::atomic<bool>>(false);

  [[nodiscard]] SeenPart seen_part() const noexcept {
    return include_seen || has_histories ? SeenPart::kNone : SeenPart::kPairs;
  }
};

/// A model together with the rules for its lists. The const functions are thread-safe.
class Catalog {
 public:
  /// Lists every item that has factors, from training or from its features. The factor matrices of `model` need not be
  /// loaded.
  Catalog(Model model, std::uint32_t rank);
  /// Constructs the catalog of `model`, and calls `apply` with `rules`.
  Catalog(Model model, std::uint32_t rank, const ListRules& rules, const Log& log, const Catalog* before = nullptr);

  /// Reads the files that `rules` names, and applies the rules. Throws Error{kBadInput} if no item is left, and the
  /// errors of `load_with_id_maps`. If `before` is given, it must have the same model and rules, and the `catalog` and
  /// `exclude` files are not read again if they are unchanged.
  void apply(const ListRules& rules, IdFiles& files, const Log& log, const Catalog* before = nullptr);
  /// Takes the table, the caps and the listed items of a catalog whose model has the same items.
  void copy_item_rules(const Catalog& other);
  /// Sets the table of item attributes, which may be null, and lists exactly its items. Throws Error{kBadInput} if it
  /// has almost none of the model's items, or writes one with other leading zeros or case.
  void set_table(std::shared_ptr<const ItemTable> table);

  [[nodiscard]] const Model& model() const noexcept { return model_; }
  [[nodiscard]] const IdMap& ids(Side side) const noexcept {
    return side == Side::kUsers ? model_.user_ids : model_.item_ids;
  }
  /// Returns the shape of a factor matrix of this model with this many rows.
  [[nodiscard]] TableShape shape(std::size_t rows) const noexcept {
    return {static_cast<RowIndex>(rows), rank_, model_.objective.biases};
  }
  /// Returns the row of an id, or nothing if the model has no factors for it.
  [[nodiscard]] std::optional<RowIndex> find(Side side, std::string_view id) const;
  [[nodiscard]] std::span<const std::uint8_t> is_listed() const noexcept { return is_listed_; }
  [[nodiscard]] RowIndex listed_count() const noexcept { return listed_count_; }
  /// Returns the rows of the listed items in ascending order, restricted to the sorted `allow` unless that is null.
  [[nodiscard]] std::vector<RowIndex> listed(const std::vector<RowIndex>* allow = nullptr) const;
  /// Calls `hide` with each sorted set of items that must not be recommended to a user. If `row` is `kNoRow`, `id`
  /// identifies the user.
  void for_each_hidden(RowIndex row, std::string_view id, bool include_seen,
                       const std::function<void(std::span<const RowIndex>)>& hide) const;
  /// Estimates the number of items that `for_each_hidden` visits for an average user.
  [[nodiscard]] std::uint64_t hidden_per_user() const noexcept;
  /// Returns the rules by which the interactions of a history are filtered, weighted and merged.
  [[nodiscard]] const DataSpec& entry_rules() const noexcept { return entry_rules_; }
  /// Returns how a request's interactions add to the user's own item counts, or nothing if the lists do not use such
  /// counts.
  [[nodiscard]] const std::optional<data::RepeatCountRule>& repeat_count_rule() const noexcept { return days_; }
  /// Returns the listed items ranked by popularity. The first call sorts them.
  [[nodiscard]] const PopularItems& popular() const;

  [[nodiscard]] const std::shared_ptr<const ItemTable>& table() const noexcept { return table_; }
  /// Returns the item table. Throws Error{kBadInput} if there is none.
  [[nodiscard]] const ItemTable& required_table() const;
  [[nodiscard]] RowIndex table_row(RowIndex item) const noexcept { return table_rows_[item]; }
  [[nodiscard]] std::string_view title(RowIndex item) const noexcept {
    return table_ ? table_->title(table_rows_[item]) : "";
  }
  /// Appends warnings about the values in `filter`. Throws Error{kBadInput} if the filter cannot be applied.
  void check_filter(const ItemFilter& filter, std::vector<std::string>& warnings) const;
  /// Checks the items that a query excludes, as `reject_near_ids` does. Only the first call and an error take a pass
  /// over the model's items.
  void check_blocked(const std::vector<std::string>& unknown, std::span<const RowIndex> rows) const;
  /// Removes the items that do not pass the filter. All must be listed.
  void keep_passing(const ItemFilter& filter, std::vector<RowIndex>& items) const;
  [[nodiscard]] bool includes_seen() const noexcept { return includes_seen_; }
  /// Returns the caps that apply to all lists.
  [[nodiscard]] std::span<const ItemCap> caps() const noexcept { return caps_; }

 private:
  void set_listed(std::span<const RowIndex> items);
  void read_excluded(const ListRules& rules, IdFiles& files, const Log& log);

  Model model_;
  std::uint32_t rank_;
  DataSpec entry_rules_;
  bool hides_trained_ = !entry_rules_.keeps_repeats && !entry_rules_.shows_events();
  std::optional<data::RepeatCountRule> days_;
  std::vector<std::uint8_t> is_listed_;
  RowIndex listed_count_ = 0;
  std::shared_ptr<const UserItems> excluded_ = std::make_shared<UserItems>();
  std::shared_ptr<const ItemTable> table_;
  std::vector<RowIndex> table_rows_;
  std::vector<ItemCap> caps_;
  bool includes_seen_ = false;
  FileIdentity excluded_file_;
  FileIdentity table_file_;
  mutable std::optional<std::once_flag> popular_once_;
  mutable std::optional<PopularItems> popular_;
  mutable std::once_flag hashes_once_;
  mutable std::vector<std::size_t> near_hashes_;  // The sorted hashes of each item's `near_key`.
};

/// Logs how well the excluded `pairs` match the model, using `name` in the messages. Throws Error{kBadInput} if the
/// model knows almost none of their items, or if it stores no seen items and `pairs` are unrelated to its training
/// data.
void check_excluded(const std::string& name, const HeldOut& pairs, const Model& model, bool include_seen,
                    ThreadPool& pool, const MismatchReporter& log);

/// Removes the items with fewer than `min_count` training interactions. Throws Error{kBadInput}, naming `option`, if
/// none is left.
void drop_rare_items(const Model& model, std::uint32_t min_count, const std::string& option,
                     std::vector<RowIndex>& items);

}  // namespace concerto
