// Assigning rows, looking up the ids of a test file, and streaming the id map (see spilled_ids.hpp).
#include "data/spill/spilled_ids.hpp"

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "concerto/base/pages.hpp"
#include "concerto/base/rng.hpp"

#include "data/dataset/id_image.hpp"
#include "data/dataset/row_assignment.hpp"
#include "data/text/ids.hpp"

namespace concerto::spill {

SpilledIds::SpilledIds(Side side, const SpilledRatings& file, const EntryFile& training, const DatasetOptions& options,
                       const Workspace& space)
    : side_(side), file_(&file), space_(&space), first_(file.column(side).first_index.value_or(0)) {
  release_freed_memory();
  const Column<std::uint32_t>& ids = side == Side::kUsers ? training.users : training.items;
  const ColumnRole role = role_of(side, file.about, options);
  IdColumn column = file.column(side);
  column.values = distinct_ids(ids, training.size, space);
  used_ = static_cast<RowIndex>(column.values.size());
  const IdChoice choice = choose_ids(column, space.team().sum(training.size), role, space.pool());
  kind_ = choice.kind;
  lookup_.ranks = kind_ == IdKind::kIndex ? IdRanks::all_below(choice.indices)
                                          : IdRanks::of_ascending(std::move(column.values), space.pool());
  column = {};
  release_freed_memory();
  const KeyCounts by_rank = count_ids(ids, training.size, lookup_.ranks, space);
  lookup_.rows = random_permutation(size(), kRowOrderSeed, role.stream);
  counts_ = KeyCounts(size());
  for (RowIndex rank = 0; rank < size(); ++rank) counts_.add(lookup_.rows[rank], by_rank[rank]);
}

std::string SpilledIds::text(RowIndex row) const {
  const auto rank = static_cast<std::size_t>(std::ranges::find(lookup_.rows, row) - lookup_.rows.begin());
  return file_->id_text(side_, lookup_.ranks.ids()[rank]);
}

RowLookup SpilledIds::look_up(const SpilledRatings& other) const {
  LabelFinder finder(file_->labels(side_));
  const data::FindLabel find_label = [&](std::string_view label) -> std::optional<RowIndex> {
    const RowIndex row = lookup_.row(finder.find(label).value_or(kNoRow));
    return row == kNoRow ? std::nullopt : std::optional(row);
  };
  const auto row_of_number = [&](std::uint64_t id) {
    if (kind_ == IdKind::kLabel) return data::find_spelling(std::to_string(id), find_label).value_or(kNoRow);
    return id < first_ || id - first_ >= kNoRow ? kNoRow : lookup_.row(static_cast<std::uint32_t>(id - first_));
  };
  const auto row_of_text = [&](std::string_view id) {
    if (kind_ == IdKind::kLabel) return data::find_spelling(id, find_label).value_or(kNoRow);
    const std::optional<std::uint64_t> number = data::number_of_id(id);
    return number ? row_of_number(*number) : kNoRow;
  };

  RowLookup found;
  const IdColumn& column = other.column(side_);
  if (column.is_label) {
    found.ranks = IdRanks::all_below(static_cast<RowIndex>(other.labels(side_).size()));
    found.rows.resize(found.ranks.size());
    other.labels(side_).for_each([&](std::uint32_t rank, std::string_view id) { found.rows[rank] = row_of_text(id); },
                                 space_->team().share());
    space_->team().reduce(std::span(found.rows));
    return found;
  }
  // As in IdColumn::first_index_in, the rows of a matrix are those of the training matrix.
  const std::uint64_t first = column.first_index && kind_ == IdKind::kIndex ? first_ : column.first_index.value_or(0);
  const EntryFile& entries = other.entries;
  std::vector<std::uint32_t> ids =
      distinct_ids(side_ == Side::kUsers ? entries.users : entries.items, entries.size, *space_);
  found.rows.resize(ids.size());
  std::ranges::transform(ids, found.rows.begin(), [&](std::uint32_t id) { return row_of_number(id + first); });
  found.ranks = IdRanks::of_ascending(std::move(ids), space_->pool());
  return found;
}

IdMatch SpilledIds::match_of(const RowLookup& other) const {
  const auto is_unknown = [this](RowIndex row) { return row == kNoRow || counts_[row] == 0; };
  return {other.rows.size(), static_cast<std::uint64_t>(std::ranges::count_if(other.rows, is_unknown))};
}

void SpilledIds::write_image(const prepared::IdImage::Sink& write) const {
  constexpr std::size_t kBufferBytes = std::size_t{256} << 10U;
  std::vector<std::byte> buffer;
  const auto put = [&](auto numbers) {
    append_array(buffer, numbers);
    if (buffer.size() < kBufferBytes) return;
    space_->end_if_stopped();
    write(buffer);
    buffer.clear();
  };
  const auto put_word = [&](std::uint64_t word) { put(std::span(&word, 1)); };
  const auto for_each_label = [this](const auto& visit) {
    file_->labels(side_).for_each([&](std::uint32_t place, std::string_view label) {
      if (lookup_.ranks.rank(place) != kNoRow) visit(label);
    });
  };
  const id_image::Frame frame = id_image::frame(kind_, size(), kind_ == IdKind::kIndex ? first_ : 0);
  write(frame.head);
  write(std::as_bytes(std::span(lookup_.rows)));
  if (kind_ == IdKind::kInteger) {
    for (const std::uint32_t id : lookup_.ranks.ids()) put_word(std::uint64_t{id} + first_);
  } else if (kind_ == IdKind::kLabel) {
    std::uint64_t end = 0;
    for_each_label([&](std::string_view label) { put_word(end += label.size()); });
    for_each_label(put);
  }
  append_array(buffer, frame.tail);
  if (!buffer.empty()) write(buffer);
}

prepared::IdImage SpilledIds::image() const {
  return {size(), [this](const prepared::IdImage::Sink& write) { write_image(write); }};
}

IdMap SpilledIds::id_map() const {
  std::size_t bytes = 0;
  write_image([&bytes](std::span<const std::byte> piece) { bytes += piece.size(); });
  const auto fill = [this](std::span<std::byte> image) {
    auto to = image.begin();
    write_image([&to](std::span<const std::byte> piece) { to = std::ranges::copy(piece, to).out; });
  };
  IdMap map = IdMap::of_image(MappedFile::in_memory(bytes, fill), "the ids of the training data");
  if (used_ < size()) {
    std::vector<EntryIndex> offsets(std::size_t{size()} + 1);
    for (RowIndex row = 0; row < size(); ++row) offsets[row + 1] = offsets[row] + counts_[row];
    map.set_used({size(), offsets});
  }
  return map;
}

}  // namespace concerto::spill
