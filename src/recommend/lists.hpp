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
#include "recommend/repeats/own_counts.hpp"

namespace concerto {

/// One list. All sets of items are ascending rows of the model.
struct ListRequest {
  RowIndex row = kNoRow;                ///< of the user, or of the item that others are to be similar to
  std::string_view id{};                ///< identifies a user without a row, whose seen items may still be known
  const FactorTable* folded = nullptr;  ///< if set, its row `folded_row` replaces the user's factors
  RowIndex folded_row = 0;
  std::span<const RowIndex> history{};  ///< left out, like `exclude`
  std::span<const RowIndex> exclude{};
  const std::vector<RowIndex>* allow =
      nullptr;  ///< the candidates; null for all. Requests that share it are ranked together.
  std::uint32_t top = 10;
  bool include_seen = false;
  bool falls_back = false;  ///< whether a request without factors gets the most popular items
  const ItemFilter* where = nullptr;
  std::span<const ItemCap> caps{};  ///< in addition to those of the catalog
  std::uint32_t skipped = 0;  ///< The list is what follows so many places of a longer one, which the caps apply to.
  std::span<const WeightedItem> counts{};  ///< The own counts of a history and of recent interactions, in any order.
  bool has_stored_counts = true;           ///< Whether those that the model has of the user count too.
};

/// Replaces `own` with all own counts of a request, ascending by item. An item may repeat.
void own_counts_of(const Model& model, const ListRequest& request, std::vector<WeightedItem>& own);

/// Returns the id of the user or item of a request.
[[nodiscard]] inline std::string subject_id(const ListRequest& request, const IdMap& ids) {
  return request.row != kNoRow ? ids.text(request.row) : std::string(request.id);
}

/// Returns the ascending items that the list of a request must not contain, whatever its filter.
[[nodiscard]] std::vector<RowIndex> hidden_items(const Catalog& catalog, Side side, const ListRequest& request);

/// Why a request has no factors.
enum class Lack : std::uint8_t { kNone, kUnknownId, kNoInteractions };

/// The factors that requests are about, a row for each.
struct Subjects {
  FactorTable factors;
  std::vector<Lack> lacks;
};
[[nodiscard]] Subjects subjects_of(const FactorSource& source, Side side, std::span<const ListRequest> requests);

struct ItemList {
  Lack lack = Lack::kNone;      ///< If there is one, the list is empty or the popularity fallback.
  std::vector<RowIndex> items;  ///< best first; equal scores are in the order of ids
  std::vector<float> scores;
  double offset = 0.0;  ///< the mean and the user's bias, which are to be added to every score

  /// Merges the places from `next` to `end` of a result into the list. `order` decides ties.
  void merge(const TopKResult& best, std::size_t next, std::size_t end, std::uint32_t top,
             std::span<const RowIndex> order);
};

/// Returns a list for each request: recommendations for Side::kUsers, and neighbors by cosine for Side::kItems.
/// `before_step` is called before each piece of work, and may throw to end it.
[[nodiscard]] std::vector<ItemList> make_lists(const FactorSource& source, Side side,
                                               std::span<const ListRequest> requests,
                                               const std::function<void()>& before_step = {});

using MakeLists = std::function<std::vector<ItemList>(std::span<const ListRequest>)>;

/// Makes `count` lists in batches of about 8 MiB. `request_of` returns each request, which needs at most `places`
/// items, and `visit` gets each batch with the number of its first list. With `make`, they are the lists of users that
/// it returns.
void for_each_batch_of_lists(
    const FactorSource& source, Side side, std::size_t count, std::size_t places,
    const std::function<ListRequest(std::size_t)>& request_of,
    const std::function<void(std::size_t, std::span<const ListRequest>, std::span<ItemList>)>& visit,
    const MakeLists& make = {});

/// Says that `count` users have no interactions that the model can use. It is a warning unless they get the fallback.
void log_users_without_factors(std::size_t count, bool falls_back, const Log& log);

/// Warns if a rating model puts items with very few ratings into most lists, judging by a sample of users.
void warn_of_rare_items(const FactorSource& source, const std::vector<RowIndex>* allow, const Log& log);

}  // namespace concerto
