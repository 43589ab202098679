// Implements conjugate gradient for rows with many interactions (see cg_long_rows.hpp).
#include "als/cg_long_rows.hpp"

#include <bit>
#include <numeric>

namespace concerto::cpu {
namespace {

constexpr std::size_t kFewestSegments = 16;
constexpr EntryIndex kMostSegmentEntries = 16'384;
/// The size in floats of a window, which is the part of the fixed matrix that a pass reads at a time.
constexpr std::size_t kWindowFloats = 262'144;

std::size_t count_row_segments(EntryIndex entries) {
  return std::max<std::size_t>(kFewestSegments, std::bit_ceil(entries / kMostSegmentEntries));
}

void add_to(float* sum, const float* term, std::size_t width) {
  for (std::size_t j = 0; j < width; ++j) sum[j] += term[j];
}

}  // namespace

void pass_by_column_ranges(const RowStep& step, ProductForm form, std::span<EntryPiece> pieces) {
  const std::span<const RowIndex> columns = step.ratings.columns;
  const std::size_t window = std::max<std::size_t>(1, kWindowFloats / step.gathered_stride());
  const std::size_t block = block_entries(step.width);
  std::vector<EntryPiece> parts;
  std::vector<EntryPiece*> wholes;
  std::size_t first = step.fixed_rows;
  for (const EntryPiece& piece : pieces) {
    if (piece.begin < piece.end) first = std::min<std::size_t>(first, columns[piece.begin]);
  }
  while (first < step.fixed_rows) {
    const std::size_t limit = first + window;
    first = step.fixed_rows;
    for (EntryPiece& piece : pieces) {
      EntryIndex end = piece.begin;
      while (end < piece.end && columns[end] < limit) end = std::min(piece.end, end + block);
      if (end < piece.end) first = std::min<std::size_t>(first, columns[end]);
      if (end == piece.begin) continue;
      parts.emplace_back(piece).end = end;
      wholes.push_back(&piece);
      piece.begin = end;
    }
    pass_over_entries(step, form, parts);
    for (std::size_t k = 0; k < parts.size(); ++k) wholes[k]->number = parts[k].number;
    parts.clear();
    wholes.clear();
  }
}

std::size_t LongRowSolver::row_bytes(EntryIndex entries, std::size_t width, bool has_biases) {
  const std::size_t of_segment = (has_biases ? 2 : 1) * width * sizeof(float) + sizeof(Segment) + sizeof(double);
  return CgGroup::bytes(width) / CgGroup::kMostRows + count_row_segments(entries) * of_segment;
}

template <class Body>
void LongRowSolver::for_each(std::size_t count, const Body& body) {
  if (pool_ != nullptr) return pool_->parallel_for(count, 1, [&](std::size_t k, std::size_t, unsigned) { body(k); });
  for (std::size_t k = 0; k < count; ++k) body(k);
}

void LongRowSolver::solve(std::span<const RowIndex> rows) {
  std::size_t bytes = 0;
  for (const RowIndex row : rows) bytes += row_bytes(step_.ratings.count(row), step_.width, step_.objective.biases);
  for (std::size_t batches = std::min(rows.size(), bytes / kBatchBytes + 1); batches > 0; --batches) {
    const std::size_t count = rows.size() / batches;
    solve_batch(rows.first(count));
    rows = rows.subspan(count);
  }
}

void LongRowSolver::solve_batch(std::span<const RowIndex> rows) {
  group_rows_ = std::clamp<std::size_t>(rows.size() / threads(), 1, CgGroup::kMostRows);
  const std::size_t groups = (rows.size() + group_rows_ - 1) / group_rows_;
  groups_.resize(std::max(groups_.size(), groups));
  for_each(groups, [&](std::size_t group) {
    if (!groups_[group]) groups_[group] = CgGroup::make(step_, turned_);
    const std::span<const RowIndex> rest = rows.subspan(group * group_rows_);
    groups_[group]->begin(rest.first(std::min(group_rows_, rest.size())));
  });
  split_into_segments(groups);
  split_into_tasks();
  const std::span used(groups_.data(), groups);
  for (;;) {
    const auto unfinished = std::ranges::find_if(used, [](const auto& group) { return !group->pass_ranges().empty(); });
    if (unfinished == used.end()) return;
    const ProductForm form = (*unfinished)->pass_form();
    for_each(tasks_.size(), [&](std::size_t task) { sum_segments(form, tasks_[task]); });
    for_each(groups, [&](std::size_t group) {
      if (groups_[group]->pass_ranges().empty()) return;
      merge_segment_sums(group);
      groups_[group]->advance();
    });
  }
}

void LongRowSolver::split_into_segments(std::size_t groups) {
  std::vector<Segment> wholes(groups * group_rows_);
  first_places_.assign(wholes.size() + 1, 0);
  for (std::size_t group = 0; group < groups; ++group) {
    std::size_t row = group * group_rows_;
    for (const EntryPiece& piece : groups_[group]->pass_ranges()) {
      wholes[row] = {row, piece.begin, piece.end};
      first_places_[++row] = count_row_segments(piece.end - piece.begin);
    }
  }
  std::partial_sum(first_places_.begin(), first_places_.end(), first_places_.begin());
  segments_.clear();
  segments_.reserve(first_places_.back());
  for (std::size_t part = 0; part < kFewestSegments; ++part) {
    for (std::size_t row = 0; row < wholes.size(); ++row) {
      const std::size_t count = first_places_[row + 1] - first_places_[row];
      const auto cut = [&](std::size_t k) {  // All segments but the last are a multiple of 8 long.
        const EntryIndex entries = wholes[row].end - wholes[row].begin;
        return wholes[row].begin + (k == count ? entries : entries * k / count / 8 * 8);
      };
      for (std::size_t k = part * count / kFewestSegments; k < (part + 1) * count / kFewestSegments; ++k) {
        segments_.push_back({row, cut(k), cut(k + 1), first_places_[row] + k});
      }
    }
  }
  numbers_.resize(segments_.size());
  sums_.clear();
  sums_.resize(segments_.size() * sum_floats());
}

/// Divides the segments into tasks with about equal numbers of interactions. With fewer tasks, more reads of the fixed
/// matrix are shared. With more tasks, the load is balanced better.
void LongRowSolver::split_into_tasks() {
  EntryIndex total = 0;
  for (const Segment& segment : segments_) total += segment.end - segment.begin;
  const std::size_t tasks = pool_ == nullptr ? 1 : std::max<std::size_t>(kFewestSegments, 8 * threads());
  tasks_.clear();
  EntryIndex done = 0;
  for (std::size_t begin = 0, end = 1; end <= segments_.size(); ++end) {
    done += segments_[end - 1].end - segments_[end - 1].begin;
    if (done * tasks < total * (tasks_.size() + 1) && end < segments_.size()) continue;
    tasks_.emplace_back(&segments_[begin], end - begin);
    begin = end;
  }
}

void LongRowSolver::sum_segments(ProductForm form, std::span<const Segment> segments) {
  std::vector<EntryPiece> pieces;
  std::vector<std::size_t> places;
  pieces.reserve(segments.size());
  places.reserve(segments.size());
  for (const auto& [row, begin, end, place] : segments) {
    const std::span<const EntryPiece> of_group = groups_[row / group_rows_]->pass_ranges();
    if (of_group.empty()) continue;
    const EntryPiece& whole = of_group[row % group_rows_];
    if (whole.begin == whole.end) continue;
    float* const sum = &sums_[place * sum_floats()];
    if (form != ProductForm::kCurvature) std::fill_n(sum, sum_floats(), 0.0F);
    pieces.push_back({begin, end, whole.vector, sum, sum + step_.width});
    places.push_back(place);
  }
  pool_ == nullptr ? pass_over_entries(step_, form, pieces) : pass_by_column_ranges(step_, form, pieces);
  for (std::size_t k = 0; k < pieces.size(); ++k) numbers_[places[k]] = pieces[k].number;
}

void LongRowSolver::merge_segment_sums(std::size_t group) {
  const ProductForm form = groups_[group]->pass_form();
  std::size_t row = group * group_rows_;
  for (EntryPiece& piece : groups_[group]->pass_ranges()) {
    for (std::size_t place = first_places_[row]; place < first_places_[row + 1] && piece.begin != piece.end; ++place) {
      piece.number += numbers_[place];
      const float* const sum = &sums_[place * sum_floats()];
      if (form != ProductForm::kCurvature) add_to(piece.sum, sum, step_.width);
      if (form == ProductForm::kResidual && step_.objective.biases)
        add_to(piece.plain_sum, sum + step_.width, step_.width);
    }
    ++row;
  }
}

}  // namespace concerto::cpu
