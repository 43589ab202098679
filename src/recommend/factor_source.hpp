// Where the factors for lists come from: a model in a backend, or one of the server's views.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <tuple>
#include <vector>

#include "concerto/compute/backend.hpp"

#include "compute/row_copies.hpp"
#include "recommend/catalog.hpp"
#include "recommend/lru_cache.hpp"

namespace concerto {

/// Items are rows of the model in Candidates::best, and places in the part in Candidates::rank.
struct PartRanking {
  const FactorTable& queries;
  CompressedRows exclude;
  std::uint32_t k = 0;
  bool cosine = false;
  std::span<const std::uint8_t> is_listed{};  ///< If it is empty, all items are.
  bool may_approximate = false;
};

/// Some of a model's items, ready to be ranked.
class Candidates {
 public:
  /// `rows` of the model's items ascend.
  Candidates(std::vector<RowIndex> rows, const Catalog& catalog);
  virtual ~Candidates() = default;

  [[nodiscard]] RowIndex size() const noexcept { return static_cast<RowIndex>(rows_.size()); }
  [[nodiscard]] std::optional<RowIndex> place_of(RowIndex item) const noexcept;
  /// Backend::top_k for all queries.
  [[nodiscard]] TopKResult best(PartRanking task) const;

 protected:
  [[nodiscard]] virtual TopKResult rank(const PartRanking& task) const = 0;
  [[nodiscard]] const std::vector<RowIndex>& rows() const noexcept { return rows_; }
  [[nodiscard]] const std::vector<RowIndex>& tie_order() const noexcept { return tie_order_; }

 private:
  std::vector<RowIndex> rows_;
  std::vector<RowIndex> tie_order_;
};

/// The listed items among which a list chooses.
struct ItemSubset {
  std::vector<RowIndex> rows;                ///< ascending
  std::unique_ptr<const Candidates> part{};  ///< A copy of their factors, or null.
  std::vector<std::uint8_t> is_listed{};     ///< Without that copy, this marks them among all items.
};

class FactorSource {
 public:
  /// `cache_bytes` is the memory for subsets.
  /// Those with an allow list are kept only if such lists are likely to repeat.
  explicit FactorSource(std::uint64_t cache_bytes = 0, bool keeps_allowed = false)
      : subsets_(cache_bytes), keeps_allowed_(keeps_allowed) {}
  virtual ~FactorSource() = default;
  [[nodiscard]] virtual const Catalog& catalog() const noexcept = 0;
  /// Returns the model with the values and the times of its seen items and the features of its rows, if it has them.
  [[nodiscard]] virtual const Model& with_histories() const { return catalog().model(); }
  /// Returns the rows in their order.
  [[nodiscard]] virtual FactorTable factors(Side side, std::span<const RowIndex> rows) const = 0;
  /// Visits parts that together have each listed item once.
  virtual void for_each_part(const std::function<void(const Candidates&)>& visit) const = 0;
  /// Makes a part of ascending, listed items. It takes time and memory by their number, not by the model's.
  [[nodiscard]] virtual std::unique_ptr<const Candidates> part_of(std::vector<RowIndex> items,
                                                                  FactorTable factors) const = 0;
  /// Returns all listed items with their trained factors, for a model whose items were adjusted.
  [[nodiscard]] virtual const Candidates& trained_part() const;
  /// Returns the listed items that pass a filter and are in `allow`, unless that is null. `side` is as in make_lists.
  /// The most recently used subsets are kept, with their screens. Throws Error{kBadInput} for an unknown column.
  [[nodiscard]] std::shared_ptr<const ItemSubset> subset(Side side, const ItemFilter& filter,
                                                         const std::vector<RowIndex>* allow) const;
  void forget_subsets() { subsets_.clear(); }
  /// Whether a subset of so many items gets a copy of their factors.
  [[nodiscard]] virtual bool copies(std::size_t items) const noexcept = 0;
  /// The most queries to rank at a time.
  [[nodiscard]] virtual std::size_t batch_size() const noexcept = 0;
  /// The threads that may prepare a batch and collect its lists, or null.
  [[nodiscard]] virtual ThreadPool* threads() const noexcept { return nullptr; }

 private:
  mutable std::once_flag making_trained_part_;
  mutable std::unique_ptr<const Candidates> trained_part_;
  using SubsetKey = std::tuple<Side, ItemFilter, std::optional<std::vector<RowIndex>>>;
  mutable LruCache<SubsetKey, std::shared_ptr<const ItemSubset>> subsets_;
  bool keeps_allowed_;
};

/// A cache of this size holds the subsets for all values of one column.
[[nodiscard]] std::uint64_t bytes_for_subsets(const TableShape& items) noexcept;

}  // namespace concerto
