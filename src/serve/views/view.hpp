// The factors that one request is answered from. Nothing in a view changes, so no answer mixes two models.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "recommend/factor_source.hpp"
#include "recommend/one_history.hpp"
#include "serve/views/segment.hpp"

namespace concerto::serve {

/// Thread-safe. What reads files may throw their Error.
class View : public FactorSource {
 public:
  /// Every item is in one.
  virtual void for_each_segment(const std::function<void(const Segment&)>& visit) const = 0;

  /// Throws the Error that requests would meet if the files that are read on demand have been damaged.
  virtual void check_files() const {}

  void for_each_part(const std::function<void(const Candidates&)>& visit) const final { for_each_segment(visit); }
  [[nodiscard]] std::unique_ptr<const Candidates> part_of(std::vector<RowIndex> items, FactorTable table) const final {
    return std::make_unique<const Segment>(std::move(items), std::move(table), catalog());
  }
  /// The time limit of a request is checked between batches.
  [[nodiscard]] std::size_t batch_size() const noexcept final { return 256; }

  /// Made by the first call.
  [[nodiscard]] const FoldIn& fold_in(Backend& backend) const {
    const std::scoped_lock lock(summing_);
    if (fold_in_) return fold_in_;
    return fold_in_ = prepare_fold_in(*this, backend, [&](std::span<const RowIndex> cold_items) {
             std::vector<double> gram(SystemLayout{catalog().shape(0).rank}.gram_floats());
             for_each_segment([&](const Segment& segment) {
               const std::vector<double>& part = segment.gram(backend, cold_items);
               for (std::size_t k = 0; k < part.size(); ++k) gram[k] += part[k];
             });
             return gram;
           });
  }

 private:
  mutable std::mutex summing_;
  mutable FoldIn fold_in_;
};

/// A view, and how current it is.
struct Reading {
  std::shared_ptr<const View> view;
  std::string version;
  std::uint32_t lag = 0;  ///< behind the newest that is known here: epochs of a job; else 1 if there is a newer model
  double age_seconds = 0.0;  ///< since that was last looked for
};

}  // namespace concerto::serve
