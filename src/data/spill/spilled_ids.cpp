// Assigns rows, looks up the ids of a test file, and streams the id map. See spilled_ids.hpp.
#include "data/spill/spilled_ids.hpp"

#include <algorithm>
#include <numeric>
#include <utility>

#include "base/random/rng.hpp"
#include "base/system/pages.hpp"
#include "data/build/row_assignment.hpp"
#include "data/id_image.hpp"
#include "table/text/ids.hpp"

namespace concerto::spill {
namespace {

IdRanks ranks_of_range(RowRange range, ThreadPool& pool) {
  if (range.begin == 0) return IdRanks::all_below(range.end);
  std::vector<std::uint32_t> ids(range.size());
  std::iota(ids.begin(), ids.end(), range.begin);
  return IdRanks::of_ascending(std::move(ids), pool);
}

}  // namespace

SpilledIds::SpilledIds(Side side, const SpilledRatings& file, const EntryFile& training, const DatasetOptions& options,
                       const Workspace& space)
    : side_(side),
      file_(&file),
      space_(&space),
      owners_(space.partition_team(side)),
      borders_(side == Side::kUsers ? file.borders : IdBorders()),
      first_(file.column(side).first_index.value_or(0)) {
  release_freed_memory();
  const IdColumnSettings role = id_column_settings(side, file.metadata, options);
  std::vector<std::uint32_t> ids = distinct_ids(side == Side::kUsers ? training.users : training.items, training.size,
                                                space, space.replica_team(side));
  used_ = static_cast<RowIndex>(owners_.sum(ids.size()));
  const EntryIndex entries = space.team().sum(training.size);
  const IdRange range{owners_.min(ids.empty() ? kNoRow : ids.front()), owners_.max(ids.empty() ? 0 : ids.back())};
  const auto are_dense = [this](std::uint64_t count) { return !are_sparse_ids(count, used_); };
  const IdKindChoice choice = file.column(side).is_label
                                  ? choose_id_kind(file.column(side), entries, role, space.pool())
                                  : choose_numeric_ids(range, entries, role, are_dense);
  kind_ = choice.kind;
  size_ = kind_ == IdKind::kIndex ? choice.indices : used_;
  lookup_.ranks = IdRanks::of_ascending(std::move(ids), space.pool());
  if (kind_ == IdKind::kIndex)
    used_indices_ =
        std::exchange(lookup_.ranks, ranks_of_range(borders_.id_range_of(owners_.index(), size_), space.pool()));
  release_freed_memory();
  lookup_.rows = random_permutation(size_, kRowOrderSeed, role.stream);
  if (owners_.size() == 1) return;
  const auto first = lookup_.rows.begin() + static_cast<std::ptrdiff_t>(owners_.sum_before(lookup_.ranks.size()));
  lookup_.rows = std::vector(first, first + lookup_.ranks.size());
}

std::string SpilledIds::text(RowIndex row) const {
  const auto rank = static_cast<std::size_t>(std::ranges::find(lookup_.rows, row) - lookup_.rows.begin());
  return std::ranges::max(
      owners_.gather(rank < lookup_.rows.size() ? file_->id_text(side_, lookup_.ranks.ids()[rank]) : ""));
}

std::vector<SpilledIds::FoundId> SpilledIds::find(const std::vector<std::string>& ids, LabelFinder& finder) const {
  const auto of_number = [this](std::uint32_t id) { return FoundId{lookup_.row(id), is_used(id) ? 1U : 0U}; };
  if (kind_ != IdKind::kLabel) {
    std::vector<std::uint32_t> numbers;
    for (const std::string& id : ids) {
      const std::optional<std::uint64_t> number = data::number_of_id(id);
      const bool fits = number && *number >= first_ && *number - first_ < kNoRow;
      numbers.push_back(fits ? static_cast<std::uint32_t>(*number - first_) : kNoRow);
    }
    return ask_owners(numbers, borders_, owners_, of_number);
  }
  const auto of_label = [&](const std::string& id) { return of_number(finder.find(id).value_or(kNoRow)); };
  std::vector<FoundId> found = ask_owners(ids, borders_, owners_, of_label);
  std::vector<std::string> spellings;
  std::vector<std::size_t> spelled;
  for (std::size_t k = 0; k < ids.size(); ++k) {
    if (found[k].row != kNoRow) continue;
    (void)data::find_spelling(ids[k], [&](std::string_view spelling) -> std::optional<RowIndex> {
      if (spelling == ids[k]) return std::nullopt;
      spellings.emplace_back(spelling);
      spelled.push_back(k);
      return std::nullopt;
    });
  }
  const std::vector<FoundId> others = ask_owners(spellings, borders_, owners_, of_label);
  for (std::size_t k = 0; k < others.size(); ++k) {
    if (found[spelled[k]].row == kNoRow) found[spelled[k]] = others[k];
  }
  return found;
}

FoundIds SpilledIds::look_up(const SpilledRatings& other) const {
  const IdColumn& column = other.column(side_);
  const LabelFile& labels = other.labels(side_);
  std::vector<std::uint32_t> numbers;
  if (!column.is_label) {
    numbers = distinct_ids(side_ == Side::kUsers ? other.entries.users : other.entries.items, other.entries.size,
                           *space_, space_->replica_team(side_));
  }
  // If both files hold matrix indices, use the training file's first index (0 or 1), so that their rows correspond even
  // if they count from different bases. `IdColumn::first_index_in` does the same.
  const std::uint64_t first = column.first_index && kind_ == IdKind::kIndex ? first_ : column.first_index.value_or(0);
  const std::uint64_t count = column.is_label ? labels.size() : numbers.size();
  const std::uint64_t step = labels.labels_per_block(2 * space_->batch_size());
  LabelFinder finder(file_->labels(side_));
  RowLookup lookup;
  lookup.rows.reserve(count);
  std::uint64_t unknown = 0;
  for (std::uint64_t left = owners_.max((count + step - 1) / step); left > 0; --left) {
    space_->throw_if_stopped();
    const std::uint64_t begin = lookup.rows.size();
    std::vector<std::string> ids(std::min(step, count - begin));
    const LabelBlock block = column.is_label ? labels.read(begin, begin + ids.size()) : LabelBlock();
    for (std::size_t k = 0; k < ids.size(); ++k)
      ids[k] = column.is_label ? std::string(block[k]) : std::to_string(numbers[begin + k] + first);
    for (const FoundId found : find(ids, finder)) {
      lookup.rows.push_back(found.row);
      unknown += 1 - found.is_used;
    }
  }
  lookup.ranks = column.is_label ? IdRanks::all_below(static_cast<RowIndex>(count))
                                 : IdRanks::of_ascending(std::move(numbers), space_->pool());
  return {std::move(lookup), {owners_.sum(count), owners_.sum(unknown)}};
}

void SpilledIds::write_section(std::size_t section, const prepared::IdSink& write) const {
  constexpr std::size_t kBufferBytes = std::size_t{256} << 10U;
  std::vector<std::byte> buffer;
  const auto put = [&](const auto& numbers) {
    append_array(buffer, numbers);
    if (buffer.size() < kBufferBytes) return;
    space_->throw_if_stopped();
    write(buffer);
    buffer.clear();
  };
  const auto put_word = [&](std::uint64_t word) { put(std::span(&word, 1)); };
  const auto for_each_label = [this](const auto& visit) {
    file_->labels(side_).for_each([&](std::uint32_t place, std::string_view label) {
      if (lookup_.ranks.rank(place) != kNoRow) visit(label);
    });
  };
  const id_image::ImageEnvelope frame =
      id_image::make_image_envelope(kind_, size(), kind_ == IdKind::kIndex ? first_ : 0);
  if (section == 0) {
    if (owners_.index() == 0) write(frame.head);
    write(std::as_bytes(std::span(lookup_.rows)));
  } else if (section == 2) {
    for_each_label(put);
    if (owners_.index() + 1 == owners_.size()) put(frame.tail);
  } else if (kind_ == IdKind::kInteger) {
    for (const std::uint32_t id : lookup_.ranks.ids()) put_word(std::uint64_t{id} + first_);
  } else if (kind_ == IdKind::kLabel) {
    std::uint64_t end = 0;
    if (owners_.size() > 1) for_each_label([&](std::string_view label) { end += label.size(); });
    end = owners_.sum_before(end);
    for_each_label([&](std::string_view label) { put_word(end += label.size()); });
  }
  if (!buffer.empty()) write(buffer);
}

IdMap SpilledIds::id_map() const {
  std::size_t bytes = 0;
  for (std::size_t section = 0; section < kSections; ++section)
    write_section(section, [&bytes](std::span<const std::byte> piece) { bytes += piece.size(); });
  const auto fill = [this](std::span<std::byte> image) {
    auto to = image.begin();
    const auto append = [&to](std::span<const std::byte> piece) { to = std::ranges::copy(piece, to).out; };
    for (std::size_t section = 0; section < kSections; ++section) {
      const auto own = to;
      write_section(section, append);
      if (owners_.size() == 1) continue;
      const auto pieces = owners_.gather(data::Message(own, to));
      to = own;
      std::ranges::for_each(pieces, append);
    }
  };
  IdMap map = IdMap::of_image(MappedFile::in_memory(owners_.sum(bytes), fill), "the ids of the training data");
  if (used_ < size()) {
    std::vector<EntryIndex> offsets(std::size_t{size()} + 1);
    for (const std::uint32_t id : used_indices_.value().ids()) offsets[lookup_.row(id) + 1] = 1;
    owners_.reduce(std::span(offsets));
    std::inclusive_scan(offsets.begin(), offsets.end(), offsets.begin());
    map.set_used({size(), offsets});
  }
  return map;
}

}  // namespace concerto::spill
