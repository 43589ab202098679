// See row_ids.hpp, and id_map.hpp for the kinds of ids.
#include "data/build/row_ids.hpp"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "base/system/pages.hpp"
#include "data/build/buckets.hpp"
#include "data/build/row_permutation.hpp"
#include "data/id_image.hpp"
#include "table/text/ids.hpp"

namespace concerto::builder {
namespace {

constexpr std::uint64_t kRowsPerEntry = 64;

/// The settings that differ between the user column and the item column.
struct IdColumnSettings {
  const char* name;        // "user" or "item", for messages.
  const char* key;         // The configuration key that declares the number of ids.
  std::uint64_t declared;  // The number of ids according to the configuration, or 0.
  RowIndex shape;          // The number of ids according to the file's header, or 0.
  std::uint64_t stream;    // The random stream that shuffles the rows.
  IdRule rule;
};

IdColumnSettings id_column_settings(Side side, const RawRatings& raw, const DataSpec& options) {
  if (side == Side::kUsers) return {"user", "data.users", options.declared_users, raw.shape_users, 0, options.ids};
  return {"item", "data.items", options.declared_items, raw.shape_items, 1, options.ids};
}

void reject_implausible_row_count(std::uint64_t count, EntryIndex entries, const IdColumnSettings& role) {
  if (!is_implausible_row_count(count, entries)) return;
  const std::string reason = role.shape != 0 ? fmt::format("the file declares {} {}s", count, role.name)
                                             : fmt::format("{} ids range from 0 to {}", role.name, count - 1);
  throw Error(ErrorCode::kBadInput,
              fmt::format("{}, so the factor matrix would need {} rows for {} interactions (the limit is {} rows per "
                          "interaction); set data.ids = \"labels\", or set {} to the count if this is intended",
                          reason, count, entries, kRowsPerEntry, role.key));
}

void check_labels_allowed(const IdColumnSettings& role) {
  if (role.declared != 0) {
    throw Error(ErrorCode::kBadInput,
                fmt::format("a count can be declared only for integer ids, but not all {} ids are integers", role.name),
                role.key);
  }
  if (role.rule == IdRule::kIndices) {
    throw Error(
        ErrorCode::kBadInput,
        fmt::format(R"("indices" needs integer ids from 0 to {}, but some {} ids are not; use "auto" or "labels")",
                    kMaxRows - 1, role.name),
        "data.ids");
  }
}

/// Returns the number of rows if the `used` numeric ids from `smallest` to `largest` are indices, and otherwise
/// nothing.
std::optional<RowIndex> count_of_indices(std::uint32_t smallest, std::uint32_t largest, RowIndex used,
                                         EntryIndex entries, const IdColumnSettings& role) {
  const std::uint64_t declared = role.declared != 0 ? role.declared : role.shape;
  if (declared != 0 && largest >= declared) {
    throw Error(ErrorCode::kBadInput,
                fmt::format("{} id {} must be less than the declared count {}", role.name, largest, declared),
                role.key);
  }
  const std::uint64_t count = declared != 0 ? declared : std::uint64_t{largest} + 1;
  const bool is_asked = role.rule == IdRule::kIndices || (declared != 0 && role.rule == IdRule::kAuto);
  if (is_asked && role.declared == 0) reject_implausible_row_count(count, entries, role);
  if (!is_asked && (role.rule != IdRule::kAuto || smallest != 0 || are_sparse_ids(count, used))) return std::nullopt;
  if (count > kMaxRows) {
    throw Error(ErrorCode::kBadInput, fmt::format("{} {}s exceed the limit of {}", count, role.name, kMaxRows),
                role.key);
  }
  return static_cast<RowIndex>(count);
}

/// Looks up labels that come in ascending order.
class LabelRows {
 public:
  /// If `count` labels are a large part of the map, it is faster to walk through the map than to search it.
  LabelRows(const IdMap& map, std::uint64_t count)
      : map_(&map), walks_(map.kind() == IdKind::kLabel && count > map.size() / 4) {}

  RowIndex operator()(std::string_view label) {
    int order = -1;
    while (walks_ && next_ < map_->size() && (order = map_->text_at(next_).compare(label)) < 0) ++next_;
    return order == 0 ? map_->row_order()[next_++] : map_->find(label).value_or(kNoRow);
  }

