// Where the factors for lists come from: a model in a backend, or one of the server's views.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <vector>

#include "concerto/compute/backend.hpp"

#include "compute/row_copies.hpp"
#include "recommend/catalog.hpp"

namespace concerto {

/// Some of a model's items, ready to be ranked.
class Candidates {
 public:
  /// `rows` of the model's items ascend.
  Candidates(std::vector<RowIndex> rows, const Catalog& catalog);
  virtual ~Candidates() = default;

  [[nodiscard]] RowIndex size() const noexcept { return static_cast<RowIndex>(rows_.size()); }
  [[nodiscard]] std::optional<RowIndex> place_of(RowIndex item) const noexcept;
  /// Backend::top_k for all `queries`, among the listed items. `exclude` and the result have rows of the model.
  [[nodiscard]] TopKResult best(const FactorTable& queries, const CompressedRows& exclude, std::uint32_t k,
                                bool cosine) const;

 protected:
  /// The same with places in `rows()`.
  [[nodiscard]] virtual TopKResult rank(const FactorTable& queries, const CompressedRows& exclude, std::uint32_t k,
                                        bool cosine) const = 0;
  [[nodiscard]] const std::vector<RowIndex>& rows() const noexcept { return rows_; }
  [[nodiscard]] const std::vector<RowIndex>& tie_order() const noexcept { return tie_order_; }

 private:
  std::vector<RowIndex> rows_;
  std::vector<RowIndex> tie_order_;
};

class FactorSource {
 public:
  virtual ~FactorSource() = default;
  [[nodiscard]] virtual const Catalog& catalog() const noexcept = 0;
  /// Returns the rows in their order.
  [[nodiscard]] virtual FactorTable factors(Side side, std::span<const RowIndex> rows) const = 0;
  /// Visits parts that together have each listed item once.
  virtual void for_each_part(const std::function<void(const Candidates&)>& visit) const = 0;
  /// Makes a part of ascending, listed items. It takes time and memory by their number, not by the model's.
  [[nodiscard]] virtual std::unique_ptr<const Candidates> part_of(std::vector<RowIndex> items,
                                                                  FactorTable factors) const = 0;
  /// Returns all listed items with their trained factors, for a model whose items were adjusted.
  [[nodiscard]] const Candidates& trained_part() const;
  /// The most queries to rank at a time.
  [[nodiscard]] virtual std::size_t batch_size() const noexcept = 0;
  /// The threads that may prepare a batch and collect its lists, or null.
  [[nodiscard]] virtual ThreadPool* threads() const noexcept { return nullptr; }

 private:
  mutable std::once_flag making_trained_part_;
  mutable std::unique_ptr<const Candidates> trained_part_;
};

/// A whole model, which a backend ranks with all its threads. Not thread-safe.
class ModelFactors final : public FactorSource {
 public:
  /// The catalog's model has its items. Both arguments outlive this.
  ModelFactors(const Catalog& catalog, Backend& backend) : catalog_(catalog), backend_(backend) {}

  [[nodiscard]] const Catalog& catalog() const noexcept override { return catalog_; }
  [[nodiscard]] FactorTable factors(Side side, std::span<const RowIndex> rows) const override;
  void for_each_part(const std::function<void(const Candidates&)>& visit) const override;
  [[nodiscard]] std::unique_ptr<const Candidates> part_of(std::vector<RowIndex> items,
                                                          FactorTable factors) const override;
  [[nodiscard]] std::size_t batch_size() const noexcept override;
  [[nodiscard]] ThreadPool* threads() const noexcept override { return backend_.host_threads(); }

  /// If the model reads its users on demand, each read is a pass over its file. This reads those that are about to be
  /// asked for, in that order and in place of the last ones; `users_at_a_time` of them take a few hundred megabytes.
  void preload(std::span<const RowIndex> users);
  [[nodiscard]] std::size_t users_at_a_time() const noexcept;

 private:
  std::vector<RowIndex> preloaded_rows_;
  mutable RowIndex batch_begin_ = 0;  // the place of the last batch in the preloaded rows
  FactorTable preloaded_;
  const Catalog& catalog_;
  Backend& backend_;
  mutable std::unique_ptr<const Candidates> listed_;  // made when it is first needed
};

}  // namespace concerto
