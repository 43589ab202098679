// The two-way map between ids and rows. Which ids exist is decided by the builder of a data set, not here.
#include "concerto/data/id_map.hpp"

#include <algorithm>
#include <bit>
#include <charconv>
#include <numeric>
#include <utility>

#include "concerto/base/check.hpp"
#include "concerto/base/error.hpp"
#include "concerto/base/large_array.hpp"
#include "concerto/base/little_endian.hpp"
#include "concerto/base/rng.hpp"

#include "data/text/ids.hpp"

namespace concerto {
namespace {

constexpr std::uint32_t kImageMagic = 0x4d444943;  // "CIDM"
constexpr std::uint32_t kPlainImageVersion = 1;
constexpr std::uint32_t kImageVersion = 2;  // has the base and the unused ids too

template <class T>
[[nodiscard]] bool ascends(const std::vector<T>& values) {
  return std::ranges::adjacent_find(values, std::greater_equal<>{}) == values.end();
}

constexpr std::string_view kPointZero = ".0";  // behind whole numbers, where a program took them for measures

[[nodiscard]] bool is_whole_number(std::string_view text) {
  return !text.empty() && text.find_first_not_of("0123456789") == std::string_view::npos;
}

/// The number that `text` spells with decimal digits, and ".0" behind them or not, if it fits.
[[nodiscard]] std::optional<std::uint64_t> parse_number(std::string_view text) {
  if (const auto exact = data::exact_integer(text)) return exact;
  if (const std::string_view whole = data::whole_number(text); !whole.empty()) text = whole;
  std::uint64_t number = 0;
  const char* const end = text.data() + text.size();
  const auto [stop, error] = std::from_chars(text.data(), end, number);
  if (error != std::errc{} || stop != end) return std::nullopt;
  return number;
}

/// The inverse of a permutation; empty if `order` is none.
[[nodiscard]] std::vector<RowIndex> inverse(const std::vector<RowIndex>& order) {
  std::vector<RowIndex> result;
  reserve_large(result, order.size());
  result.resize(order.size(), kNoRow);
  for (std::size_t k = 0; k < order.size(); ++k) {
    if (order[k] >= order.size() || result[order[k]] != kNoRow) return {};
    result[order[k]] = static_cast<RowIndex>(k);
  }
  return result;
}

}  // namespace

void IdMap::set_order(RowIndex count, std::uint64_t seed, std::uint64_t stream) {
  row_of_rank_ = random_permutation(count, seed, stream);
  rank_of_row_ = inverse(row_of_rank_);
}

IdMap IdMap::indices(RowIndex count, std::uint64_t seed, std::uint64_t stream, std::uint32_t base) {
  IdMap map;
  map.kind_ = IdKind::kIndex;
  map.base_ = base;
  map.set_order(count, seed, stream);
  return map;
}

IdMap IdMap::integers(std::vector<std::uint64_t> ids, std::uint64_t seed, std::uint64_t stream) {
  CONCERTO_CHECK(ids.size() < kMaxRows && ascends(ids), "integer ids are distinct and ascend");
  IdMap map;
  map.kind_ = IdKind::kInteger;
  map.integers_ = std::move(ids);
  map.set_order(static_cast<RowIndex>(map.integers_.size()), seed, stream);
  return map;
}

IdMap IdMap::labels(std::vector<std::string> labels, std::uint64_t seed, std::uint64_t stream) {
  CONCERTO_CHECK(labels.size() < kMaxRows && ascends(labels), "labels are distinct and ascend");
  IdMap map;
  map.kind_ = IdKind::kLabel;
  map.set_labels(labels);
  map.set_order(static_cast<RowIndex>(labels.size()), seed, stream);
  return map;
}

void IdMap::set_used(const RowLengths& entries) {
  CONCERTO_CHECK(entries.rows == size(), "a length for each row");
  unused_.assign((std::size_t{size()} + 63) / 64, 0);
  unused_count_ = 0;
  for (RowIndex row = 0; row < size(); ++row) {
    if (entries.count(row) != 0) continue;
    unused_[row / 64] |= std::uint64_t{1} << (row % 64);
    ++unused_count_;
  }
  if (unused_count_ == 0) std::vector<std::uint64_t>().swap(unused_);
}

std::vector<RowIndex> IdMap::used_rows() const {
  std::vector<RowIndex> rows;
  rows.reserve(used());
  std::ranges::copy_if(row_of_rank_, std::back_inserter(rows), [this](RowIndex row) { return is_used(row); });
  return rows;
}

bool IdMap::has_rows_of(const IdMap& other) const noexcept {
  return kind_ == other.kind_ && row_of_rank_ == other.row_of_rank_ && integers_ == other.integers_ &&
         label_ends_ == other.label_ends_ && label_bytes_ == other.label_bytes_;
}

void IdMap::set_labels(const std::vector<std::string>& labels) {
  std::size_t bytes = 0;
  for (const std::string& label : labels) bytes += label.size();
  label_bytes_.reserve(bytes);
  prefer_large_pages(label_bytes_.data(), bytes);
  reserve_large(label_ends_, labels.size());
  for (const std::string& label : labels) {
    label_bytes_ += label;
    label_ends_.push_back(label_bytes_.size());
  }
}

std::string_view IdMap::label(RowIndex rank) const noexcept {
  const std::uint64_t begin = rank == 0 ? 0 : label_ends_[rank - 1];
  return std::string_view(label_bytes_).substr(begin, label_ends_[rank] - begin);
}

std::optional<RowIndex> IdMap::find_label(std::string_view wanted) const {
  RowIndex begin = 0;
  RowIndex end = size();
  while (begin < end) {
    const RowIndex middle = begin + (end - begin) / 2;
    if (label(middle) < wanted) {
      begin = middle + 1;
    } else {
      end = middle;
    }
  }
  if (begin == size() || label(begin) != wanted) return std::nullopt;
  return row_of_rank_[begin];
}

std::optional<RowIndex> IdMap::find(std::string_view written) const {
  if (kind_ == IdKind::kLabel) {
    if (const auto row = find_label(written)) return row;
    std::string scratch;
    const std::string_view id = data::tidy_id(written, scratch);
    if (const auto row = find_label(id)) return row;
    if (const auto exact = data::exact_integer(id)) return find_label(std::to_string(*exact));
    const std::string_view whole = data::whole_number(id);
    if (!whole.empty() && whole.size() < id.size()) return find_label(whole);
    return is_whole_number(id) ? find_label(std::string(id).append(kPointZero)) : std::nullopt;
  }
  const std::optional<std::uint64_t> number = parse_number(written);
  return number ? find(*number) : std::nullopt;
}

std::optional<RowIndex> IdMap::find(std::uint64_t id) const {
  switch (kind_) {
    case IdKind::kIndex:
      if (id < base_ || id - base_ >= size()) return std::nullopt;
      return row_of_rank_[id - base_];
    case IdKind::kInteger: {
      const auto place = std::ranges::lower_bound(integers_, id);
      if (place == integers_.end() || *place != id) return std::nullopt;
      return row_of_rank_[static_cast<std::size_t>(place - integers_.begin())];
    }
    case IdKind::kLabel:
      return find(std::string_view(std::to_string(id)));
  }
  return std::nullopt;
}

std::optional<RowIndex> IdMap::find(const IdMap& other, RowIndex row) const {
  if (kind_ != IdKind::kIndex || other.kind_ != IdKind::kIndex) return find(other.text(row));
  const RowIndex rank = other.rank_of_row_[row];
  return rank < size() ? std::optional(row_of_rank_[rank]) : std::nullopt;
}

std::string IdMap::text(RowIndex row) const {
  CONCERTO_CHECK(row < size(), "a row of the table");
  const RowIndex rank = rank_of_row_[row];
  if (kind_ == IdKind::kLabel) return std::string(label(rank));
  return std::to_string(kind_ == IdKind::kInteger ? integers_[rank] : std::uint64_t{rank} + base_);
}

std::optional<std::uint64_t> IdMap::number(RowIndex row) const noexcept {
  if (kind_ == IdKind::kLabel) return std::nullopt;
  const RowIndex rank = rank_of_row_[row];
  return kind_ == IdKind::kInteger ? integers_[rank] : std::uint64_t{rank} + base_;
}

std::vector<std::byte> IdMap::serialize(bool with_use) const {
  const bool has_unused = with_use && !unused_.empty();
  const bool is_plain = base_ == 0 && !has_unused;
  constexpr std::size_t kNumbers = 6 * sizeof(std::uint32_t);
  std::vector<std::byte> image;
  reserve_large(image, kNumbers + row_of_rank_.size() * sizeof(RowIndex) + integers_.size() * sizeof(std::uint64_t) +
                           label_ends_.size() * sizeof(std::uint64_t) + label_bytes_.size() +
                           unused_.size() * sizeof(std::uint64_t));
  append_numbers(image, kImageMagic, is_plain ? kPlainImageVersion : kImageVersion, static_cast<std::uint32_t>(kind_),
                 size());
  append_array(image, row_of_rank_);
  append_array(image, integers_);
  append_array(image, label_ends_);
  append_array(image, label_bytes_);
  if (is_plain) return image;
  append_numbers(image, base_, std::uint32_t{has_unused});
  if (has_unused) append_array(image, unused_);
  return image;
}

void IdMap::read_use(LittleEndianReader& in) {
  std::uint32_t has_unused = 0;
  in.read(base_, has_unused);
  if (has_unused != 0) unused_ = in.array<std::uint64_t>((std::uint64_t{size()} + 63) / 64);
  if (size() % 64 != 0 && !unused_.empty() && unused_.back() >> (size() % 64) != 0) in.fail();
  if (kind_ != IdKind::kIndex && base_ != 0) in.fail();
  unused_count_ = std::accumulate(unused_.begin(), unused_.end(), RowIndex{0}, [](RowIndex count, std::uint64_t bits) {
    return count + static_cast<RowIndex>(std::popcount(bits));
  });
}

IdMap IdMap::deserialize(std::span<const std::byte> bytes, std::string_view where) {
  const auto require = [&where](bool is_so, const char* otherwise) {
    if (!is_so) throw Error(ErrorCode::kCorrupt, otherwise, std::string(where));
  };
  std::uint32_t magic = 0;
  std::uint32_t version = 0;
  std::uint32_t kind = 0;
  RowIndex count = 0;
  LittleEndianReader in(bytes);
  in.read(magic, version, kind, count);
  require(magic == kImageMagic, "file is not an id map");
  require(version == kPlainImageVersion || version == kImageVersion, "the id map has an unknown format version");
  require(kind <= static_cast<std::uint32_t>(IdKind::kLabel), "the id map has an unknown id type");
  IdMap map;
  map.kind_ = static_cast<IdKind>(kind);
  map.row_of_rank_ = in.array<RowIndex>(count);
  if (map.kind_ == IdKind::kInteger) map.integers_ = in.array<std::uint64_t>(count);
  if (map.kind_ == IdKind::kLabel) {
    map.label_ends_ = in.array<std::uint64_t>(count);
    map.label_bytes_ = in.text(map.label_ends_.empty() ? 0 : map.label_ends_.back());
  }
  if (version == kImageVersion) map.read_use(in);
  require(in.ok(), "file is truncated");
  require(in.rest().empty(), "the id map has trailing bytes");
  map.rank_of_row_ = inverse(map.row_of_rank_);
  require(map.rank_of_row_.size() == count, "the rows of the id map are not a permutation");
  require(ascends(map.integers_), "the ids are not in ascending order");
  require(std::ranges::is_sorted(map.label_ends_), "the offsets of the string ids are not in ascending order");
  for (RowIndex rank = 1; rank < map.label_ends_.size(); ++rank) {
    require(map.label(rank - 1) < map.label(rank), "the string ids are not in ascending order");
  }
  return map;
}

}  // namespace concerto
