// Entries on a disk, a file for each column. The files have no names, so the system takes them away when they are
// closed or the process ends. They are read by position and never mapped: they do not count as its memory.
#pragma once

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "concerto/base/stored_file.hpp"
#include "concerto/data/reader.hpp"

namespace concerto::spill {

struct SpillPlace {
  std::filesystem::path folder;
  bool is_encrypted = false;
};

/// Made by the first write. Error{kIo} naming the folder. Move-only.
class NamelessFile {
 public:
  explicit NamelessFile(SpillPlace place) : place_(std::move(place)) {}
  ~NamelessFile() { discard(); }
  NamelessFile(NamelessFile&& other) noexcept;
  NamelessFile& operator=(NamelessFile&& other) noexcept;

  [[nodiscard]] bool is_there() const noexcept { return descriptor_ >= 0; }
  void write_at(std::uint64_t offset, std::span<const std::byte> bytes);
  void read_at(std::uint64_t offset, std::span<std::byte> bytes) const;
  void discard() noexcept;

 private:
  void create();
  void put(std::uint64_t offset, std::span<const std::byte> bytes);
  [[noreturn]] void fail(const char* action) const;

  SpillPlace place_;
  std::optional<ScratchCipher> cipher_;
  int descriptor_ = -1;
};

/// An array in such a file. One that was never written is a column that entries do not have.
template <class T>
class Column : private NamelessFile {
 public:
  using NamelessFile::discard;
  using NamelessFile::is_there;
  using NamelessFile::NamelessFile;

  void write(EntryIndex first, std::span<const T> numbers) { write_at(first * sizeof(T), std::as_bytes(numbers)); }
  /// Empty where the column is not there.
  [[nodiscard]] std::vector<T> read(EntryIndex begin, EntryIndex end) const {
    std::vector<T> numbers(is_there() ? end - begin : 0);
    read_at(begin * sizeof(T), std::as_writable_bytes(std::span(numbers)));
    return numbers;
  }
};

/// Some entries of a Triples.
struct EntrySpans {
  std::span<const RowIndex> users;
  std::span<const RowIndex> items;
  std::span<const float> values;
  std::span<const std::int64_t> times;
};

struct EntryFile {
  explicit EntryFile(const SpillPlace& place) : users(place), items(place), values(place), times(place) {}

  void append(const Triples& entries);
  /// It leaves `size` as it is.
  void write(EntryIndex first, const EntrySpans& entries);
  [[nodiscard]] Triples read(EntryIndex begin, EntryIndex end) const;
  /// Gives the room on the disk back.
  void clear() noexcept;

  Column<std::uint32_t> users;
  Column<std::uint32_t> items;
  Column<float> values;
  Column<std::int64_t> times;
  EntryIndex size = 0;
};

/// A batch as a file of its own, for the steps that files in memory take. It has no labels.
[[nodiscard]] RawRatings as_ratings(Triples entries);

}  // namespace concerto::spill
