// The two-way map between ids and rows. Which ids exist is decided by the builder of a data set, not here.
#include "concerto/data/id_map.hpp"

#include <algorithm>
#include <bit>
#include <cstring>
#include <mutex>
#include <numeric>
#include <utility>

#include "concerto/base/error.hpp"

#include "base/check.hpp"
#include "base/codec/little_endian.hpp"
#include "base/random/rng.hpp"
#include "base/system/large_array.hpp"
#include "base/system/pages.hpp"
#include "data/id_image.hpp"
#include "data/partition.hpp"
#include "io/encryption/stored_file.hpp"
#include "table/bytes/encoding.hpp"
#include "table/text/ids.hpp"

namespace concerto {
namespace {

constexpr std::size_t kWordBytes = sizeof(std::uint64_t);

void require_of_image(bool is_so, const char* otherwise, std::string_view where) {
  if (!is_so) throw Error(ErrorCode::kCorrupt, otherwise, std::string(where));
}

template <class T>
[[nodiscard]] bool ascends(const std::vector<T>& values) {
  return std::ranges::adjacent_find(values, std::greater_equal<>{}) == values.end();
}

/// The first of `count` places for which `is_below` is false.
template <class IsBelow>
[[nodiscard]] RowIndex first_not_below(RowIndex count, const IsBelow& is_below) {
  RowIndex begin = 0;
  while (begin < count) {
    const RowIndex middle = begin + (count - begin) / 2;
    if (is_below(middle)) {
      begin = middle + 1;
    } else {
      count = middle;
    }
  }
  return begin;
}

/// The form in which ids are compared.
std::string key_of_label(std::string_view label) {
  std::string scratch;
  const std::string key(data::normalize_id(label, scratch));
  const std::string integer = data::integer_text(key);
  return integer.empty() ? key : integer;
}

}  // namespace

struct IdMap::Storage {
  MappedFile image;
  std::once_flag inverting;
  std::vector<RowIndex> rank_of_row;
  std::once_flag normalizing;
  std::vector<std::pair<std::string, RowIndex>>
      other_spellings;  // The key and row of each label that is not its own key.
};

IdMap& IdMap::operator=(IdMap&& other) noexcept {
  kind_ = other.kind_;
  base_ = other.base_;
  unused_ = std::exchange(other.unused_, {});
  unused_count_ = std::exchange(other.unused_count_, 0);
  storage_ = std::exchange(other.storage_, nullptr);
  row_of_rank_ = std::exchange(other.row_of_rank_, {});
  words_ = std::exchange(other.words_, {});
  label_bytes_ = std::exchange(other.label_bytes_, {});
  return *this;
}

IdMap IdMap::make(IdKind kind, RowIndex count, std::uint64_t seed, std::uint64_t stream, std::size_t id_bytes,
                  const std::function<void(std::byte*)>& fill) {
  const std::size_t order_bytes = std::size_t{count} * sizeof(RowIndex);
  IdMap map;
  map.kind_ = kind;
  map.storage_ = std::make_shared<Storage>();
  map.storage_->image = MappedFile::in_memory(order_bytes + id_bytes, [&](std::span<std::byte> bytes) {
    const std::vector<RowIndex> order = random_permutation(count, seed, stream);
    std::memcpy(bytes.data(), order.data(), order_bytes);
    fill(bytes.data() + order_bytes);
  });
  const std::span<const std::byte> bytes = map.storage_->image.bytes();
  map.row_of_rank_ = {reinterpret_cast<const RowIndex*>(bytes.data()), count};
  if (kind != IdKind::kIndex) map.words_ = bytes.subspan(order_bytes, count * kWordBytes);
  const std::span<const std::byte> text = bytes.subspan(order_bytes + map.words_.size());
  map.label_bytes_ = {reinterpret_cast<const char*>(text.data()), text.size()};
  return map;
}

IdMap IdMap::indices(RowIndex count, std::uint64_t seed, std::uint64_t stream, std::uint32_t base) {
  IdMap map = make(IdKind::kIndex, count, seed, stream, 0, [](std::byte*) {});
  map.base_ = base;
  return map;
}

// NOLINTNEXTLINE(performance-unnecessary-value-param): a released signature
IdMap IdMap::integers(std::vector<std::uint64_t> ids, std::uint64_t seed, std::uint64_t stream) {
  CONCERTO_CHECK(ids.size() < kMaxRows && ascends(ids), "integer ids are distinct and ascend");
  const std::size_t bytes = ids.size() * kWordBytes;
  return make(IdKind::kInteger, static_cast<RowIndex>(ids.size()), seed, stream, bytes,
              [&](std::byte* to) { std::memcpy(to, ids.data(), bytes); });
}

// NOLINTNEXTLINE(performance-unnecessary-value-param): a released signature
IdMap IdMap::labels(std::vector<std::string> labels, std::uint64_t seed, std::uint64_t stream) {
  return IdMap::labels(
      labels.size(), [&](std::size_t rank) { return std::string_view(labels[rank]); }, seed, stream);
}

IdMap IdMap::labels(std::size_t count, const std::function<std::string_view(std::size_t)>& label_at, std::uint64_t seed,
                    std::uint64_t stream) {
  CONCERTO_CHECK(count < kMaxRows, "too many labels");
  std::size_t bytes = count * kWordBytes;
  for (std::size_t rank = 0; rank < count; ++rank) {
    CONCERTO_CHECK(rank == 0 || label_at(rank - 1) < label_at(rank), "labels are distinct and ascend");
    bytes += label_at(rank).size();
  }
  return make(IdKind::kLabel, static_cast<RowIndex>(count), seed, stream, bytes, [&](std::byte* words) {
    std::byte* const text = words + count * kWordBytes;
    std::uint64_t end = 0;
    for (std::size_t rank = 0; rank < count; ++rank) {
      const std::span<const std::byte> label = std::as_bytes(std::span<const char>(label_at(rank)));
      std::ranges::copy(label, text + end);
      end += label.size();
      std::memcpy(words + rank * kWordBytes, &end, kWordBytes);
    }
  });
}

std::span<const RowIndex> IdMap::rank_order() const noexcept {
  if (storage_ == nullptr) return {};
  std::call_once(storage_->inverting, [this] {
    storage_->rank_of_row = large_array<RowIndex>(size());
    for (RowIndex rank = 0; rank < size(); ++rank) storage_->rank_of_row[row_of_rank_[rank]] = rank;
  });
  return storage_->rank_of_row;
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
  drop_file_pages(std::as_bytes(entries.offsets));
  if (unused_count_ == 0) std::vector<std::uint64_t>().swap(unused_);
}

std::vector<RowIndex> IdMap::used_rows() const {
  std::vector<RowIndex> rows;
  rows.reserve(used());
  std::ranges::copy_if(row_of_rank_, std::back_inserter(rows), [this](RowIndex row) { return is_used(row); });
  return rows;
}

bool IdMap::has_rows_of(const IdMap& other) const noexcept {
  const auto are_equal = [](auto one, auto another) {
    const std::span<const std::byte> mine = std::as_bytes(std::span(one));
    const std::span<const std::byte> theirs = std::as_bytes(std::span(another));
    bool is_equal = mine.size() == theirs.size();
    stream_pages(is_equal ? mine : mine.first(0), [&](std::span<const std::byte> piece) {
      const auto its = theirs.subspan(static_cast<std::size_t>(piece.data() - mine.data()), piece.size());
      is_equal = is_equal && std::memcmp(piece.data(), its.data(), piece.size()) == 0;
      drop_file_pages(its);
    });
    return is_equal;
  };
  return kind_ == other.kind_ && are_equal(row_of_rank_, other.row_of_rank_) && are_equal(words_, other.words_) &&
         are_equal(label_bytes_, other.label_bytes_);
}

std::uint64_t IdMap::word(RowIndex rank) const noexcept {
  std::uint64_t value = 0;
  std::memcpy(&value, words_.data() + rank * kWordBytes, kWordBytes);
  return value;
}

std::string_view IdMap::label(RowIndex rank) const noexcept {
  const std::uint64_t begin = rank == 0 ? 0 : word(rank - 1);
  return {label_bytes_.data() + begin, word(rank) - begin};
}

std::optional<RowIndex> IdMap::find_label(std::string_view wanted) const {
  const RowIndex place = first_not_below(size(), [&](RowIndex rank) { return label(rank) < wanted; });
  if (place == size() || label(place) != wanted) return std::nullopt;
  return row_of_rank_[place];
}

std::optional<RowIndex> IdMap::find(std::string_view written) const {
  if (kind_ != IdKind::kLabel) {
    const std::optional<std::uint64_t> number = data::number_of_id(written);
    return number ? find(*number) : std::nullopt;
  }
  const auto row = data::find_spelling(written, [this](std::string_view label) { return find_label(label); });
  if (row || storage_ == nullptr) return row;
  // Ids from a program are stored as it spelled them.
  auto& others = storage_->other_spellings;
  std::call_once(storage_->normalizing, [&] {
    stream([&](RowRange ranks) {
      for (RowIndex rank = ranks.begin; rank < ranks.end; ++rank) {
        if (data::is_normalized_id(label(rank))) continue;
        std::string text(label(rank));
        if (!data::is_utf8(text)) text = data::from_windows_1252(text);  // Release 0.1.0 stored such ids.
        if (std::string key = key_of_label(text); key != label(rank))
          others.emplace_back(std::move(key), row_of_rank_[rank]);
      }
    });
    std::ranges::sort(others);
  });
  if (others.empty()) return std::nullopt;
  const std::pair<std::string, RowIndex> wanted(key_of_label(written), 0);
  const auto found = std::ranges::lower_bound(others, wanted);
  return found != others.end() && found->first == wanted.first && !wanted.first.empty() ? std::optional(found->second)
                                                                                        : std::nullopt;
}

std::optional<RowIndex> IdMap::find(std::uint64_t id) const {
  switch (kind_) {
    case IdKind::kIndex:
      if (id < base_ || id - base_ >= size()) return std::nullopt;
      return row_of_rank_[id - base_];
    case IdKind::kInteger: {
      const RowIndex place = first_not_below(size(), [&](RowIndex rank) { return word(rank) < id; });
      if (place == size() || word(place) != id) return std::nullopt;
      return row_of_rank_[place];
    }
    case IdKind::kLabel:
      return find(std::string_view(std::to_string(id)));
  }
  return std::nullopt;
}

std::optional<RowIndex> IdMap::find(const IdMap& other, RowIndex row) const {
  return find_at(other, other.rank_order()[row]);
}

std::string IdMap::text(RowIndex row) const {
  CONCERTO_CHECK(row < size(), "a row of the table");
  return text_at(rank_order()[row]);
}

std::optional<std::uint64_t> IdMap::number(RowIndex row) const noexcept {
  return kind_ == IdKind::kLabel ? std::nullopt : number_at(rank_order()[row]);
}

std::optional<RowIndex> IdMap::find_at(const IdMap& other, RowIndex rank) const {
  const bool are_alike = kind_ == other.kind_ && rank < size() &&
                         (kind_ == IdKind::kIndex || (kind_ == IdKind::kLabel ? label(rank) == other.label(rank)
                                                                              : word(rank) == other.word(rank)));
  if (are_alike) return row_of_rank_[rank];
  if (kind_ == IdKind::kIndex && other.kind_ == IdKind::kIndex) return std::nullopt;
  return find(other.text_at(rank));
}

std::string IdMap::text_at(RowIndex rank) const {
  const std::optional<std::uint64_t> value = number_at(rank);
  return value ? std::to_string(*value) : std::string(label(rank));
}

std::optional<std::uint64_t> IdMap::number_at(RowIndex rank) const noexcept {
  if (kind_ == IdKind::kLabel) return std::nullopt;
  return kind_ == IdKind::kInteger ? word(rank) : std::uint64_t{rank} + base_;
}

void IdMap::stream(const std::function<void(RowRange ranks)>& visit) const {
  constexpr std::uint64_t kIdBytes = 32;  // about
  for (const RowRange ranks : cut_batches(size(), kIdBytes, std::uint64_t{4} << 20U)) {
    visit(ranks);
    drop_file_pages(storage_->image.bytes());
  }
}

void IdMap::write_image(bool with_use, const std::function<void(std::span<const std::byte>)>& write) const {
  const id_image::ImageEnvelope frame = with_use ? id_image::make_image_envelope(kind_, size(), base_, unused_)
                                                 : id_image::make_image_envelope(kind_, size(), base_);
  write(frame.head);
  stream_pages(std::as_bytes(row_of_rank_), write);
  stream_pages(words_, write);
  stream_pages(std::as_bytes(std::span(label_bytes_)), write);
  if (!frame.tail.empty()) write(frame.tail);
}

std::vector<std::byte> IdMap::serialize(bool with_use) const {
  std::vector<std::byte> image;
  write_image(with_use,
              [&](std::span<const std::byte> bytes) { image.insert(image.end(), bytes.begin(), bytes.end()); });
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

IdMap IdMap::deserialize(std::span<const std::byte> image, std::string_view where) {
  return of_image(
      MappedFile::in_memory(image.size(), [&](std::span<std::byte> to) { std::ranges::copy(image, to.begin()); }),
      where);
}

MappedFile IdMap::image_in(const StoredInput& file, bool may_map) {
  constexpr std::uint64_t kLargeBytes = std::uint64_t{1} << 20U;
  if (may_map && file.size() > kLargeBytes) return file.whole();
  return MappedFile::in_memory(file.size(), [&](std::span<std::byte> bytes) { file.read_at(0, bytes); });
}

void IdMap::verify(std::string_view where) const {
  std::vector<bool> is_taken(size());
  stream([&](RowRange ranks) {
    for (RowIndex rank = ranks.begin; rank < ranks.end; ++rank) {
      const RowIndex row = row_of_rank_[rank];
      require_of_image(row < size() && !is_taken[row], "the rows of the id map are not a permutation", where);
      is_taken[row] = true;
      if (kind_ == IdKind::kInteger) {
        require_of_image(rank == 0 || word(rank - 1) < word(rank), "the ids are not in ascending order", where);
      } else if (kind_ == IdKind::kLabel) {
        require_of_image(word(rank) <= label_bytes_.size() && (rank == 0 || word(rank - 1) <= word(rank)),
                         "the offsets of the string ids are not in ascending order", where);
        require_of_image(rank == 0 || label(rank - 1) < label(rank), "the string ids are not in ascending order",
                         where);
      }
    }
  });
}

IdMap IdMap::of_image(MappedFile image, std::string_view where) {
  const auto require = [&where](bool is_so, const char* otherwise) { require_of_image(is_so, otherwise, where); };
  std::uint32_t magic = 0;
  std::uint32_t version = 0;
  std::uint32_t kind = 0;
  RowIndex count = 0;
  LittleEndianReader in(image.bytes());
  in.read(magic, version, kind, count);
  require(magic == id_image::kMagic, "file is not an id map");
  require(version == id_image::kPlainVersion || version == id_image::kVersion,
          "the id map has an unknown format version");
  require(kind <= static_cast<std::uint32_t>(IdKind::kLabel), "the id map has an unknown id type");
  IdMap map;
  map.kind_ = static_cast<IdKind>(kind);
  const std::span<const std::byte> order = in.bytes(std::uint64_t{count} * sizeof(RowIndex));
  if (map.kind_ != IdKind::kIndex) map.words_ = in.bytes(count * kWordBytes);
  require(in.ok(), "file is truncated");
  map.row_of_rank_ = {reinterpret_cast<const RowIndex*>(order.data()), count};
  if (map.kind_ == IdKind::kLabel) map.label_bytes_ = in.text(count == 0 ? 0 : map.word(count - 1));
  if (version == id_image::kVersion) map.read_use(in);
  require(in.ok(), "file is truncated");
  require(in.rest().empty(), "the id map has trailing bytes");
  map.storage_ = std::make_shared<Storage>();
  map.storage_->image = std::move(image);
  map.verify(where);
  return map;
}

}  // namespace concerto
