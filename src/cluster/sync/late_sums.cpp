// Reuses and scales the sums of wide rows (see late_sums.hpp).
#include "cluster/sync/late_sums.hpp"

#include <algorithm>
#include <ranges>
#include <utility>

#include "base/check.hpp"
#include "cluster/sync/row_codec.hpp"

namespace concerto {
namespace {

/// A row is solved if at least one in so many of its interactions took part in every pass.
constexpr EntryIndex kOneInPresent = 4;
/// An estimate may stand in for at most one in so many of the interactions of a residual. Momentum amplifies its error.
constexpr EntryIndex kOneInEstimated = 3;
/// Older sums belong to rows that have moved too far since.
constexpr std::uint32_t kMostReuses = 3;

}  // namespace

void LateSums::add_worker(std::span<const RowIndex> places, std::span<const RowIndex> counts) {
  workers_.push_back({places, {counts.begin(), counts.end()}});
  for (const auto [place, count] : std::views::zip(places, counts)) counts_[place] += count;
}

void LateSums::keep(const Piece& piece) {
  Worker& worker = workers_.at(piece.sender);
  worker.before_last = std::exchange(worker.last, piece.payload);
  worker.reuses = 0;
}

void LateSums::move_late_residuals(std::span<const Payload> current, std::span<const EntryIndex> present,
                                   std::size_t width) {
  const std::size_t floats = residual_floats_;
  std::vector<float> moved(counts_.size() * floats);  // By row, the change for each interaction that is present.
  for (const auto [worker, payload] : std::views::zip(workers_, current)) {
    if (payload == nullptr || worker.before_last == nullptr) continue;
    const std::span<const float> now = floats_of(payload);
    const std::span<const float> before = floats_of(worker.before_last);
    for (std::size_t k = 0; k < worker.places.size(); ++k) {
      const RowIndex place = worker.places[k];
      const float share = 1.0F / static_cast<float>(std::max<EntryIndex>(present[place], 1));
      for (std::size_t c = 0; c < floats; ++c)
        moved[place * floats + c] += share * (now[k * width + c] - before[k * width + c]);
    }
  }
  for (auto [worker, payload] : std::views::zip(workers_, current)) {
    if (payload != nullptr || worker.last == nullptr) continue;
    std::vector sums(std::from_range, floats_of(worker.last));
    for (std::size_t k = 0; k < worker.places.size(); ++k) {
      const auto count = static_cast<float>(worker.counts[k]);
      for (std::size_t c = 0; c < floats; ++c) sums[k * width + c] += count * moved[worker.places[k] * floats + c];
    }
    worker.last = make_payload(sums);
  }
}

std::vector<float> LateSums::complete(std::uint32_t pass, std::span<const Payload> current, std::size_t width) {
  if (pass == 0) is_unsolved_.assign(counts_.size(), false);
  std::vector<EntryIndex> present = counts_;
  std::size_t rows = 0;
  for (auto [worker, payload] : std::views::zip(workers_, current)) {
    rows += worker.places.size();
    if (payload != nullptr) continue;
    const bool is_too_old = pass == 0 && (worker.last == nullptr || ++worker.reuses > kMostReuses);
    for (const auto [place, count] : std::views::zip(worker.places, worker.counts)) {
      present[place] -= count;
      const bool is_uncertain = count > 0 && present[place] < kInteractionsPerFactor * residual_floats_;
      if (is_too_old || is_uncertain || present[place] * kOneInPresent < counts_[place]) is_unsolved_[place] = true;
    }
  }
  if (pass == 0 && residual_floats_ > 0 && std::ranges::contains(current, nullptr)) {
    move_late_residuals(current, present, width);
    for (RowIndex place = 0; place < counts_.size(); ++place) {
      if ((counts_[place] - present[place]) * kOneInEstimated > counts_[place]) is_unsolved_[place] = true;
    }
  }
  for (Worker& worker : workers_) worker.before_last.reset();
  std::vector<float> sums;
  sums.reserve(rows * width);
  for (const auto [worker, payload] : std::views::zip(workers_, current)) {
    const std::size_t first = sums.size();
    const std::span<const float> given = floats_of(payload != nullptr || pass > 0 ? payload : worker.last);
    CONCERTO_CHECK(given.empty() || given.size() == worker.places.size() * width, "sums have the wrong size");
    sums.append_range(given);
    sums.resize(first + worker.places.size() * width);
    for (std::size_t k = 0; k < worker.places.size() && pass > 0; ++k) {
      const RowIndex place = worker.places[k];
      if (present[place] == counts_[place] || present[place] == 0) continue;
      const float scale = static_cast<float>(counts_[place]) / static_cast<float>(present[place]);
      for (float& value : std::span(sums).subspan(first + k * width, width)) value *= scale;
    }
  }
  return sums;
}

std::vector<RowIndex> LateSums::unsolved_rows() const {
  std::vector<RowIndex> places;
  for (RowIndex place = 0; place < is_unsolved_.size(); ++place) {
    if (is_unsolved_[place]) places.push_back(place);
  }
  return places;
}

}  // namespace concerto
