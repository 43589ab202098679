// The `FactorSource` that the commands and the library use.
#pragma once

#include "recommend/ranking/segment.hpp"

namespace concerto {

/// Provides the factors of a whole model, which a backend ranks with all its threads. Not thread-safe.
class ModelFactors final : public FactorSource {
 public:
  /// The catalog's model must have its item factors. Both arguments must outlive this object.
  ModelFactors(const Catalog& catalog, Backend& backend)
      : FactorSource(bytes_for_subsets(catalog.model().items.shape()), true), catalog_(catalog), backend_(backend) {}

  /// Makes recommendations approximate, or exact again with an overlap of 1. See `Segment::calibrate_approximation`. On
  /// a GPU, they stay exact.
  void set_overlap(double overlap, std::uint32_t top, const Log& log);

  [[nodiscard]] const Catalog& catalog() const noexcept override { return catalog_; }
  [[nodiscard]] FactorTable factors(Side side, std::span<const RowIndex> rows) const override;
  void for_each_part(const std::function<void(const Candidates&)>& visit) const override;
  [[nodiscard]] std::unique_ptr<const Candidates> make_part(std::vector<RowIndex> items,
                                                            FactorTable factors) const override;
  [[nodiscard]] bool copies_subset_factors(std::size_t items) const noexcept override {
    return threads() == nullptr || 2 * items < catalog_.listed_count();
  }
  [[nodiscard]] std::size_t batch_size() const noexcept override;
  [[nodiscard]] ThreadPool* threads() const noexcept override { return backend_.host_threads(); }

  /// Reads the factors of `users` ahead of time, replacing the previous preload. They should then be requested in the
  /// same order. This only matters if the model reads its users on demand, because each read is a pass over its file.
  /// `users_at_a_time()` users take about 200 MB.
  void preload(std::span<const RowIndex> users);
  [[nodiscard]] std::size_t users_at_a_time() const noexcept;

 private:
  [[nodiscard]] Segment& segment() const;

  std::vector<RowIndex> preloaded_rows_;
  mutable RowIndex batch_begin_ = 0;  // The index in `preloaded_rows_` at which the last batch began.
  FactorTable preloaded_;
  const Catalog& catalog_;
  Backend& backend_;
  std::pair<double, std::uint32_t> calibrated_{1.0, 0};
  mutable std::unique_ptr<Segment> segment_;          // The listed items on a CPU. Created on first use.
  mutable std::unique_ptr<const Candidates> listed_;  // The listed items on a GPU. Created on first use.
};

}  // namespace concerto
