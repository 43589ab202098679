// Top-N lists: recommendations for users, and items that are similar to an item. The command, the C++ library (and with
// it Python) and the server all make their lists here.
#pragma once

#include <cstdint>
#include <functional>
#include <span>
#include <string_view>
#include <vector>

#include "concerto/base/log.hpp"

#include "recommend/factor_source.hpp"
#include "recommend/own_counts.hpp"

namespace concerto {

/// The request for one list. All sets of items are rows of the model in ascending order.
struct ListRequest {
  RowIndex row = kNoRow;                ///< The row of the user, or of the item whose similar items are wanted.
  std::string_view id{};                ///< The id of a user without a row, whose seen items may still be known.
  const FactorTable* folded = nullptr;  ///< If set, its row `folded_row` replaces the user's factors.
  RowIndex folded_row = 0;
  std::span<const RowIndex> history{};  ///< Items to leave out, in addition to `exclude`.
  std::span<const RowIndex> exclude{};
  /// The candidates, or null for all listed items. Only requests that share this pointer can be ranked together.
  const std::vector<RowIndex>* allow = nullptr;
  std::uint32_t top = 10;
  bool include_seen = false;
  bool falls_back = false;  ///< Whether a request without factors gets the most popular items.
  const ItemFilter* where = nullptr;
  std::span<const ItemCap> caps{};  ///< Caps in addition to those of the catalog.
  std::uint32_t skipped = 0;        ///< The number of best items to skip. The caps count the skipped items too.
  /// The user's own item counts from a history and from recent interactions, in any order.
  std::span<const WeightedItem> counts{};
  bool has_stored_counts = true;  ///< Whether the user's counts in the model are used too.
};

/// Replaces `own` with all of the user's own item counts for a request, sorted by item. An item may occur several
/// times.
void gather_own_counts(const Model& model, const ListRequest& request, std::vector<WeightedItem>& own);

/// Returns the id of the user or item of a request.
[[nodiscard]] inline std::string subject_id(const ListRequest& request, const IdMap& ids) {
  return request.row != kNoRow ? ids.text(request.row) : std::string(request.id);
}

/// Returns, in ascending order, the items that the list of a request must not contain, regardless of its filter.
[[nodiscard]] std::vector<RowIndex> hidden_items(const Catalog& catalog, Side side, const ListRequest& request);

/// Why a request has no factors.
enum class MissingFactors : std::uint8_t { kNone, kUnknownId, kNoInteractions };

/// The factors of the users or items that lists are requested for, with one row per request.
struct SubjectFactors {
  FactorTable factors;
  std::vector<MissingFactors> missing_factors;
};
[[nodiscard]] SubjectFactors gather_subject_factors(const FactorSource& source, Side side,
                                                    std::span<const ListRequest> requests);

struct ItemList {
  /// Unless this is `kNone`, the list is empty or the popularity fallback.
  MissingFactors missing_factors = MissingFactors::kNone;
  std::vector<RowIndex> items;  ///< Best first. Equal scores are ordered by id.
  std::vector<float> scores;
  /// Must be added to every score. It is the mean plus the user's bias if the scores come from a user's factors alone,
  /// the mean plus the item's bias for an audience, and 0 otherwise.
  double offset = 0.0;

  /// Merges the results at the indices [next, end) of `best` into the list, and keeps the `top` best. `order` breaks
  /// ties.
  void merge(const TopKResult& best, std::size_t next, std::size_t end, std::uint32_t top,
             std::span<const RowIndex> order);
};

/// Returns a list for each request: recommendations for `Side::kUsers`, and the most similar items by cosine for
/// `Side::kItems`. `before_step` is called before each piece of work, and may throw to cancel.
[[nodiscard]] std::vector<ItemList> make_lists(const FactorSource& source, Side side,
                                               std::span<const ListRequest> requests,
                                               const std::function<void()>& before_step = {});

using MakeLists = std::function<std::vector<ItemList>(std::span<const ListRequest>)>;

/// Makes `count` lists in batches of about 8 MiB. `request_of` returns the request with a given index, which may need
/// memory for at most `places` items. `visit` gets each batch with the index of its first list. If `make` is set, it
/// replaces `make_lists` and must return lists of users.
void for_each_batch_of_lists(
    const FactorSource& source, Side side, std::size_t count, std::size_t places,
    const std::function<ListRequest(std::size_t)>& request_of,
    const std::function<void(std::size_t, std::span<const ListRequest>, std::span<ItemList>)>& visit,
    const MakeLists& make = {});

/// Logs that `count` users have no interactions that the model can use. This is a warning unless they get the fallback.
void log_users_without_factors(std::size_t count, bool falls_back, const Log& log);

/// Warns if a rating model puts items with very few ratings into most lists, judging by a sample of users.
void warn_of_rare_items(const FactorSource& source, const Log& log);

}  // namespace concerto
