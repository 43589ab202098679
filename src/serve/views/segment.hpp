// Some items with their factors, which never change: what a list is made of, one segment after another.
#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <vector>

#include "concerto/compute/ranking_index.hpp"

#include "serve/views/catalog.hpp"

namespace concerto::serve {

/// Factors, and the bias if there is one.
void copy_factors(const FactorTable& from, RowIndex row, FactorTable& to, RowIndex place);

/// Thread-safe.
class Segment {
 public:
  /// `rows` of the model's items ascend; `factors` has one row for each.
  Segment(std::vector<RowIndex> rows, FactorTable factors, const Catalog& catalog);
  /// The most that one of so many items takes, with all that it makes when it is asked.
  [[nodiscard]] static std::uint64_t bytes(const TableShape& shape) noexcept;

  [[nodiscard]] const FactorTable& factors() const noexcept { return factors_; }
  [[nodiscard]] std::optional<RowIndex> place_of(RowIndex item) const noexcept;

  /// Backend::top_k for all `queries`, among the items that are listed; `exclude` and the lists have rows of the model.
  /// Once it has been asked often enough it makes a screen (ranking_index.hpp), on the thread that asks.
  [[nodiscard]] TopKResult best(const FactorTable& queries, const CompressedRows& exclude, std::uint32_t k,
                                bool cosine) const;
  /// Makes the screen for scores now.
  void prepare(ThreadPool& pool) const;
  /// gram_of_items; made by the first call.
  [[nodiscard]] const std::vector<double>& gram(Backend& backend) const;

 private:
  struct Ranking {
    std::mutex mutex;
    std::shared_ptr<const RankingIndex> index;
    std::uint64_t queries = 0;  ///< so far
  };
  [[nodiscard]] std::shared_ptr<const RankingIndex> make_index(bool cosine, ThreadPool* pool) const;
  [[nodiscard]] std::shared_ptr<const RankingIndex> index_for(std::size_t queries, bool cosine) const;

  std::vector<RowIndex> rows_;
  FactorTable factors_;
  std::vector<RowIndex> tie_order_;
  std::vector<std::uint8_t> is_listed_;
  mutable std::array<Ranking, 2> rankings_;  ///< by scores, by cosines
  mutable std::once_flag summing_;
  mutable std::vector<double> gram_;
};

}  // namespace concerto::serve
