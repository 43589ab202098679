// The factors that one request is answered from. Nothing in a view changes, so no answer mixes two models.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "recommend/factor_source.hpp"
#include "recommend/request/live_users.hpp"
#include "recommend/segment.hpp"

namespace concerto::serve {

/// Thread-safe. What reads files may throw their Error.
class View : public FactorSource {
 public:
  using FactorSource::FactorSource;

  /// Every item is in one.
  virtual void for_each_segment(const std::function<void(const Segment&)>& visit) const = 0;

  /// Throws the Error that requests would meet if the files that are read on demand have been damaged.
  /// With `only_failed`, it only repeats the last read that failed, if there is one.
  virtual void check_files(bool /*only_failed*/) const {}

  void for_each_part(const std::function<void(const Candidates&)>& visit) const final { for_each_segment(visit); }
  [[nodiscard]] std::unique_ptr<const Candidates> part_of(std::vector<RowIndex> items, FactorTable table) const final {
    return std::make_unique<const Segment>(std::move(items), std::move(table), catalog());
  }
  /// The time limit of a request is checked between batches. Approximate lists share fewer reads, so they need more.
  [[nodiscard]] std::size_t batch_size() const noexcept final { return overlap < 1.0 ? 1024 : 256; }

  [[nodiscard]] bool copies(std::size_t /*items*/) const noexcept override { return false; }

  /// Whether all factors are in memory, with their screens.
  [[nodiscard]] virtual bool is_prepared() const noexcept { return false; }

  // The first call of each of these makes its result.

  /// It remembers the factors of the latest histories.
  [[nodiscard]] virtual const FoldIn& fold_in(Backend& backend) const;
  /// Of the trained items, without the cold ones.
  [[nodiscard]] virtual const std::vector<double>& gram(Backend& backend) const;
  /// Returns `hidden_items_of` for this model, which is at `position`.
  [[nodiscard]] SharedItems hidden_by(const std::shared_ptr<const OlderEvents>& events, EventPosition position) const;

  double overlap = 1.0;  ///< of approximate and exact lists, on sampled users
  EventMark mark;
  std::optional<EventValues> event_values;  ///< A running job has none.

 private:
  mutable std::mutex preparing_;
  mutable FoldIn fold_in_;
  mutable std::mutex summing_;
  mutable std::vector<double> gram_;
  mutable std::mutex hiding_;
  mutable std::map<std::weak_ptr<const OlderEvents>, SharedItems, std::owner_less<>> hidden_;
};

/// A view, and how current it is.
struct Reading {
  std::shared_ptr<const View> view;
  std::string version;
  std::uint32_t lag = 0;  ///< behind the newest that is known here: epochs of a job; else 1 if there is a newer model
  double age_seconds = 0.0;  ///< since that was last looked for
  LiveUsers live{};
};

}  // namespace concerto::serve