 private:
  const IdMap* map_;
  bool walks_;
  RowIndex next_ = 0;
};

}  // namespace

bool is_implausible_row_count(std::uint64_t count, EntryIndex entries) noexcept {
  constexpr std::uint64_t kAlwaysAllowed = std::uint64_t{1} << 24;
  return count > kAlwaysAllowed && count / kRowsPerEntry > entries;
}

RowIds::RowIds(Side side, const Lines& file, const EntryColumns& training, const DataSpec& options,
               const Workspace& space)
    : side_(side),
      file_(&file),
      space_(&space),
      team_(space.team()),
      named_(file.named_in(training, side)),
      first_(file.column(side).first_index.value_or(0)) {
  if (space.is_limited()) release_freed_memory();
  const IdColumnSettings role = id_column_settings(side, file.metadata, options);
  std::vector<std::uint32_t> ids = team_.size() == 1 ? distinct_ids(training, side, space) : named_.own_ids();
  std::uint64_t used = ids.size();
  EntryIndex entries = training.size;
  team_.add_up({&used, &entries});
  used_ = static_cast<RowIndex>(used);
  size_ = used_;
  if (file.column(side).is_label) {
    check_labels_allowed(role);
  } else {
    const std::uint32_t smallest = team_.min(ids.empty() ? kNoRow : ids.front());
    const std::uint32_t largest = team_.max(ids.empty() ? 0 : ids.back());
    const std::optional<RowIndex> indices = count_of_indices(smallest, largest, used_, entries, role);
    kind_ = indices ? IdKind::kIndex : IdKind::kInteger;
    size_ = indices.value_or(used_);
  }
  lookup_.ranks = IdRanks::of_ascending(std::move(ids), space.pool());
  if (kind_ == IdKind::kIndex)
    used_indices_ = std::exchange(lookup_.ranks, IdRanks::of_range(file.borders(side).range_of(team_.index(), size_)));
  if (space.is_limited()) release_freed_memory();
  lookup_.rows = own_row_permutation(lookup_.ranks.size(), role.stream, team_);
}

std::string RowIds::text(RowIndex row) const {
  const auto rank = static_cast<std::size_t>(std::ranges::find(lookup_.rows, row) - lookup_.rows.begin());
  return file_->id_text(side_, team_.min(rank < lookup_.rows.size() ? lookup_.ranks.ids()[rank] : kNoRow));
}

std::vector<RowIds::FoundId> RowIds::find(const std::vector<std::string>& ids, LabelFinder& finder) const {
  const IdBorders& borders = file_->borders(side_);
  const auto of_number = [this](std::uint32_t id) { return FoundId{lookup_.row(id), is_used(id) ? 1U : 0U}; };
  if (kind_ != IdKind::kLabel) {
    std::vector<std::uint32_t> numbers;
    for (const std::string& id : ids) {
      const std::optional<std::uint64_t> number = data::number_of_id(id);
      const bool fits = number && *number >= first_ && *number - first_ < kNoRow;
      numbers.push_back(fits ? static_cast<std::uint32_t>(*number - first_) : kNoRow);
    }
    return ask_owners(numbers, borders, team_, of_number);
  }
  const auto of_label = [&](const std::string& id) { return of_number(finder.find(id)); };
  std::vector<FoundId> found = ask_owners(ids, borders, team_, of_label);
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
  const std::vector<FoundId> others = ask_owners(spellings, borders, team_, of_label);
  for (std::size_t k = 0; k < others.size(); ++k) {
    if (found[spelled[k]].row == kNoRow) found[spelled[k]] = others[k];
  }
  return found;
}

FoundIds RowIds::look_up(const Lines& other) const {
  const IdColumn& column = other.column(side_);
  const LabelColumn& labels = other.labels(side_);
  RowLookup lookup{other.own_ids(side_), {}};
  const std::vector<std::uint32_t> numbers = column.is_label ? std::vector<std::uint32_t>() : lookup.ranks.ids();
  // If both files hold matrix indices, use the training file's first index (0 or 1), so that their rows correspond even
  // if they count from different bases. `IdColumn::first_index_in` does the same.
  const std::uint64_t first = column.first_index && kind_ == IdKind::kIndex ? first_ : column.first_index.value_or(0);
  const std::uint64_t count = lookup.ranks.size();
  const std::uint64_t step = labels.labels_per_block(2 * space_->message_size());
  LabelFinder finder(file_->labels(side_), file_->label_numbers(side_).begin);
  lookup.rows.reserve(count);
  std::uint64_t unknown = 0;
  for (std::uint64_t left = team_.max((count + step - 1) / step); left > 0; --left) {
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
  return {std::move(lookup), {team_.sum(count), team_.sum(unknown)}};
}

void RowIds::write_section(std::size_t section, const prepared::IdSink& write) const {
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
    const std::uint32_t first = file_->label_numbers(side_).begin;
    file_->labels(side_).for_each([&](std::uint32_t place, std::string_view label) {
      if (lookup_.ranks.rank(first + place) != kNoRow) visit(label);
    });
  };
  const id_image::ImageEnvelope frame =
      id_image::make_image_envelope(kind_, size(), kind_ == IdKind::kIndex ? first_ : 0);
  if (section == 0) {
    if (team_.index() == 0) write(frame.head);
    write(std::as_bytes(std::span(lookup_.rows)));
  } else if (section == 2) {
    for_each_label(put);
    if (team_.index() + 1 == team_.size()) put(frame.tail);
  } else if (kind_ == IdKind::kInteger) {
    for (const std::uint32_t id : lookup_.ranks.ids()) put_word(std::uint64_t{id} + first_);
  } else if (kind_ == IdKind::kLabel) {
    std::uint64_t end = 0;
    if (team_.size() > 1) for_each_label([&](std::string_view label) { end += label.size(); });
    end = team_.sum_before(end);
    for_each_label([&](std::string_view label) { put_word(end += label.size()); });
  }
  if (!buffer.empty()) write(buffer);
}

IdMap RowIds::id_map() const {
  std::size_t bytes = 0;
  for (std::size_t section = 0; section < kSections; ++section)
    write_section(section, [&bytes](std::span<const std::byte> piece) { bytes += piece.size(); });
  const auto fill = [this](std::span<std::byte> image) {
    auto to = image.begin();
    for (std::size_t section = 0; section < kSections; ++section)
      write_section(section, [&to](std::span<const std::byte> piece) { to = std::ranges::copy(piece, to).out; });
  };
  return IdMap::of_image(MappedFile::in_memory(bytes, fill), "the ids of the training data");
}

RowLookup look_up(const IdColumn& column, const IdMap& map, ThreadPool& pool) {
  RowLookup lookup;
  if (column.is_label) {
    lookup.ranks = IdRanks::all_below(static_cast<RowIndex>(column.labels.size()));
    std::ranges::transform(column.labels, std::back_inserter(lookup.rows), LabelRows(map, column.labels.size()));
    return lookup;
  }
  const std::uint64_t first = column.first_index_in(map).value_or(0);
  lookup.ranks = IdRanks::of(column.values, pool);
  for (const std::uint32_t id : lookup.ranks.ids()) lookup.rows.push_back(map.find(id + first).value_or(kNoRow));
  return lookup;
}

FoundIds look_up(const Lines& file, Side side, const IdMap& map, const Workspace& space) {
  constexpr std::uint32_t kIdsBetweenDrops = 1U << 19U;
  IdColumn column = file.column(side);
  if (!column.is_label) column.values = distinct_ids(file.entries, side, space);
  RowLookup lookup = look_up(column, map, space.pool());
  const auto drop_pages = [&] {  // A map that stays in its file would otherwise become resident.
    if (space.is_spilling()) map.stream([](RowRange) {});
  };
  if (column.is_label) {
    const LabelColumn& labels = file.labels(side);
    lookup.ranks = IdRanks::all_below(static_cast<RowIndex>(labels.size()));
    lookup.rows.reserve(labels.size());
    LabelRows row_of(map, labels.size());
    labels.for_each([&](std::uint32_t position, std::string_view label) {
      lookup.rows.push_back(row_of(label));
      if (position % kIdsBetweenDrops == 0) drop_pages();
    });
  }
  drop_pages();
  const auto is_unknown = [&map](RowIndex row) { return row == kNoRow || !map.is_used(row); };
  const IdMatch match{lookup.rows.size(), static_cast<std::uint64_t>(std::ranges::count_if(lookup.rows, is_unknown))};
  return {std::move(lookup), match};
}

void replace_by_rows(std::vector<std::uint32_t>& ids, const RowLookup& lookup, ThreadPool& pool) {
  constexpr std::size_t kIdsOfATask = std::size_t{1} << 16;
  // If many ids share a few small numbers, a table that is indexed by the ids saves a popcount for each of them.
  std::vector<RowIndex> table;
  if (!lookup.ranks.are_ids_ranks() && lookup.rows.size() < ids.size() / 2) {
    const std::uint32_t largest = lookup.ranks.ids().back();
    for (std::uint32_t id = 0; largest < 2 * lookup.rows.size() && id <= largest; ++id) table.push_back(lookup.row(id));
  }
  const std::span<const RowIndex> rows = table.empty() ? lookup.rows : std::as_const(table);
  pool.parallel_for(ids.size(), kIdsOfATask, [&](std::size_t begin, std::size_t end, unsigned) {
    const std::span<std::uint32_t> own = std::span(ids).subspan(begin, end - begin);
    if (table.empty() && !lookup.ranks.are_ids_ranks()) {
      for (std::uint32_t& id : own) id = lookup.ranks.rank(id);
    }
    for (std::uint32_t& rank : own) rank = rows[rank];
  });
}

}  // namespace concerto::builder
