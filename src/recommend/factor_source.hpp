// The interface that provides the factors for top-N lists, either from a model in a backend or from one of the server's
// views.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <tuple>
#include <vector>

#include "compute/backend.hpp"
#include "compute/row_copies.hpp"
#include "recommend/catalog.hpp"
#include "recommend/lru_cache.hpp"

namespace concerto {

/// A top-k query against one `Candidates` object. Items are identified by model rows in `Candidates::best`, and by
/// their indices among the candidates in `Candidates::rank`.
struct CandidateQuery {
  const FactorTable& queries;
  CompressedRows exclude;
  std::uint32_t k = 0;
  bool cosine = false;
  std::span<const std::uint8_t> is_listed{};  ///< Marks the eligible items. Empty if all are eligible.
  bool may_approximate = false;
};

/// A subset of a model's items, ready to be ranked. It is also called a part.
class Candidates {
 public:
  /// `rows` are rows of the model's items, in ascending order.
  Candidates(std::vector<RowIndex> rows, const Catalog& catalog);
  virtual ~Candidates() = default;

  [[nodiscard]] RowIndex size() const noexcept { return static_cast<RowIndex>(rows_.size()); }
  [[nodiscard]] std::optional<RowIndex> index_of(RowIndex item) const noexcept;
  /// Returns the best items for each query like `Backend::top_k`, as rows of the model.
  [[nodiscard]] TopKResult best(CandidateQuery task) const;

 protected:
  [[nodiscard]] virtual TopKResult rank(const CandidateQuery& task) const = 0;
  [[nodiscard]] const std::vector<RowIndex>& rows() const noexcept { return rows_; }
  [[nodiscard]] const std::vector<RowIndex>& tie_order() const noexcept { return tie_order_; }

 private:
  std::vector<RowIndex> rows_;
  std::vector<RowIndex> tie_order_;
};

/// The subset of the listed items from which a list is chosen.
struct ItemSubset {
  std::vector<RowIndex> rows;                ///< In ascending order.
  std::unique_ptr<const Candidates> part{};  ///< A copy of the factors of `rows`, ready to be ranked, or null.
  std::vector<std::uint8_t> is_listed{};     ///< If `part` is null, this marks the subset among all items.
};

class FactorSource {
 public:
  /// `cache_bytes` limits the memory for cached subsets. Subsets with an allow list are cached only with
  /// `keeps_allowed`, which suits callers whose allow lists are likely to repeat.
  explicit FactorSource(std::uint64_t cache_bytes = 0, bool keeps_allowed = false)
      : subsets_(cache_bytes), keeps_allowed_(keeps_allowed) {}
  virtual ~FactorSource() = default;
  [[nodiscard]] virtual const Catalog& catalog() const noexcept = 0;
  /// Returns the model including the values and timestamps of its seen items and the features of its rows, if it has
  /// them.
  [[nodiscard]] virtual const Model& model_with_histories() const { return catalog().model(); }
  /// Returns the factors of `rows`, in the same order.
  [[nodiscard]] virtual FactorTable factors(Side side, std::span<const RowIndex> rows) const = 0;
  /// Visits disjoint `Candidates` objects that together cover all listed items.
  virtual void for_each_part(const std::function<void(const Candidates&)>& visit) const = 0;
  /// Makes a `Candidates` object from listed `items` in ascending order. Its time and memory grow with the number of
  /// `items`, not with the size of the model.
  [[nodiscard]] virtual std::unique_ptr<const Candidates> make_part(std::vector<RowIndex> items,
                                                                    FactorTable factors) const = 0;
  /// Returns all listed items with their unadjusted factors. Only for a model whose item factors were adjusted after
  /// training.
  [[nodiscard]] virtual const Candidates& unadjusted_part() const;
  /// Returns the listed items that pass `filter`, restricted to `allow` unless that is null. `side` is as in
  /// `make_lists`. The most recently used subsets are cached with their ranking indexes. Throws Error{kBadInput} for an
  /// unknown column.
  [[nodiscard]] std::shared_ptr<const ItemSubset> subset(Side side, const ItemFilter& filter,
                                                         const std::vector<RowIndex>* allow) const;
  /// Returns whether a subset of this many items gets its own copy of their factors. It is not consulted for a subset
  /// with an allow list, whose factors are copied anyway.
  [[nodiscard]] virtual bool copies_subset_factors(std::size_t items) const noexcept = 0;
  /// Returns the maximum number of queries to rank at a time.
  [[nodiscard]] virtual std::size_t batch_size() const noexcept = 0;
  /// Returns the threads that may prepare a batch and collect its lists, or null.
  [[nodiscard]] virtual ThreadPool* threads() const noexcept { return nullptr; }

 private:
  mutable std::once_flag trained_part_once_;
  mutable std::unique_ptr<const Candidates> trained_part_;
  using SubsetKey = std::tuple<Side, ItemFilter, std::optional<std::vector<RowIndex>>>;
  mutable LruCache<SubsetKey, std::shared_ptr<const ItemSubset>> subsets_;
  bool keeps_allowed_;
};

/// Returns a cache size in bytes that is meant to hold the subsets for all values of a single-valued catalog column.
[[nodiscard]] std::uint64_t bytes_for_subsets(const TableShape& items) noexcept;

}  // namespace concerto
