// The view of a model from which a request is answered. A view is immutable, so its factors do not change during a
// request.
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
#include "recommend/ranking/segment.hpp"
#include "recommend/request/live_users.hpp"

namespace concerto::serve {

/// The factors and the catalog of one model version. Thread-safe. Methods that read files may throw Error.
class View : public FactorSource {
 public:
  using FactorSource::FactorSource;

  /// Calls `visit` for each segment of item factors. Every item is in exactly one segment.
  virtual void for_each_segment(const std::function<void(const Segment&)>& visit) const = 0;

  /// Spot-checks the files that are read on demand, and throws the Error that a request would get if it finds damage.
  /// With `only_failed`, it only repeats the last read that failed, if there is one.
  virtual void check_files(bool /*only_failed*/) const {}

  void for_each_part(const std::function<void(const Candidates&)>& visit) const final { for_each_segment(visit); }
  [[nodiscard]] std::unique_ptr<const Candidates> make_part(std::vector<RowIndex> items,
                                                            FactorTable table) const final {
    return std::make_unique<const Segment>(std::move(items), std::move(table), catalog());
  }
  /// Returns the number of lists to rank together. A request's time limit is checked between batches. With approximate
  /// search, the lists in a batch have fewer memory reads in common, so the batches must be larger.
  [[nodiscard]] std::size_t batch_size() const noexcept final { return overlap < 1.0 ? 1024 : 256; }

  [[nodiscard]] bool copies_subset_factors(std::size_t /*items*/) const noexcept override { return false; }

  /// Returns whether all factors are in memory, along with the 8-bit copies that preselect candidate items.
  [[nodiscard]] virtual bool is_prepared() const noexcept { return false; }

  // The next three functions compute their result on first use and cache it.

  /// Returns the function that folds in one user. That function caches the factors of recent histories.
  [[nodiscard]] virtual const FoldIn& fold_in(Backend& backend) const;
  /// Returns the Gram matrix of the trained item factors, excluding cold items.
  [[nodiscard]] virtual const std::vector<double>& gram(Backend& backend) const;
  /// Returns the items that a user's `events` exclude from the user's lists. Only the events after `position` count,
  /// because the model has learned the earlier ones.
  [[nodiscard]] SharedItems cached_hidden_items(const std::shared_ptr<const OlderEvents>& events,
                                                EventPosition position) const;

  /// The fraction of the exact top items that the approximate search finds, measured on sampled users.
  double overlap = 1.0;
  EventCursorsByStore mark;
  std::optional<EventValues> event_values;  ///< Converts stored events to interaction values. Unset for a running job.

 private:
  mutable std::mutex fold_in_mutex_;
  mutable FoldIn fold_in_;
  mutable std::mutex gram_mutex_;
  mutable std::vector<double> gram_;
  mutable std::mutex hidden_mutex_;
  mutable std::map<std::weak_ptr<const OlderEvents>, SharedItems, std::owner_less<>> hidden_;
};

/// The data from which a request is answered: a view, its version and staleness, and the users' recent events.
struct Reading {
  std::shared_ptr<const View> view;
  std::string version;
  /// The staleness relative to the newest known version. For a job, it is in epochs. For a saved model, it is 1 while a
  /// reload of the model or its rules is running or has failed.
  std::uint32_t lag = 0;
  double age_seconds = 0.0;  ///< The time since the last check for a newer version.
  LiveUsers live{};
};

}  // namespace concerto::serve
