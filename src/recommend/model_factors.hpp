// The factors of the commands and the library.
#pragma once

#include "recommend/segment.hpp"

namespace concerto {

/// A whole model, which a backend ranks with all its threads. Not thread-safe.
class ModelFactors final : public FactorSource {
 public:
  /// The catalog's model has its items. Both arguments outlive this.
  ModelFactors(const Catalog& catalog, Backend& backend)
      : FactorSource(bytes_for_subsets(catalog.model().items.shape()), true), catalog_(catalog), backend_(backend) {}

  /// Makes recommendations approximate, or exact again with an overlap of 1. See Segment::approximate. A GPU stays
  /// exact.
  void set_overlap(double overlap, std::uint32_t top, const Log& log);

  [[nodiscard]] const Catalog& catalog() const noexcept override { return catalog_; }
  [[nodiscard]] FactorTable factors(Side side, std::span<const RowIndex> rows) const override;
  void for_each_part(const std::function<void(const Candidates&)>& visit) const override;
  [[nodiscard]] std::unique_ptr<const Candidates> part_of(std::vector<RowIndex> items,
                                                          FactorTable factors) const override;
  [[nodiscard]] bool copies(std::size_t items) const noexcept override {
    return threads() == nullptr || 2 * items < catalog_.listed_count();
  }
  [[nodiscard]] std::size_t batch_size() const noexcept override;
  [[nodiscard]] ThreadPool* threads() const noexcept override { return backend_.host_threads(); }

  /// If the model reads its users on demand, each read is a pass over its file. This reads those that are about to be
  /// asked for, in that order and in place of the last ones; `users_at_a_time` of them take a few hundred megabytes.
  void preload(std::span<const RowIndex> users);
  [[nodiscard]] std::size_t users_at_a_time() const noexcept;

 private:
  [[nodiscard]] Segment& segment() const;

  std::vector<RowIndex> preloaded_rows_;
  mutable RowIndex batch_begin_ = 0;  // the place of the last batch in the preloaded rows
  FactorTable preloaded_;
  const Catalog& catalog_;
  Backend& backend_;
  std::pair<double, std::uint32_t> calibrated_{1.0, 0};
  mutable std::unique_ptr<Segment> segment_;          // on a CPU, in place of the next
  mutable std::unique_ptr<const Candidates> listed_;  // made when it is first needed
};

}  // namespace concerto
